package durable

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
)

// lockFile is the name of the file that LockDir locks.
const lockFile = "lock"

// Lock is an exclusive lock on a directory, held until Unlock is called or the process exits.
type Lock struct{ f *os.File }

// LockDir locks dir, creating it if necessary. If another process holds the lock, the error
// includes that process's PID.
func LockDir(dir string) (*Lock, error) {
	if err := MkdirAll(dir); err != nil {
		return nil, explain(dir, err)
	}
	path := filepath.Join(dir, lockFile)
	// Root's commands lock the agent's directories too, and must not write behind a link of the agent's user.
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR|syscall.O_NOFOLLOW, FileMode)
	if err != nil {
		return nil, explain(dir, err)
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		defer f.Close()
		if errors.Is(err, syscall.EWOULDBLOCK) {
			return nil, fmt.Errorf(
				"directory %s is in use by another process%s: stop that one, or give this one a directory of its own", dir, holder(f))
		}
		return nil, fmt.Errorf("could not lock %s: %w", path, err)
	}
	// The PID is recorded only for the error message above, so locking succeeds even if the disk is too full to write it.
	if err := errors.Join(f.Truncate(0), writeAt(f, strconv.Itoa(os.Getpid())+"\n")); err != nil && !IsFull(err) {
		return nil, fmt.Errorf("could not write %s: %w", path, errors.Join(err, f.Close()))
	}
	return &Lock{f}, nil
}

// Unlock releases the lock. It may be called more than once.
func (l *Lock) Unlock() error {
	if l == nil || l.f == nil {
		return nil
	}
	f := l.f
	l.f = nil
	return f.Close()
}

func writeAt(f *os.File, s string) error {
	_, err := f.WriteAt([]byte(s), 0)
	return err
}

// holder formats the PID in the lock file for an error message, or returns "" if there is none.
func holder(f *os.File) string {
	b := make([]byte, 32) // enough for a PID and a newline
	n, _ := f.ReadAt(b, 0)
	if pid := strings.TrimSpace(string(b[:n])); pid != "" {
		return " (pid " + pid + ")"
	}
	return ""
}

// explain wraps err with the directory's name and, for a permission error, a suggested fix.
func explain(dir string, err error) error {
	if errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf(
			"directory %s cannot be written by user ID %d: run as its owner, or give it to that user (chown -R): %w",
			dir, os.Geteuid(), err)
	}
	return fmt.Errorf("directory %s cannot be used: %w", dir, err)
}

// Rename renames an already synced file and syncs the destination directory.
func Rename(from, to string) error {
	if err := os.Rename(from, to); err != nil {
		return err
	}
	return SyncDir(filepath.Dir(to))
}
