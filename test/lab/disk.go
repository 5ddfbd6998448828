package lab

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
)

// imageSuffix marks the copy of a directory in an Image.
const imageSuffix = ".crashed"

// Image lists the directories that were copied at a crash.
type Image []string

// TakeImage copies those directories that exist. No goroutine may write to them meanwhile, so the caller has called synctest.Wait.
func TakeImage(dirs ...string) (image Image, _ error) {
	for _, dir := range dirs {
		if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err := CopyDisk(dir, dir+imageSuffix); err != nil {
			return nil, err
		}
		image = append(image, dir)
	}
	return image, nil
}

// PutBack replaces the directories by their copies.
func (i Image) PutBack() (err error) {
	for _, dir := range i {
		err = errors.Join(err, os.RemoveAll(dir), os.Rename(dir+imageSuffix, dir))
	}
	return err
}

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
	readOnDemand(in)
	out, err := os.OpenFile(to, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	size, err := in.Seek(0, io.SeekEnd)
	const blockSize = 32 << 10
	block := make([]byte, min(size, blockSize))
	for at := int64(0); at < size && err == nil; at += blockSize {
		if at, err = in.Seek(at, unix.SEEK_DATA); err != nil {
			break
		}
		part := block[:min(size-at, blockSize)]
		if _, err = in.ReadAt(part, at); err == nil && bytes.Count(part, []byte{0}) < len(part) {
			_, err = out.WriteAt(part, at)
		}
	}
	if errors.Is(err, unix.ENXIO) { // the rest is a hole
		err = nil
	}
	return errors.Join(err, out.Truncate(size), out.Close())
}
