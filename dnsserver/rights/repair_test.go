package rights

import (
	"context"
	"testing"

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
		Token: func() string { return token }, Authorizer: server,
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
