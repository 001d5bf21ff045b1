package textfile

import (
	"fmt"
	"io"
	"io/fs"
	"os"
)

// Read is [os.ReadFile] with a limit, because a wrong path may lead to a log or a device. An error is an [*fs.PathError].
func Read(path string, maxMiB int) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }()
	most := maxMiB << 20
	data, err := io.ReadAll(io.LimitReader(file, int64(most)+1))
	if len(data) > most {
		return nil, &fs.PathError{Op: "read", Path: path, Err: fmt.Errorf("larger than the limit of %d MiB", maxMiB)}
	}
	return data, err
}
