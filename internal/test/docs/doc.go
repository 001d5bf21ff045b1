// Package docs holds the tests of the repository's pages: links resolve, the pages, tests and functions that they name
// exist, and the layers are as the maps say. Nothing imports it.
package docs
