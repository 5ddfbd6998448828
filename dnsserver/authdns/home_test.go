package authdns

import (
	"context"
	"errors"
	"testing"

	"consul.internal/internal/fault"
	"consul.internal/view"
)

// failingSource has no services, and an error for some datacenters.
type failingSource struct {
	Source
	errs map[string]error
}

func (s failingSource) Service(_ context.Context, dc, _ string) (*view.Service, view.State, error) {
	return nil, view.State{}, s.errs[dc]
}

// TestMissingHome checks that a name is denied in a home that does not exist only if the agent knows that it has no failover.
func TestMissingHome(t *testing.T) {
	missing, denied := fault.Newf(fault.NotFound, "no such datacenter"), fault.Newf(fault.Denied, "no such token")
	for _, c := range []struct{ own, want error }{{nil, missing}, {denied, denied}} {
		source := homeSource{failingSource{errs: map[string]error{"": c.own, "shop": missing}}, "shop"}
		if _, _, err := source.Service(t.Context(), "", "web"); !errors.Is(err, c.want) {
			t.Errorf("with %v in the own datacenter: got %v, want %v", c.own, err, c.want)
		}
	}
}
