//go:build darwin || freebsd

package setup

import "golang.org/x/sys/unix"

// These requests read and change the settings of a terminal.
const (
	getTerminal         = unix.TIOCGETA
	setTerminal         = unix.TIOCSETA
	flushAndSetTerminal = unix.TIOCSETAF
)
