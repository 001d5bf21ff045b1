package config

import (
	"cmp"
	"net/url"
	"strings"

	"github.com/redlock-go/redlock/internal/transport/address"
)

// This file finds the passwords in a URL, and puts in those that the settings have.

// HasPassword reports whether the name of a node includes a password.
func HasPassword(node string) bool {
	if !address.HasScheme(node) {
		node = "redis://" + node
	}
	u, err := url.Parse(node)
	return err == nil && (hasDataPassword(u) || hasSentinelPassword(u))
}

// hasDataPassword reports whether a URL includes the password of the servers that store the locks. That of a Sentinel
// set has it in a parameter, and the Sentinels' own before the host.
func hasDataPassword(u *url.URL) bool {
	if address.IsSentinelSet(u) {
		return address.HasParameter(u, "password")
	}
	_, has := u.User.Password()
	return has
}

// hasSentinelPassword reports whether a URL is that of a Sentinel set, and includes the password of the Sentinels.
func hasSentinelPassword(u *url.URL) bool {
	_, has := u.User.Password()
	return has && address.IsSentinelSet(u)
}

// setDataPassword puts the password of the servers that store the locks into a URL, and their username unless the URL
// has one.
func setDataPassword(u *url.URL, username, password string) {
	if address.IsSentinelSet(u) {
		login := url.Values{"password": {password}}
		if username != "" && !address.HasParameter(u, "username") {
			login.Set("username", username)
		}
		u.RawQuery += "&" + login.Encode()
		return
	}
	if u.User == nil && u.Host == "" { // after credentials, the library would suspect an @ of ending the password
		u.RawPath = strings.ReplaceAll(u.EscapedPath(), "@", "%40")
	}
	setLogin(u, username, password)
}

// setLogin puts a password before the host of a URL, and a username unless the URL has one.
func setLogin(u *url.URL, username, password string) {
	u.User = url.UserPassword(cmp.Or(u.User.Username(), username), password)
}
