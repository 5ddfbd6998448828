package resolve

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/steer"
	"consul.internal/view"
)

// TestLocalUntil looks up a service that has no instances, and then its failover target, for which no server answers.
func TestLocalUntil(t *testing.T) {
	const local, remote = 100 * time.Millisecond, 500 * time.Millisecond
	for name, c := range map[string]struct {
		asked, failover string
		want            time.Duration
	}{
		"both are local":         {"", "", local},
		"the target is remote":   {"", "dc2", remote},
		"the service was remote": {"dc2", "dc1", remote},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			ctx, cancel := context.WithTimeout(t.Context(), remote)
			defer cancel()
			failover := map[string][]catalog.Target{"*": {{Service: "spare", Datacenter: c.failover}}}
			n := &Name{Service: "web", Datacenter: c.asked, Client: steer.Client{Datacenter: "dc1"}, LocalUntil: began.Add(local)}
			n.Source = func(ctx context.Context, _, service string) (*view.Service, view.State, error) {
				if service == "web" {
					return &view.Service{Rules: view.NewRules(&catalog.Resolver{Failover: failover})}, view.State{}, nil
				}
				<-ctx.Done()
				return nil, view.State{}, view.ErrNotReady
			}
			if n.Route(ctx, ctx).Choose(ctx); time.Since(began) != c.want {
				t.Errorf("%s: the lookups took %v of fake time, want %v", name, time.Since(began), c.want)
			}
		})
	}
}

// TestOneVersionOfService moves the only instance from the failover subset into the default subset, between their lookups.
func TestOneVersionOfService(t *testing.T) {
	rules := view.NewRules(&catalog.Resolver{
		Service: "web", DefaultSubset: "blue", Failover: map[string][]catalog.Target{"*": {{Subset: "green"}}},
		Subsets: map[string]catalog.Subset{"blue": {Filter: `"blue" in Service.Tags`}, "green": {Filter: `"green" in Service.Tags`}},
	})
	tag := "green"
	n := &Name{Service: "web", Client: steer.Client{Datacenter: "dc1"}}
	n.Source = func(context.Context, string, string) (*view.Service, view.State, error) {
		i := &catalog.Instance{Node: &catalog.Node{Name: "n"}, Service: &catalog.Service{ID: "web", Name: "web", Tags: []string{tag}}}
		tag = "blue"
		return &view.Service{Name: "web", Rules: rules, Instances: []*catalog.Instance{i}}, view.State{}, nil
	}
	for _, want := range []string{"green", "blue"} {
		if c := n.Route(t.Context(), t.Context()).Choose(t.Context()); len(c.Used) != 1 || c.Used[0].Subset != want {
			t.Errorf("Choose uses %+v, want the subset %s", c.Used, want)
		}
	}
}
