// Vet-source runs the checks of go vet on packages that it reads from source. go vet compiles all that they import, which takes
// minutes for each further system.
package main

import (
	"golang.org/x/tools/go/analysis/multichecker"
	"golang.org/x/tools/go/analysis/suite/vet"
)

func main() { multichecker.Main(vet.Suite...) }
