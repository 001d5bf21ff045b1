package redistest

import (
	_ "embed"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
)

//go:embed shim/backdate.c
var backdateSource []byte

var backdateLibrary = sync.OnceValues(func() ([]byte, error) {
	return compile(backdateSource, "-shared", "-fPIC", "-DAGE=600")
})

// backdated returns an environment in which a server looks ten minutes old, with the help of a file
// in dir. If that fails it returns the environment unchanged, and awaitAge makes up for it.
func backdated(environment []string, dir string) []string {
	path := filepath.Join(dir, "backdate.so")
	library, err := backdateLibrary()
	if err == nil {
		err = os.WriteFile(path, library, 0o700)
	}
	if err == nil { // a path of wine has a colon, which separates the entries of LD_PRELOAD
		path, err = filepath.EvalSymlinks(path)
	}
	if err != nil {
		return environment
	}
	others := os.Getenv("LD_PRELOAD")
	for _, variable := range environment {
		if value, ok := strings.CutPrefix(variable, "LD_PRELOAD="); ok {
			others = value
		}
	}
	return append(slices.Clone(environment), "LD_PRELOAD="+path+":"+others)
}
