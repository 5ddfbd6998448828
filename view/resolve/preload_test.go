package resolve

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
	"consul.internal/steer"
	"consul.internal/view"
)

// slowViews answers each name at the second lookup, as a mirror does whose server is far away.
type slowViews struct {
	services map[string]*view.Service

	mu    sync.Mutex
	asked map[string]int
}

func (v *slowViews) ask(name string) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.asked[name]++; v.asked[name] == 1 {
		return view.ErrNotReady
	}
	return nil
}

func (v *slowViews) Endpoints(_ context.Context, dc, service string) (*view.Service, view.State, error) {
	if err := v.ask(dc + "/" + service); err != nil {
		return nil, view.State{}, err
	}
	return v.services[service], view.State{}, nil
}

func (v *slowViews) Document(_ context.Context, dc string, s view.Subject) (*changefeed.Document, view.State, error) {
	return nil, view.State{}, v.ask(dc + "/" + s.Name)
}

func TestPreloader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		split := &catalog.Routing{Split: []catalog.Leg{{Weight: 1, To: catalog.Target{Service: "alias"}}}}
		v := &slowViews{asked: map[string]int{}, services: map[string]*view.Service{
			"db":    view.NewEndpoints("db", nil, &changefeed.Mesh{Virtual: "240.0.0.1", Routing: split}),
			"alias": view.NewEndpoints("alias", nil, &changefeed.Mesh{Resolver: &catalog.Resolver{Redirect: &catalog.Target{Service: "real"}}}),
			"real": view.NewEndpoints("real", nil, &changefeed.Mesh{Resolver: &catalog.Resolver{
				Failover: map[string][]catalog.Target{"*": {{Datacenter: "dc2"}}},
			}}),
		}}
		p := NewPreloader(v, Name{Client: steer.Client{Datacenter: "dc1"}})
		go p.Run(t.Context())
		want := func() int {
			p.Want("DC1", v.services["db"])
			synctest.Wait()
			return v.asked["/db"]
		}
		first := want()
		if got := strings.Join(slices.Sorted(maps.Keys(v.asked)), " "); got != "/240.0.0.1 /alias /db /real dc2/real" {
			t.Errorf("looked up %s", got)
		}
		if want() != first {
			t.Error("each answer loads the service again")
		}
		time.Sleep(preloadAgain)
		if want() == first {
			t.Error("the service is never loaded again")
		}
	})
}
