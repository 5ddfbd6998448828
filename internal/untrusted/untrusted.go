// Package untrusted reads files that another user controls.
//
// Root's commands read files in the agent's directories. The agent's user can replace each of them with a pipe, a link, or content that
// takes far more memory than its size.
package untrusted

import (
	"fmt"
	"io"
	"os"
	"syscall"
)

// ReadFile returns the content of a regular file of at most limit bytes. It never waits for a pipe, and does not follow a symbolic link
// in the last element of path. Its errors never quote the content.
func ReadFile(path string, limit int64) ([]byte, error) { return read(path, limit, syscall.O_NOFOLLOW) }

// ReadTarget is ReadFile for a file that an operator may have replaced with a symbolic link.
func ReadTarget(path string, limit int64) ([]byte, error) { return read(path, limit, 0) }

// Open is ReadFile for a file that the caller reads in parts. It returns the file and its size.
func Open(path string, limit int64) (*os.File, int64, error) {
	return open(path, limit, syscall.O_NOFOLLOW)
}

func open(path string, limit int64, flags int) (*os.File, int64, error) {
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK|syscall.O_NOCTTY|flags, 0)
	if err != nil {
		return nil, 0, err
	}
	info, err := f.Stat()
	switch {
	case err != nil:
	case !info.Mode().IsRegular():
		err = fmt.Errorf("%s is not a regular file", path)
	case info.Size() > limit:
		err = fmt.Errorf("%s has %d bytes, and the limit is %d", path, info.Size(), limit)
	default:
		return f, info.Size(), nil
	}
	_ = f.Close() // opened only for reading
	return nil, 0, err
}

func read(path string, limit int64, flags int) ([]byte, error) {
	f, size, err := open(path, limit, flags)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	// Files such as /proc/kmsg are regular, and yet block a reader. Their size is 0.
	data := make([]byte, size)
	n, err := f.ReadAt(data, 0)
	if err != nil && err != io.EOF { // the file may have shrunk
		return nil, err
	}
	return data[:n], nil
}

// JSONValues returns an upper bound for the number of elements and members in a JSON text, without decoding it. Decoding takes memory for
// each of them, even for one as short as {}.
func JSONValues(text []byte) (n int) {
	quoted := false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '"':
			quoted = !quoted
		case quoted && c == '\\':
			i++
		case !quoted && (c == ',' || c == '[' || c == '{'):
			n++
		}
	}
	return n
}
