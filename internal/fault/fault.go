package fault

import (
	"errors"
	"fmt"
)

// Kind classifies an error by what the caller can do about it. A Kind is an error
// itself, for errors.Is(err, fault.NotFound).
type Kind string

const (
	// Invalid means that the request is malformed; retrying will not help.
	Invalid Kind = "invalid"
	// Denied means that the token does not permit the request.
	Denied Kind = "permission denied"
	// NotFound means that the requested object does not exist.
	NotFound Kind = "not found"
	// Conflict means that the current state does not permit the change.
	Conflict Kind = "conflict"
	// NotLeader means that the request needs the leader but reached another server.
	NotLeader Kind = "not the leader"
	// NoLeader means that the datacenter currently has no leader.
	NoLeader Kind = "no leader"
	// NoRoute means that there is no route to the datacenter.
	NoRoute Kind = "no route"
	// Unavailable means that the peer cannot answer right now; retry later.
	Unavailable Kind = "unavailable"
	// RateLimited means that there are too many requests; the caller should back off.
	RateLimited Kind = "rate limited"
	// Overloaded is like RateLimited, but no other server could answer the request instead.
	Overloaded Kind = "overloaded"
	// Unknown means that a write may or may not have taken effect.
	Unknown Kind = "unknown outcome"
)

// Error makes a Kind usable as the target of errors.Is.
func (k Kind) Error() string { return string(k) }

// kindError attaches a Kind to an error without changing its message.
type kindError struct {
	kind Kind
	err  error
}

func (e *kindError) Error() string { return e.err.Error() }
func (e *kindError) Unwrap() error { return e.err }

// Is reports whether target is this error's kind.
func (e *kindError) Is(target error) bool {
	k, ok := target.(Kind)
	return ok && k == e.kind
}

// Newf is like fmt.Errorf, including support for %w, but the error has the given kind.
func Newf(kind Kind, format string, args ...any) error {
	return &kindError{kind: kind, err: fmt.Errorf(format, args...)}
}

// With wraps err with kind, which Of then reports instead of any inner kind. It returns nil if
// err is nil.
func With(kind Kind, err error) error {
	if err == nil {
		return nil
	}
	return &kindError{kind: kind, err: err}
}

// Of returns the outermost kind of err, or "" when it has none.
func Of(err error) Kind {
	if k, ok := errors.AsType[*kindError](err); ok {
		return k.kind
	}
	if k, ok := errors.AsType[Kind](err); ok {
		return k
	}
	return ""
}
