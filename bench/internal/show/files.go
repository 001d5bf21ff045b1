package show

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// WriteFile fills a file with what write produces. An error is one line with the path and what to do.
func WriteFile(path string, write func(io.Writer) error) error {
	var content bytes.Buffer
	if err := write(&content); err != nil {
		return explained(path, err)
	}
	return explained(path, os.WriteFile(path, content.Bytes(), 0o666))
}

// CheckFile returns why WriteFile could not write a file, as far as this shows beforehand. It changes nothing.
func CheckFile(path string) error {
	info, err := os.Stat(path)
	switch {
	case err != nil:
		return explained(path, tryCreating(filepath.Dir(path)))
	case info.IsDir():
		return fmt.Errorf("%s is a directory; give the name of a file in it", path)
	case info.Mode().IsRegular():
		return explained(path, tryOpening(path))
	}
	return nil // a pipe may get its reader later
}

func tryCreating(dir string) error {
	file, err := os.CreateTemp(dir, ".redlock-bench-*.tmp")
	if err != nil {
		return err
	}
	return errors.Join(file.Close(), os.Remove(file.Name()))
}

func tryOpening(path string) error {
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	return file.Close()
}

// explained names path in place of the file that tryCreating has made up, and adds what to do.
func explained(path string, err error) error {
	if err == nil {
		return nil
	}
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s: the directory %s does not exist; create it first", path, filepath.Dir(path))
	}
	if ofPath, ok := errors.AsType[*fs.PathError](err); ok {
		err = ofPath.Err
	}
	return fmt.Errorf("%s could not be written: %w; mend that or name another place", path, err)
}
