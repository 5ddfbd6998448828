//go:build !linux || portable

package configs

import "io/fs"

// changeTime returns 0, because only Linux is asked for the time of the last change of a file's inode.
func changeTime(fs.FileInfo) int64 { return 0 }
