package child

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/windows"
)

// keepLine gives a command its line as it was written. Windows passes one text instead of arguments, and cmd.exe, msiexec
// and others read its quotes by rules of their own, so arguments that os/exec has quoted anew can mean something else.
func keepLine(cmd *exec.Cmd) (err error) {
	line := writtenAs(cmd.Args)
	file, _ := exec.LookPath(cmd.Path) // which adds a missing extension; Start reports an error
	extension := strings.ToLower(filepath.Ext(file))
	if line != "" && (extension == ".bat" || extension == ".cmd") {
		// Windows would start cmd.exe itself, but without the outer quotes, so that a quoted name would lose its own.
		var system string
		system, err = windows.GetSystemDirectory()
		cmd.Path, line = filepath.Join(system, "cmd.exe"), `cmd.exe /s /c "`+line+`"`
	}
	cmd.SysProcAttr.CmdLine = line
	return err
}

// writtenAs returns the end of our own command line that has become argv, or "" if argv has another source.
func writtenAs(argv []string) string {
	own := len(os.Args) - len(argv)
	if own < 2 || !slices.Equal(os.Args[own:], argv) {
		return ""
	}
	line := windows.UTF16PtrToString(windows.GetCommandLine())
	for i, r := range line {
		if r != ' ' && r != '\t' {
			continue
		}
		if before, _ := windows.DecomposeCommandLine(line[:i]); len(before) == own && before[own-1] == os.Args[own-1] {
			return strings.TrimLeft(line[i:], " \t")
		}
	}
	return ""
}
