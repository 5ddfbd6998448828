package durable

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"syscall"
)

// MakePrivate takes all rights to a file or directory from its group and from other users. It refuses if the owner is not among users, or
// if the directory has the sticky bit, because such a file is shared on purpose.
func MakePrivate(f *os.File, users ...int) error {
	info, err := f.Stat()
	if err != nil {
		return err
	}
	switch owner := int(info.Sys().(*syscall.Stat_t).Uid); {
	case !slices.Contains(users, owner):
		return fmt.Errorf("it belongs to user %d", owner)
	case info.IsDir() && info.Mode()&fs.ModeSticky != 0:
		return errors.New("it has the sticky bit of a shared directory")
	}
	return f.Chmod(info.Mode() &^ 0o077)
}
