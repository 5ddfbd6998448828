package durable

import (
	"errors"
	"syscall"
)

// IsFull reports whether err means that the disk is full or a quota is exceeded.
func IsFull(err error) bool { return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) }
