package setup

import "golang.org/x/sys/unix"

// These requests read and change the settings of a terminal.
const (
	getTerminal         = unix.TCGETS
	setTerminal         = unix.TCSETS
	flushAndSetTerminal = unix.TCSETSF
)
