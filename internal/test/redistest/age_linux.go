package redistest

import (
	_ "embed"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
)

//go:embed shim/backdate.c
var backdateSource []byte

var backdateLibrary = sync.OnceValues(func() ([]byte, error) {
	return compile(backdateSource, "-shared", "-fPIC", fmt.Sprint("-DAGE=", backdating.Seconds()))
})

// backdated returns an environment in which a server tells an uptime of ten minutes, with the help of a file
// in dir. ok is false if that file cannot be made, as without a C compiler.
func backdated(environment []string, dir string) (_ []string, ok bool) {
	path := filepath.Join(dir, "backdate.so")
	library, err := backdateLibrary()
	if err == nil {
		err = os.WriteFile(path, library, 0o700)
	}
	if err == nil { // a path of wine has a colon, which separates the entries of LD_LIBRARY_PATH
		path, err = filepath.EvalSymlinks(path)
	}
	if err != nil {
		return nil, false
	}
	return preloading(environment, path), true
}

// preloading returns an environment in which a process loads a further library before its own. The loader splits LD_PRELOAD
// at spaces, so only LD_LIBRARY_PATH can have the library's folder.
func preloading(environment []string, library string) []string {
	prepend := func(name, entry string) string {
		value := os.Getenv(name)
		for _, variable := range environment {
			if given, ok := strings.CutPrefix(variable, name+"="); ok {
				value = given
			}
		}
		return strings.TrimSuffix(name+"="+entry+":"+value, ":")
	}
	return append(slices.Clone(environment),
		prepend("LD_PRELOAD", filepath.Base(library)), prepend("LD_LIBRARY_PATH", filepath.Dir(library)))
}
