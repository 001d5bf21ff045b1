package address

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestConnectionStringIsAnsweredWithURLsAndWithoutItsPassword(t *testing.T) {
	for text, want := range map[string]string{
		"a:6379,abortConnect=false":                          "write redis://a:6379 instead$",
		"a:6379,ssl=true,password=hunter=,defaultDatabase=2": "write rediss://a:6379/2 instead, and add the password",
		"a, SSL = True, USER=locks":                          "write rediss://locks@a:6380 instead$",
		"password=hunter@hunter,ssl=false,[::1]:6379":        `write redis://\[::1\]:6379 instead`,
		"Password=hunter://hunter@hunter,a:6379":             "write redis://a:6379 instead",
		"a:1,password=hunter,hunter,hunter:2":                "write redis://a:1 instead",
		"password=hunter,hunter":                             "write redis://host:port instead",
		"a:1,user=locks;password=hunter":                     "write redis://USER@a:1 instead",
		"a:1,prefix=app:":                                    "write redis://a:1 instead, and give the prefix with WithKeyPrefix",
		"a:1,ssl=true,username=locks,database=2":             "write rediss://locks@a:1/2 instead$",
		"rediss://:hunter@a/2,abortConnect=false":            "write rediss://host:port instead, and keep the login and the database",
		"a,serviceName=m,ssl=true,user=u,defaultDatabase=2":  `write rediss\+sentinel://host:26379/2\?\S*&username=u;`,
		`"a:1,password=hunter"`:                              "write redis://a:1 instead",
		"a:1,b:2,name=app":                                   "write redis://a:1,redis://b:2 instead; .* primary with its replicas",
		"a:26379,b:26379,serviceName=main,password=hunter":   "Sentinels.* write redis://host:port instead",
	} {
		for _, urls := range [][]string{{text}, strings.Split(text, ",")} {
			if _, err := Parse(urls, time.Second); assert.ErrorContains(t, err, "StackExchange.Redis", text) {
				assert.Regexp(t, want, err.Error())
				assert.NotContains(t, err.Error(), "hunter")
			}
		}
	}
}

func TestListsOfNodesAreNotTakenForConnectionStrings(t *testing.T) {
	for _, list := range []string{"a:1,b:1", "user:1,ssl:2", "redis://:a,ssl=true@b", "redis://a?protocol=3,redis://b"} {
		assert.NoError(t, RefuseConnectionString(list, ""), list)
	}
}
