package prepared

import (
	"context"
	"errors"
	"slices"
	"testing"

	"consul.internal/dnsserver/authdns"
	"consul.internal/internal/fault"
	"consul.internal/rpc"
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

// renewal is a server that accepts only the secret "new". The agent gets the secret next while its first call waits.
type renewal struct {
	secret, next string
	sent         []string
}

func (r *renewal) Call(_ context.Context, _ string, in, _ any) error {
	sent := in.(*rpc.QueryExecuteRequest).Token
	r.secret, r.sent = r.next, append(r.sent, sent)
	if sent != "new" {
		return fault.Newf(fault.Denied, "ACL not found")
	}
	return nil
}

func TestOnlyThePresentSecretIsRefused(t *testing.T) {
	for _, c := range []struct {
		next    string
		sent    []string
		refused bool
	}{
		{"new", []string{"old", "new"}, false},
		{"wrong", []string{"old", "wrong"}, true},
		{"old", []string{"old"}, true},
	} {
		r := &renewal{secret: "old", next: c.next}
		q := &Servers{Views: newSession{}, Caller: r, Token: func() string { return r.secret }, AsksPrimary: func() bool { return false }}
		defer q.NewCache().Close()
		_, err := q.fetch(t.Context(), authdns.PreparedQuery{Name: "db"}, 7)
		if errors.Is(err, ErrRefused) != c.refused || !slices.Equal(r.sent, c.sent) {
			t.Errorf("with the next secret %q, fetch sent %q and returned %v; want %q, refused: %t", c.next, r.sent, err, c.sent, c.refused)
		}
	}
}
