package disklog

import (
	"cmp"
	"io/fs"
	"os"
	"syscall"
)

// syncData is like f.Sync, but leaves out the file's times, which would cost a second write to the disk.
func syncData(f *os.File) error {
	raw, err := f.SyscallConn()
	if err != nil {
		return err
	}
	failure := error(syscall.EINTR)
	err = raw.Control(func(fd uintptr) {
		for failure == syscall.EINTR {
			failure = syscall.Fdatasync(int(fd))
		}
	})
	if err = cmp.Or(err, failure); err != nil {
		return &fs.PathError{Op: "sync", Path: f.Name(), Err: err}
	}
	return nil
}
