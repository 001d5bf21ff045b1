// Package docs holds the tests of the repository's pages: links resolve, and the pages and tests that they name
// exist. Nothing imports it.
package docs
