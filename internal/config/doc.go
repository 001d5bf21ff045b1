// Package config reads the settings of the nodes for the tools: the config file, the environment, and the files with
// passwords and certificates.
//
// [Load] returns [Settings], which open a Locker or plain clients on the nodes. Errors name the place of a faulty
// setting and never show a password. The package does not parse command lines.
package config
