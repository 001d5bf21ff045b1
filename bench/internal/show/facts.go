package show

import (
	"fmt"
	"reflect"
	"strings"

	"github.com/redlock-go/redlock/bench/internal/units"
)

// fact is a field of inputs or environment, for people.
type fact struct{ Name, Value string }

// facts lists the fields of a struct in their order. It takes names and units from the JSON names, so a new
// field of inputs or environment shows up in the page and in comparisons by itself.
func facts(of any) []fact {
	v := reflect.ValueOf(of)
	var all []fact
	for i := range v.NumField() {
		name, _, _ := strings.Cut(v.Type().Field(i).Tag.Get("json"), ",")
		all = append(all, factOf(name, v.Field(i)))
	}
	return all
}

func factOf(name string, v reflect.Value) fact {
	plain := func(suffix string) string { return strings.ReplaceAll(strings.TrimSuffix(name, suffix), "_", " ") }
	switch {
	case v.CanFloat() && strings.HasSuffix(name, "_ms"):
		return fact{plain("_ms"), units.Time(v.Float())}
	case v.CanInt():
		return fact{plain(""), units.Count(v.Int())}
	case v.Kind() == reflect.Bool && v.Bool():
		return fact{plain(""), "yes"}
	case v.Kind() == reflect.Bool:
		return fact{plain(""), "no"}
	case v.Kind() == reflect.String && v.Len() == 0:
		return fact{plain(""), "none"}
	}
	return fact{plain(""), fmt.Sprint(v.Interface())}
}
