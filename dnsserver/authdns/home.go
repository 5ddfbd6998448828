package authdns

import (
	"cmp"
	"context"
	"errors"
	"net/netip"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/view"
)

// For returns the zone as a client sees it. If the client's network is assigned to a different home datacenter, the result treats that
// datacenter as local and the agent's datacenter as remote.
// For returns z itself if the client gets the same answers as the agent's machine.
func (z *Zone) For(client netip.Addr) *Zone {
	place := z.networks.Find(client)
	if !place.Away() {
		return z
	}
	return z.at(place.Home, place.WAN)
}

// AtHome returns the zone for a client with the given home datacenter.
func (z *Zone) AtHome(datacenter string) *Zone {
	if catalog.EqualFold(datacenter, z.agentDatacenter) {
		return z.ForAgent()
	}
	return z.at(catalog.Fold(datacenter), false)
}

// ForAgent returns the zone as the agent sees it, undoing Zone.For.
func (z *Zone) ForAgent() *Zone { return z.at("", false) }

func (z *Zone) at(home string, wan bool) *Zone {
	if z.home == home && z.wan == wan {
		return z
	}
	other := *z
	other.home, other.wan, other.opt.Datacenter = home, wan, cmp.Or(home, z.agentDatacenter)
	other.setSource(z.agentSource)
	return &other
}

func (z *Zone) setSource(src Source) {
	z.src, z.agentSource = src, src
	if z.home != "" {
		z.src = homeSource{src, z.home}
	}
}

// Home returns the client's home datacenter, or "" if that is the agent's.
func (z *Zone) Home() string { return z.home }

// Answering returns the zone that answers name.
// For every client, name servers, virtual addresses and the list of services come from the agent's datacenter.
func (z *Zone) Answering(name Name) *Zone {
	if z.home == "" {
		return z
	}
	ofZone := name.Kind == Apex || name.Kind == Nameserver || name.Kind == Empty
	if ofZone || name.Kind == Browse || name.Mesh == labelVirtual {
		return z.at("", z.wan || z.opt.TranslateWANAddrs)
	}
	return z
}

// beyondAgent reports whether a name is outside the agent's datacenter, so that its lookup crosses the WAN.
func (z *Zone) beyondAgent(n Name) bool {
	return !catalog.EqualFold(z.datacenterOf(n), z.agentDatacenter)
}

// wan reports whether the client gets WAN addresses for the current name.
func (q *query) wan() bool { return q.z.wan || (q.z.opt.TranslateWANAddrs && q.z.Remote(q.name)) }

// homeSource is a Source whose local datacenter is a client's home datacenter.
type homeSource struct {
	Source
	home string
}

// Service looks up a service.
// If the lookup fails in the home datacenter, Service returns the error along with the service's rules from the agent's datacenter.
// Config entries are the same in both, so failover can skip a home datacenter for which there is no data.
func (h homeSource) Service(ctx context.Context, dc, name string) (*view.Service, view.State, error) {
	dc = cmp.Or(dc, h.home)
	svc, st, err := h.Source.Service(ctx, dc, name)
	if err != nil && dc == h.home && !errors.Is(err, view.ErrWouldWait) {
		own, ownState, ownErr := h.Source.Service(ctx, "", name)
		switch {
		case own != nil && own.Rules != nil:
			svc = &view.Service{Name: own.Name, Rules: own.Rules}
		case ownErr != nil && errors.Is(err, fault.NotFound): // the home does not exist, but the name may have a failover
			return nil, ownState, ownErr
		}
	}
	return svc, st, err
}

func (h homeSource) Endpoints(ctx context.Context, dc, service string) (*view.Service, view.State, error) {
	return h.Source.Endpoints(ctx, cmp.Or(dc, h.home), service)
}

func (h homeSource) Node(ctx context.Context, dc, name string) (*view.Node, view.State, error) {
	return h.Source.Node(ctx, cmp.Or(dc, h.home), name)
}

func (h homeSource) Address(ctx context.Context, dc string, a netip.Addr) (*view.Address, view.State, error) {
	return h.Source.Address(ctx, cmp.Or(dc, h.home), a)
}

func (h homeSource) State(ctx context.Context, dc string) (view.State, error) {
	return h.Source.State(ctx, cmp.Or(dc, h.home))
}

func (h homeSource) Below(ctx context.Context, dc, name string) bool {
	return h.Source.Below(ctx, cmp.Or(dc, h.home), name)
}
