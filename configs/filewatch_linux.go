//go:build !portable

package configs

import (
	"io/fs"
	"syscall"
)

// changeTime returns the time of the last change of a file's inode, in nanoseconds. Unlike the modification time, no program can set it.
func changeTime(info fs.FileInfo) int64 {
	if st, ok := info.Sys().(*syscall.Stat_t); ok {
		return st.Ctim.Nano()
	}
	return 0
}
