package config

import (
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"
)

// FlagAdvice says where to give the flag that has this name, in any spelling, or returns "" if there is none.
type FlagAdvice func(name string) string

// unknownSetting says what to do about a key that is not a setting. flags may be nil.
func unknownSetting(key, value *yaml.Node, flags FlagAdvice) string {
	if strings.Contains(key.Value, "\u00A0") {
		return noBreakSpace
	}
	text := "unknown setting"
	if IsName(key.Value) && value.Tag != "!!null" { // in {password: a,b}, b is a key without a value
		text += " " + key.Value
		if advice := properPlace(folded(key.Value), flags); advice != "" {
			return text + "; " + advice
		}
	}
	if hint := DidYouMean(key.Value, settingNames); hint != "" {
		return text + hint
	}
	return text + "; the settings are " + strings.Join(settingNames, ", ")
}

// otherMeanings has advice for folded names that resemble a setting which means something else.
var otherMeanings = []struct {
	name   *regexp.Regexp
	advice string
}{
	{regexp.MustCompile(`^(redlock)?pass(word|wd)?(file|path)$`),
		"put the name of that file in the environment variable REDLOCK_PASSWORD_FILE"},
	{regexp.MustCompile(`^(redlock)?sentinelpass(word|wd)?(file|path)$`),
		"put the name of that file in the environment variable REDLOCK_SENTINEL_PASSWORD_FILE"},
	{regexp.MustCompile(`^(redlock)?config$`), "only --config or REDLOCK_CONFIG can name a config file"},
	{regexp.MustCompile(`^redlock(key|token|fence|permit)$`), "redlock run sets that variable for its command"},
	{regexp.MustCompile(`^(keys|keyname|lockkey)$`), "the key of a lock is an argument on the command line"},
	{regexp.MustCompile(`^(redlock|redis|default)?(db|database)(index|num|number)?$`), "give each node the database, as in host:6379/2"},
	{regexp.MustCompile(`^(redlock|redis|use|enable)?ssl(enabled)?$`), "did you mean tls?"},
}

// qualifier matches what environment variables and other programs put before the name of a setting.
var qualifier = regexp.MustCompile(`^(redlock|redis|tls|key)`)

// properPlace says where something belongs that has this folded name and is not a setting, or returns "".
func properPlace(name string, flags FlagAdvice) string {
	for _, m := range otherMeanings {
		if m.name.MatchString(name) {
			return m.advice
		}
	}
	if setting := settingNamed(qualifier.ReplaceAllString(name, "")); setting != "" {
		return "did you mean " + setting + "?"
	}
	if flags != nil {
		return flags(name)
	}
	return ""
}
