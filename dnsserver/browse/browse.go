// Package browse lists a datacenter's services for DNS-SD.
package browse

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"consul.internal/internal/cpu"
	"consul.internal/internal/fault"
	"consul.internal/rpc"
	"consul.internal/view"
)

// fresh is how long the service list is cached, to avoid an RPC for every DNS-SD query.
const fresh = time.Second

// Services caches the names of the datacenter's services for DNS-SD.
type Services struct {
	caller rpc.Caller
	token  func() string
	lock   chan struct{} // guards the fields below
	names  []string
	of     string // token used to fetch names
	at     time.Time
}

// New returns a cache that fetches the names through c. The token function returns the current DNS token.
func New(c rpc.Caller, token func() string) *Services {
	return &Services{caller: c, token: token, lock: make(chan struct{}, 1)}
}

// List returns the service names. If no server answers, List returns the cached list and marks it stale. The cached list is
// discarded when the DNS token is changed or deleted.
func (n *Services) List(ctx context.Context) (names []string, stale bool, err error) {
	select {
	case n.lock <- struct{}{}:
		defer func() { <-n.lock }()
	case <-ctx.Done():
		return nil, false, ctx.Err()
	}
	token := n.token()
	if token != n.of { // the new token may have fewer permissions
		n.names, n.of = nil, token
	}
	if n.names != nil && time.Since(n.at) < fresh {
		return n.names, false, nil
	}
	out, err := rpc.Call(cpu.Exempt(ctx), n.caller, rpc.CatalogServices, &rpc.ServicesRequest{ReadOptions: rpc.ReadOptions{
		Target: rpc.Target{Token: token}, Consistency: rpc.Stale,
	}})
	if errors.Is(err, fault.Denied) { // the token was deleted
		n.names, err = nil, view.ErrNoToken
	}
	if err != nil {
		return n.names, true, errUnlessKnown(n.names, err)
	}
	n.names, n.at = slices.AppendSeq([]string{}, maps.Keys(out.Services)), time.Now() // nil would mean "not cached"
	slices.Sort(n.names)
	return n.names, false, nil
}

func errUnlessKnown(names []string, err error) error {
	if names != nil {
		return nil
	}
	return err
}
