package lab

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"
)

// CopyDisk copies a directory with its modes and times. The deadline of a TTL check is the time of a file.
func CopyDisk(from, to string) error {
	return fs.WalkDir(os.DirFS(from), ".", func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		target := filepath.Join(to, path)
		if d.IsDir() {
			err = os.MkdirAll(target, 0o755)
		} else {
			err = copySparse(filepath.Join(from, path), target)
		}
		return errors.Join(err, os.Chmod(target, info.Mode()), os.Chtimes(target, time.Time{}, info.ModTime()))
	})
}

// copySparse copies a file, and leaves holes for its zeros. The files of a raft log are mostly unused, and the images of a long plan
// would otherwise fill gigabytes of memory.
func copySparse(from, to string) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := os.OpenFile(to, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	const blockSize = 32 << 10
	var size int64
	for block, zeros := make([]byte, blockSize), make([]byte, blockSize); err == nil; {
		var n int
		if n, err = in.Read(block); !bytes.Equal(block[:n], zeros[:n]) {
			_, err = out.WriteAt(block[:n], size)
		}
		size += int64(n)
	}
	if err == io.EOF {
		err = out.Truncate(size)
	}
	return errors.Join(err, out.Close())
}
