package fault

import "errors"

// Reason identifies the cause of an error, for callers that must tell apart two errors of one Kind. A Reason is an error itself, for
// errors.Is(err, fault.UnknownToken).
//
// An RPC carries the reason beside the kind, and an HTTP response carries it in ReasonHeader. A new cause needs a new Reason and not
// a new Kind, because an older peer ignores a reason but turns a new kind into Unknown. The values are part of the protocol, so they
// must not change.
type Reason string

// ReasonHeader is the HTTP response header for the Reason of an error. Consul uses X-Consul-Reason for another purpose.
const ReasonHeader = "X-Consul-Error-Reason"

const (
	// UnknownToken means that no token has the request's secret.
	UnknownToken Reason = "unknown-token"
	// BlockedToken means that the datacenter has blocked the request's token.
	BlockedToken Reason = "blocked-token"
	// UnknownAccessor means that no token has the accessor ID that the request asks for.
	UnknownAccessor Reason = "unknown-accessor"
	// NotBootstrapped means that the ACL system has no tokens yet.
	NotBootstrapped Reason = "acl-not-bootstrapped"
	// DownPolicy means that no server could check the token, and that acl.down_policy denies the request.
	DownPolicy Reason = "down-policy"
	// MissingPermission means that the request is refused for lack of a right, which another token may have.
	MissingPermission Reason = "missing-permission"
	// UnconfirmedWrite means that the leader was lost or failed during a write, which may or may not have taken effect.
	UnconfirmedWrite Reason = "unconfirmed-write"
	// PrimaryUnreachable means that a write has found no path to the primary datacenter.
	PrimaryUnreachable Reason = "primary-unreachable"
	// UnknownQuery means that the prepared query does not exist.
	UnknownQuery Reason = "unknown-query"
	// UnknownOperation means that the server's release does not support the RPC.
	UnknownOperation Reason = "unknown-operation"
	// TooLarge means that a request or its reply exceeds a limit on size.
	TooLarge Reason = "too-large"
)

// Error makes a Reason usable as the target of errors.Is.
func (r Reason) Error() string { return string(r) }

// reasonError attaches a Reason to an error without changing its message.
type reasonError struct {
	reason Reason
	err    error
}

func (e *reasonError) Error() string { return e.err.Error() }
func (e *reasonError) Unwrap() error { return e.err }

// Is reports whether target is this error's reason.
func (e *reasonError) Is(target error) bool {
	r, ok := target.(Reason)
	return ok && r == e.reason
}

// Because attaches reason to err. It returns err itself if err is nil or reason is empty.
func Because(reason Reason, err error) error {
	if err == nil || reason == "" {
		return err
	}
	return &reasonError{reason: reason, err: err}
}

// ReasonOf returns the outermost reason of err, or "" if it has none.
func ReasonOf(err error) Reason {
	if e, ok := errors.AsType[*reasonError](err); ok {
		return e.reason
	}
	return ""
}

// FromPeer rebuilds an error that another agent has sent. The kind and the reason may be empty.
func FromPeer(kind Kind, reason Reason, text string) error {
	err := errors.New(text)
	if kind != "" {
		err = With(kind, err)
	}
	if reason == "" {
		reason = oldPeerReason(kind, text)
	}
	return Because(reason, err)
}
