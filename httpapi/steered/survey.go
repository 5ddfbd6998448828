package steered

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/steer"
	"consul.internal/view"
	"consul.internal/view/resolve"
)

// SurveyRequest asks where the lookups of a service's plain name go.
type SurveyRequest struct {
	Service, Token string
	// Datacenter is where the client is. For another one than the agent's, distances and lost datacenters are still the agent's.
	Datacenter string
	// From is the client's locality. If it is nil, the client is at this agent, or nowhere in particular in another datacenter.
	From *catalog.Locality
	// Connect asks for the instances of the mesh, and Spelled is the datacenter that an upstream names.
	Connect bool
	Spelled string
	// Policy is that of resolve.Name. Optional.
	Policy func(service string, stored *catalog.Policy) *catalog.Policy
}

// Survey has the shares of a name, and also the failover targets that get no traffic.
type Survey struct {
	steer.Choice
	Filtered bool  // the token may not read all that the name leads to
	Doubt    error // why a choice without instances may be wrong
}

// Survey divides the traffic as DNS does, among the instances that the token may read. A target that is not known when ctx
// is done counts as unknown.
func (h *Handler) Survey(ctx context.Context, in SurveyRequest) *Survey {
	q := &question{Service: catalog.Fold(in.Service), Connect: in.Connect, Token: in.Token, Client: h.deps.Agent}
	remote := !catalog.EqualFold(in.Datacenter, q.Client.Datacenter)
	if remote || in.From != nil {
		q.Client = steer.Client{Datacenter: in.Datacenter}
	}
	if in.From != nil {
		q.Client.Locality = *in.From
	}
	n := &resolve.Name{
		Service: q.Service, Client: q.Client, Now: time.Now(), Datacenters: h.deps.Datacenters, Joining: h.deps.Joining,
		Datacenter: catalog.Fold(in.Spelled), Policy: in.Policy,
		OnlyPassing: !in.Connect && h.deps.DNS != nil && h.deps.DNS.OnlyPassing(), OneHop: !in.Connect,
	}
	var mu sync.Mutex // lookups are concurrent
	var lookups []lookup
	n.Source = func(ctx context.Context, datacenter, service string) (*view.Service, view.State, error) {
		if remote {
			datacenter = cmp.Or(datacenter, in.Datacenter)
		}
		l := h.lookUp(ctx, q, datacenter, service)
		svc := l.restrict()
		l.state.Lost = l.state.Lost && !catalog.EqualFold(l.datacenter, in.Datacenter) // no datacenter is lost to itself
		mu.Lock()
		defer mu.Unlock()
		lookups = append(lookups, l)
		return svc, l.state, l.err
	}
	s := &Survey{Choice: n.Route(ctx, ctx).Exhaust(ctx)}
	s.Filtered = slices.ContainsFunc(lookups, func(l lookup) bool { return l.filtered })
	if len(s.Used) == 0 {
		s.Doubt = cmp.Or(s.Err, h.doubt(ctx, q, lookups))
	}
	return s
}
