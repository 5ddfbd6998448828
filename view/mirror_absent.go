package view

import (
	"fmt"
	"time"
)

// WasAbsentError wraps the error of a lookup in a remote datacenter that lacked the name when it was last heard of. R1 allows an empty
// answer with the stale mark then. DNS does not give one, because resolvers cache a denial and programs do not see the mark.
type WasAbsentError struct {
	Err error
	Age time.Duration // since the name was last known to be absent
}

func (e *WasAbsentError) Error() string { return e.Err.Error() }

func (e *WasAbsentError) Unwrap() error { return e.Err }

// MissingError says which name has no answer, and why. It matches ErrNotReady under errors.Is.
type MissingError struct {
	Subject    Subject
	Datacenter string
	Why        string
	Listed     bool // the last known name index has the name
}

func (e *MissingError) Error() string {
	return fmt.Sprintf("%s of datacenter %s is not in this agent's memory, and %s", e.Subject, e.Datacenter, e.Why)
}

func (e *MissingError) Unwrap() error { return ErrNotReady }
