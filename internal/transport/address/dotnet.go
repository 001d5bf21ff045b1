package address

import (
	"cmp"
	"errors"
	"net"
	"regexp"
	"strings"

	"github.com/redlock-go/redlock/internal/phrase"
)

var (
	// dotnetOption matches an option of StackExchange.Redis with its value. One that begins with $ renames a command.
	// The last line has what other clients for .NET add to choose the keys or the login.
	dotnetOption = regexp.MustCompile(`(?is)^(abortConnect|allowAdmin|asyncTimeout|channelPrefix|` +
		`checkCertificateRevocation|configChannel|configCheckSeconds|connectRetry|connectTimeout|defaultDatabase|` +
		`highIntegrity|keepAlive|name|password|protocol|proxy|resolveDns|responseTimeout|serviceName|setlib|ssl|` +
		`sslHost|sslProtocols|syncTimeout|tiebreaker|tunnel|user|version|writeBuffer|\$[a-z]+|` +
		`database|db|prefix|keyPrefix|username)\s*=\s*(.*)$`)

	plainHost     = regexp.MustCompile(`^([\w.-]+|\[[0-9a-fA-F:.]+\])(:\d{1,5})?$`)
	usualPort     = regexp.MustCompile(`:\d{4,5}$`)
	plainUser     = regexp.MustCompile(`^[\w.-]+$`)
	plainDatabase = regexp.MustCompile(`^[1-9]\d{0,4}$`)
)

// RefuseConnectionString returns an error if list is a connection string of StackExchange.Redis, like
// host:6379,ssl=true, and else nil. The error shows the URLs to write instead. It never shows the password, and has
// passwordAdvice in its place.
func RefuseConnectionString(list, passwordAdvice string) error {
	c := readConnectionString(list)
	if len(c.options) == 0 || isSentinelURL(list) {
		return nil
	}
	text := "this is a StackExchange.Redis connection string; "
	_, sentinels := c.options["servicename"]
	if sentinels {
		c.hosts = nil
		text += "with serviceName its hosts are Sentinels, so write " +
			schemeFor(c.usesTLS) + "+sentinel://host:26379" + c.path() + "?master_name=NAME&addr=host2:26379"
		if c.user() != "" {
			text += "&username=" + c.user()
		}
		text += "; for independent servers "
	}
	text += "write " + strings.Join(c.urls(), ",") + " instead"
	if c.hosts == nil && HasScheme(list) { // the options follow a URL, which is not shown
		text += ", and keep the login and the database of your URL"
	}
	if c.options["password"] != "" {
		text += ", and " + passwordAdvice
	}
	if cmp.Or(c.options["prefix"], c.options["keyprefix"]) != "" {
		text += ", and give the prefix with " + phrase.KeyPrefix.Error()
	}
	if len(c.hosts) > 1 {
		text += "; several hosts in such a string are usually a primary with its replicas, " +
			"not independent nodes: then give only the primary"
	}
	return errors.New(text)
}

// connectionString holds the parts of a .NET connection string: the hosts that are safe to show, and the options by lower-case name.
type connectionString struct {
	hosts   []string
	options map[string]string
	usesTLS bool
}

func readConnectionString(list string) connectionString {
	c := connectionString{options: map[string]string{}}
	for _, part := range Split(list, func(r rune) bool { return r == ',' }) {
		part = strings.Trim(part, " \t\r\n\"'")
		_, afterPassword := c.options["password"]
		switch option := dotnetOption.FindStringSubmatch(part); {
		case option != nil:
			c.options[strings.ToLower(option[1])] = option[2]
		case afterPassword && !usualPort.MatchString(part): // skip part, which may be the rest of a password with a comma
		case plainHost.MatchString(part):
			c.hosts = append(c.hosts, part)
		}
	}
	c.usesTLS = strings.EqualFold(c.options["ssl"], "true") || AsksForTLS(list)
	return c
}

// user returns the user's name, or a placeholder if that is not safe to show, or "" if there is no user.
func (c connectionString) user() string {
	user := cmp.Or(c.options["user"], c.options["username"])
	if user != "" && !plainUser.MatchString(user) {
		return "USER"
	}
	return user
}

// path returns the path of a URL that selects the database, or "".
func (c connectionString) path() string {
	if database := cmp.Or(c.options["defaultdatabase"], c.options["database"], c.options["db"]); plainDatabase.MatchString(database) {
		return "/" + database
	}
	return ""
}

// urls returns a URL without a password for each host. Without hosts, it returns one URL with the placeholder host:port.
func (c connectionString) urls() (urls []string) {
	before, after := schemeFor(c.usesTLS)+"://", c.path() // the parts of the URL before and after the host
	defaultPort := "6379"
	if c.usesTLS {
		defaultPort = "6380"
	}
	if c.user() != "" {
		before += c.user() + "@"
	}
	for _, host := range c.hosts {
		if _, _, err := net.SplitHostPort(host); err != nil {
			host += ":" + defaultPort
		}
		urls = append(urls, before+host+after)
	}
	if urls == nil {
		return []string{before + "host:port" + after}
	}
	return urls
}
