package rights

import (
	"context"
	"testing"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/view"
)

type failingAuthorizer struct {
	Authorizer
	err error
}

func (a *failingAuthorizer) NameFilter(context.Context, string) (view.Filter, error) {
	return view.Filter{}, a.err
}

func TestFilterOutlastsARepair(t *testing.T) {
	var installed error
	server, token := new(failingAuthorizer), "first"
	f := &Filter{
		Loading: func() bool { return false },
		Token:   func() string { return token }, Authorizer: server,
		Answers: func(_ view.Filter, err error) { installed = err }, Transfers: func(view.Filter, error) {},
	}
	f.Apply(t.Context())
	server.err = fault.Newf(fault.NoLeader, "No cluster leader")
	if f.Apply(t.Context()); installed != nil {
		t.Errorf("the filter was replaced by the error %v", installed)
	}
	token = "second"
	if f.Apply(t.Context()); installed == nil {
		t.Error("another token has got the filter of the first")
	}
}

func TestPartOfLogRefusesNoToken(t *testing.T) {
	for loading, want := range map[bool]error{true: view.ErrNoRights, false: view.ErrNoToken} {
		var installed error
		f := &Filter{
			Token: func() string { return "later" }, Authorizer: &failingAuthorizer{err: acl.ErrNoToken()},
			Loading: func() bool { return loading }, Refused: func(_ string, err error) error { return err },
			Answers: func(_ view.Filter, err error) { installed = err }, Transfers: func(view.Filter, error) {},
		}
		if f.Apply(t.Context()); installed != want {
			t.Errorf("loading: %t: lookups fail with %v, want %v", loading, installed, want)
		}
	}
}
