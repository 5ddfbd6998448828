// Package rights limits a server's DNS answers to what its DNS token may read.
package rights

import (
	"context"
	"errors"
	"sync"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/view"
)

// Authorizer is the part of a server that turns tokens into filters.
type Authorizer interface {
	NameFilter(ctx context.Context, secret string) (view.Filter, error)
	FilterOf(*acl.Resolution) (view.Filter, error)
}

// Filter applies the DNS token's permissions to a server's DNS answers.
type Filter struct {
	Datacenter string
	Token      func() string // returns the DNS token
	Authorizer Authorizer
	Saved      *Store // nil unless this server asks the primary datacenter for the DNS token
	// MayBeUnblocked reports whether a token is blocked in a state that has not caught up since the start. It is needed with Saved.
	MayBeUnblocked func(secret string) bool
	// Loading reports whether the server is still reading its log, whose rest may create the token.
	Loading func() bool
	// Refused logs that a datacenter refuses the token, and returns the error for DNS clients.
	Refused func(datacenter string, err error) error
	// Answers and Transfers install a new filter for DNS answers and for zone transfers. They receive an error if no filter could
	// be built.
	Answers, Transfers func(view.Filter, error)

	mu      sync.Mutex // held while the filter changes
	applied *string    // the token of the installed filter; nil before the first
}

// Apply filters DNS answers and zone transfers by the token's current permissions. Only DNS answers can fall back to the
// permissions in f.Saved.
func (f *Filter) Apply(ctx context.Context) {
	secret, saved, loading := f.Token(), f.Saved, f.Loading()
	if saved != nil && f.MayBeUnblocked(secret) { // the rest of the log may lift the block, which must not erase the saved rights
		saved = nil
	}
	filter, err := f.Authorizer.NameFilter(ctx, secret)
	if errors.Is(err, fault.Denied) && loading {
		err, saved = view.ErrNoRights, nil
	} else if errors.Is(err, fault.Denied) {
		err = f.Refused(f.Datacenter, view.ErrNoToken)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	// A server that is repairing itself briefly has no tokens. It continues to answer DNS queries, so it keeps the existing filter (G2).
	if errors.Is(err, fault.NoLeader) && f.applied != nil && *f.applied == secret {
		return
	}
	if secret == f.Token() { // if the token has changed meanwhile, a later call applies the new token
		f.Answers(saved.fallBack(f.Authorizer, secret, filter, err))
		f.Transfers(filter, err)
		f.applied = &secret
	}
}
