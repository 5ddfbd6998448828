package authdns

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"time"

	"github.com/miekg/dns"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/view"
)

func (k Kind) String() string {
	switch k {
	case Outside:
		return "outside"
	case Apex:
		return "apex"
	case Empty:
		return "empty"
	case Nameserver:
		return "nameserver"
	case Service:
		return "service"
	case Node:
		return "node"
	case Addr:
		return "address"
	case Query:
		return "query"
	case Mesh:
		return "mesh"
	case Reverse:
		return "reverse"
	case Browse:
		return "browse"
	}
	return "nothing"
}

// Excluded returns the reason why instance i is ineligible for the answer, or "" if it is eligible.
func (z *Zone) Excluded(name Name, svc *view.Service, i *catalog.Instance) string {
	name = name.among(svc.Instances)
	if r := svc.Rules; r != nil && name.ID == "" && name.Instance == "" && name.Kind != Mesh {
		subset := r.DefaultSubset
		if to := r.Redirect; to != nil {
			if (to.Service != "" && !catalog.EqualFold(to.Service, svc.Name)) ||
				(to.Datacenter != "" && !z.sameDatacenter(to.Datacenter, name.Datacenter)) {
				return "the service's resolver redirects to another service or datacenter"
			}
			subset = cmp.Or(to.Subset, subset)
		}
		if err := r.BadFilter(subset); err != nil && !r.In(subset, i) {
			return fmt.Sprintf("the Filter of subset %q fails: %v", subset, err)
		}
		if !r.In(subset, i) || (r.OnlyPassing(subset) && i.Status() != catalog.Passing) {
			return fmt.Sprintf("it is not in the subset %q, which the service's resolver selects", subset)
		}
	}
	for _, c := range i.Checks {
		if c.Status == catalog.Critical || (c.Status == catalog.Warning && z.opt.OnlyPassing && i.Status() != catalog.Critical) {
			return fmt.Sprintf("check %q is %s", c.CheckID, c.Status)
		}
	}
	return z.mismatch(name, i)
}

// Reasons why a healthy instance is not in a reply.
const (
	noRecord       = "it has no record of this type"
	hostNameUnused = "it has a host name, which is used only if no instance has an IP address"
)

// mismatch explains why instance i does not match the ID, port, tag or instance name in the query name. It returns "" if i matches.
func (z *Zone) mismatch(name Name, i *catalog.Instance) string {
	q := &query{z: z, name: name}
	switch {
	case name.ID != "" && !name.hasID(i):
		return fmt.Sprintf("it does not have the ID %q", name.ID)
	case name.lacksPort(i):
		return fmt.Sprintf("it has no port named %q", name.PortName)
	case name.Tag != "" && !i.HasTag(name.Tag):
		return fmt.Sprintf("it does not have the tag %q", name.Tag)
	case name.Port != 0 && q.port(i) != int(name.Port):
		return fmt.Sprintf("it listens on port %d", q.port(i))
	case name.Instance != "" && !catalog.EqualFold(instanceName(i), name.Instance):
		return fmt.Sprintf("its name is %q", instanceName(i))
	}
	return ""
}

// records returns the answer that a single instance would give.
func (z *Zone) records(ctx context.Context, name Name, qtype uint16, i *catalog.Instance) []dns.RR {
	q := &query{z: z, ctx: ctx, remoteCtx: ctx, name: name, qtype: qtype, chain: 1}
	return q.endpoints([]*catalog.Instance{i}, 0).Answer
}

// Prepared returns the result of the prepared query that a name selects.
func (z *Zone) Prepared(ctx context.Context, name Name, client netip.Addr) (Result, error) {
	if z.opt.Execute == nil {
		return Result{}, fault.NotFound
	}
	res, err := z.opt.Execute(ctx, PreparedQuery{Datacenter: cmp.Or(name.Datacenter, z.home), Name: name.Label, Client: client})
	if res.Candidates != nil {
		if c, _ := res.Candidates.Choose(z.ClientAt(client), time.Now()); len(c.Used) > 0 {
			res.Datacenter, res.Instances = c.Used[0].Datacenter, c.Used[0].Instances
		}
	}
	return res, err
}
