package config

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/redlock-go/redlock/internal/phrase"
)

const notExpanded = "redlock does not expand variables or templates in this file"

// enclosed matches ${APP}, $(APP), %APP% and {{ app }}.
const enclosed = `\$\{[^}]+\}|\$\([A-Za-z_]\w*\)|%[A-Za-z_]\w*%|\{\{.+\}\}`

// Passwords and percent-encoding have $ and % by chance, so in them only a variable that stands alone counts.
var (
	anyVariable   = regexp.MustCompile(enclosed + `|\$[A-Za-z_]`)
	wholeVariable = regexp.MustCompile(`^(` + enclosed + `|\$[A-Z_][A-Z0-9_]*)$`)
	loneVariable  = regexp.MustCompile(`(^|[\s'"\[,:/@=.-])(` + enclosed + `|\$[A-Z_][A-Z0-9_]*)($|[\s'"\],:/@?&.-])`)
)

// hasVariable reports whether the value of a setting seems to be meant for a shell or a template engine.
func hasVariable(setting string, field any) bool {
	switch field := field.(type) {
	case *[]string:
		return slices.ContainsFunc(*field, loneVariable.MatchString)
	case *string:
		if strings.HasSuffix(setting, "password") {
			return wholeVariable.MatchString(*field)
		}
		return anyVariable.MatchString(*field)
	}
	return false
}

// checkVariables looks at the settings in use that come from the config file and seem to have a variable. It refuses such a
// prefix, which would select other locks than those of clients that expand it. Any other setting fails by itself unless it is
// meant literally, so it only gets a warning. No value is shown, because any of them may be a password.
func (from Sources) checkVariables(s Settings) error {
	fields := s.fields()
	for _, name := range settingNames {
		if _, fromFile := s.lines[name]; !fromFile || !hasVariable(name, fields[name]) {
			continue
		}
		if name == "prefix" {
			return fmt.Errorf("%s: the value seems to have a variable, but %s; write it out%s", s.Where(name), notExpanded, orOverride(name))
		}
		from.Warn(fmt.Sprintf("%s: the value is used literally, because %s; write it out%s",
			s.Where(name), notExpanded, orOverride(name)))
	}
	return nil
}

// orOverride returns a clause that names the variable or flag that takes the place of a setting.
func orOverride(setting string) string {
	if variable := variableOf(setting); slices.Contains(Variables, variable) {
		return ", or use " + variable
	}
	return phrase.OrFlag(setting)
}
