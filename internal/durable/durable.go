// Package durable writes small files so that a power cut at any moment leaves either
// the old or the new content, never a mixture or an empty file. Large numbers of records
// belong in the log instead.
package durable

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
)

// Permissions for the contents of a data directory, which may include tokens and keys.
const (
	FileMode fs.FileMode = 0o600
	DirMode  fs.FileMode = 0o700
)

// MkdirAll creates dir and any missing parents with DirMode, and syncs the parent of each.
func MkdirAll(dir string) error {
	parent := filepath.Dir(filepath.Clean(dir))
	if _, err := os.Stat(parent); errors.Is(err, fs.ErrNotExist) && parent != dir {
		if err := MkdirAll(parent); err != nil {
			return err
		}
	}
	if err := os.MkdirAll(dir, DirMode); err != nil {
		return err
	}
	return SyncDir(parent)
}

// WriteFile atomically replaces the file at path with data. It writes and syncs a temporary
// file, renames it, and syncs the directory.
func WriteFile(path string, data []byte) error {
	return WriteFiles(map[string][]byte{path: data})
}

// SameOwner keeps the user or the group that a new file gets.
const SameOwner = -1

// WriteAs is WriteFile with a mode and an owner. It sets both on the open file, and so follows no link.
func WriteAs(path string, content io.Reader, mode fs.FileMode, uid, gid int) error {
	f, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+".tmp-*")
	if err != nil {
		return err
	}
	_, err = io.Copy(f, content)
	if err = cmp.Or(err, f.Chown(uid, gid), f.Chmod(mode), f.Sync(), f.Close()); err == nil {
		err = Rename(f.Name(), path)
	}
	if err != nil {
		return errors.Join(err, Remove(f.Name()))
	}
	return nil
}

// parallel is how many files WriteFiles syncs concurrently. File systems batch concurrent
// syncs into a single commit.
const parallel = 32

// WriteFiles is like WriteFile for many files, keyed by path, and takes barely longer.
// On error, some of the files may already have been replaced.
func WriteFiles(files map[string][]byte) error {
	var (
		wg    sync.WaitGroup
		mu    sync.Mutex
		errs  []error
		temps = make(map[string]string, len(files)) // final path to temporary path
		slots = make(chan struct{}, parallel)
	)
	for path, data := range files {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			temp, err := writeTemp(path, data)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				errs = append(errs, fmt.Errorf("could not write %s: %w", path, err))
				return
			}
			temps[path] = temp
		})
	}
	wg.Wait()
	dirs := make(map[string]struct{})
	for path, temp := range temps {
		if len(errs) > 0 {
			errs = append(errs, os.Remove(temp))
			continue
		}
		if err := os.Rename(temp, path); err != nil {
			errs = append(errs, fmt.Errorf("could not write %s: %w", path, errors.Join(err, os.Remove(temp))))
			continue
		}
		dirs[filepath.Dir(path)] = struct{}{}
	}
	for dir := range dirs {
		if err := SyncDir(dir); err != nil {
			errs = append(errs, fmt.Errorf("could not sync the files in %s: %w", dir, err))
		}
	}
	return errors.Join(errs...)
}

// writeTemp writes and syncs a temporary file in the same directory as path.
func writeTemp(path string, data []byte) (name string, err error) {
	f, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+".tmp-*") // CreateTemp's mode is FileMode
	if err != nil {
		return "", err
	}
	_, err = f.Write(data)
	if err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return "", errors.Join(err, os.Remove(f.Name()))
	}
	return f.Name(), nil
}

// Append adds data to the file at path and syncs it. It creates a missing file.
// Unlike WriteFile, it may leave only some of the data at the end of the file after an error or a power cut.
func Append(path string, data []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, FileMode)
	if err != nil {
		return err
	}
	before, err := f.Stat()
	if err == nil {
		_, err = f.Write(data)
	}
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil || before.Size() > 0 {
		return err
	}
	return SyncDir(filepath.Dir(path))
}

// Remove deletes files durably. Missing files are not an error.
func Remove(paths ...string) error {
	var errs []error
	dirs := make(map[string]struct{})
	for _, path := range paths {
		switch err := os.Remove(path); {
		case err == nil:
			dirs[filepath.Dir(path)] = struct{}{}
		case !errors.Is(err, fs.ErrNotExist):
			errs = append(errs, err)
		}
	}
	for dir := range dirs {
		errs = append(errs, SyncDir(dir))
	}
	return errors.Join(errs...)
}

// SyncDir makes the creation, renaming and removal of the files in dir durable.
func SyncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}
