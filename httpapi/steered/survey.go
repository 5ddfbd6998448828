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

// SurveyRequest asks how the traffic for a service's name, without a tag, is divided.
type SurveyRequest struct {
	Service, Token string
	// Datacenter is the client's datacenter. Even for a remote datacenter, the survey uses this agent's knowledge of distances and
	// of lost datacenters.
	Datacenter string
	// From is the client's locality. If From is nil, a client in the local datacenter is assumed to run on this agent's node, and a
	// remote client has no locality.
	From *catalog.Locality
	// Connect selects the service's mesh instances. Spelled is the datacenter that a proxy upstream names explicitly, if any.
	Connect bool
	Spelled string
	// Unfiltered ignores Token, and counts all instances that the agent knows. The caller must not reveal these instances.
	Unfiltered bool
	// Policy optionally overrides the stored traffic policies, like resolve.Name.Policy.
	Policy func(service string, stored *catalog.Policy) *catalog.Policy
}

// Survey holds the traffic shares of a service name, including the failover targets that get no traffic.
type Survey struct {
	steer.Choice
	Filtered bool  // ACLs hide some of the targets' instances from the token
	Doubt    error // if Choice has no instances, why that result may be wrong
}

// Survey divides the traffic as DNS does, among the instances that the token may read. If ctx ends before a target's lookup
// finishes, the target is reported as unknown.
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
		Service: q.Service, Client: q.Client, Now: time.Now(), Datacenters: h.deps.Datacenters,
		Datacenter: catalog.Fold(in.Spelled), Policy: in.Policy,
		OnlyPassing: !in.Connect && h.deps.DNS != nil && h.deps.DNS.OnlyPassing(), OneHop: !in.Connect,
	}
	lookUp := h.lookUp
	if in.Unfiltered {
		lookUp = h.find
	}
	var mu sync.Mutex // lookups are concurrent
	var lookups []lookup
	n.Source = func(ctx context.Context, datacenter, service string) (*view.Service, view.State, error) {
		if remote {
			datacenter = cmp.Or(datacenter, in.Datacenter)
		}
		l := lookUp(ctx, q, datacenter, service)
		svc := l.restrict()
		l.state.Lost = l.state.Lost && !catalog.EqualFold(l.datacenter, in.Datacenter) // a client never sees its local datacenter as lost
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
