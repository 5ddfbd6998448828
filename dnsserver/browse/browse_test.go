package browse

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/rpc"
	"consul.internal/view"
)

// serviceLister is an rpc.Caller that returns the service names for a token, or an error.
type serviceLister struct {
	names map[string][]string
	err   error
}

func (l *serviceLister) Call(_ context.Context, _ string, in, out any) error {
	if l.err != nil {
		return l.err
	}
	services := map[string][]string{}
	for _, name := range l.names[in.(*rpc.ServicesRequest).Token] {
		services[name] = nil
	}
	out.(*rpc.ServicesReply).Services = services
	return nil
}

// TestServiceNames checks that the last known list of services is used without servers,
// but not for another token or after the token was deleted.
func TestServiceNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		servers := &serviceLister{names: map[string][]string{"broad": {"db", "web"}, "narrow": {"web"}}}
		token := "broad"
		n := New(servers, func() string { return token })
		look := func(what string, want []string, stale bool, kind error) {
			t.Helper()
			names, old, err := n.List(t.Context())
			if !slices.Equal(names, want) || (kind == nil && (old != stale || err != nil)) || !errors.Is(err, kind) {
				t.Errorf("%s: %v, stale %v, %v", what, names, old, err)
			}
		}
		later := func() {
			timer := time.NewTimer(2 * fresh)
			<-timer.C
		}
		look("first", []string{"db", "web"}, false, nil)
		servers.err = fault.Newf(fault.Unavailable, "no servers")
		look("fresh", []string{"db", "web"}, false, nil)
		later()
		look("without servers", []string{"db", "web"}, true, nil)
		token = "narrow"
		look("another token without servers", nil, false, fault.Unavailable)
		servers.err = nil
		token = "broad"
		look("again", []string{"db", "web"}, false, nil)
		token = "narrow"
		look("another token at once", []string{"web"}, false, nil)
		later()
		servers.err = fault.Newf(fault.Denied, "ACL not found")
		look("a deleted token", nil, false, view.ErrNoToken)
		servers.err = fault.Newf(fault.Unavailable, "no servers")
		look("a deleted token without servers", nil, false, fault.Unavailable)
		token, servers.err = "reads nothing", nil
		look("no services", nil, false, nil)
		servers.err = fault.Newf(fault.Unavailable, "no servers")
		look("no services, from the cache", nil, false, nil)
	})
}
