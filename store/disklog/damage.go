package disklog

import (
	"errors"
	"fmt"
)

// Damage is an error that reports corrupt data on disk. When it is returned, nothing has been
// deleted or modified.
type Damage struct {
	Path string // the file, or the directory if no single file is known
	What string // description of the corruption
	Err  error  // optional cause
}

// Error says what is damaged and what an operator can do.
func (d *Damage) Error() string {
	s := fmt.Sprintf("%s is damaged: %s", d.Path, d.What)
	if d.Err != nil {
		s += ": " + d.Err.Error()
	}
	return s + ". Nothing was deleted or changed. " +
		"If this is one of several servers: stop it, move its raft directory away, and start it again; " +
		"it copies the state from the others. " +
		"If it is the only server: restore the raft directory from a backup, or move it away, start the server and restore a saved snapshot"
}

func (d *Damage) Unwrap() error { return d.Err }

// IsDamage reports whether err is or wraps a *Damage.
func IsDamage(err error) bool {
	_, ok := errors.AsType[*Damage](err)
	return ok
}
