package rights

import (
	"context"
	"strings"
	"testing"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/steer"
	"consul.internal/view"
	"go.uber.org/zap/zaptest"
)

// server is an Authorizer in a secondary datacenter. The Rules of its filters name the token's accessor.
type server struct {
	primary *acl.Resolver
	err     error // of the primary datacenter
}

func (s *server) NameFilter(ctx context.Context, secret string) (view.Filter, error) {
	if s.err != nil {
		return view.Filter{}, s.err
	}
	token, err := s.primary.Resolved(ctx, secret)
	if err != nil {
		return view.Filter{}, err
	}
	return s.FilterOf(token)
}

func (s *server) FilterOf(token *acl.Resolution) (view.Filter, error) {
	return view.Filter{Rules: token.Accessor}, nil
}

// TestSavedRights restarts a server several times. Without the primary datacenter it answers, marked as stale, with the
// saved rights of the same token, unless the primary has refused the token since. Zone transfers wait for the primary.
func TestSavedRights(t *testing.T) {
	dir := t.TempDir()
	cut, refused := fault.Newf(fault.Unavailable, "cut off"), fault.Newf(fault.Denied, "ACL not found")
	for i, step := range []struct {
		token   string
		primary error
		want    string // "" if DNS does not answer
	}{{"a", cut, ""}, {"a", nil, "A"}, {"a", cut, "A"}, {"b", cut, ""}, {"a", cut, "A"}, {"a", refused, ""}, {"a", cut, ""}} {
		primary, err := acl.NewResolver(acl.ResolverConfig{Datacenter: "dc2", TTL: time.Hour},
			func(_ context.Context, secret string) (*acl.Resolution, error) {
				return &acl.Resolution{Accessor: strings.ToUpper(secret)}, nil
			})
		if err != nil {
			t.Fatal(err)
		}
		var answers view.Filter
		var answersErr, transfersErr error
		f := &Filter{
			Token: func() string { return step.token }, Authorizer: &server{primary, step.primary},
			MayBeUnblocked: func(string) bool { return false }, Loading: func() bool { return false },
			Saved: Load(dir, primary, zaptest.NewLogger(t)), Refused: func(_ string, err error) error { return err },
			Answers:   func(filter view.Filter, err error) { answers, answersErr = filter, err },
			Transfers: func(_ view.Filter, err error) { transfersErr = err },
		}
		f.Apply(t.Context())
		if answers.Rules != step.want || (answersErr == nil) != (step.want != "") {
			t.Errorf("start %d: DNS has the rights %q, %v; want %q", i, answers.Rules, answersErr, step.want)
		}
		if (transfersErr == nil) != (step.primary == nil) {
			t.Errorf("start %d: zone transfers get %v", i, transfersErr)
		}
		if stale := f.Saved.Aging(func() time.Duration { return 0 })() > steer.StaleAfter; stale != (step.primary != nil && step.want != "") {
			t.Errorf("start %d: stale is %t", i, stale)
		}
		if err := primary.Close(); err != nil {
			t.Error(err)
		}
	}
}
