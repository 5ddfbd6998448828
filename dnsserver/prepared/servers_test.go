package prepared

import (
	"context"
	"testing"

	"consul.internal/dnsserver/authdns"
	"consul.internal/view"
)

// newSession is a view whose session is current, and has not confirmed the service "old" yet.
type newSession struct{ authdns.Source }

func (newSession) State(context.Context, string) (view.State, error) {
	return view.State{Session: 1}, nil
}

func (newSession) Service(_ context.Context, _, name string) (*view.Service, view.State, error) {
	return &view.Service{Index: 7}, view.State{Stale: name == "old"}, nil
}

func TestStaleServiceConfirmsNoResult(t *testing.T) {
	q := &Servers{Views: newSession{}}
	for service, want := range map[string]bool{"": true, "web": true, "old": false} {
		if got := q.source("dc2", service).Current; got != want {
			t.Errorf("the source of %q is current: %t, want %t", service, got, want)
		}
	}
}
