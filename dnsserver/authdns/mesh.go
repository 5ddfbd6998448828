package authdns

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/miekg/dns"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/view"
	"consul.internal/view/resolve"
)

// Labels used in service mesh names.
const (
	labelConnect = "connect"
	labelVirtual = "virtual"
	labelIngress = "ingress"
	labelPeer    = "peer"
)

// parseMesh parses the labels before and after a mesh keyword. As in Consul, it ignores tags and
// any peer name following "connect".
func (n *Name) parseMesh(keyword string, what, where []string) {
	if len(where) == 2 && where[1] == labelPeer {
		where = nil
		if keyword == labelVirtual {
			n.Kind = Empty // cluster peering is not supported
			return
		}
	}
	if dc, ok := parseDatacenter(where); ok {
		n.Kind, n.Mesh, n.Label, n.Datacenter = Mesh, keyword, what[len(what)-1], dc
	}
}

// IsConnect reports whether a name asks for the proxies and native instances of a service.
func (n *Name) IsConnect() bool { return n.Mesh == labelConnect }

// mesh answers queries for names of the service mesh.
func (q *query) mesh() Reply {
	if q.name.Mesh == labelIngress {
		return q.missing() // ingress gateways are not supported
	}
	svc, st, err := q.z.src.Endpoints(q.ctx, q.name.Datacenter, q.name.Label)
	if err != nil && !errors.Is(err, fault.NotFound) && !errors.Is(err, fault.Denied) {
		return q.failed(err)
	}
	if hides := q.z.opt.Hides; svc == nil && hides != nil && !q.z.beyondAgent(q.name) && hides(q.ctx, q.name.Label) {
		return Reply{Rcode: dns.RcodeServerFailure,
			Err: fmt.Errorf("the DNS token of this agent may not read the service %q: give it service:read", q.name.Label)}
	}
	if err == nil {
		q.note(st)
	}
	q.found(svc != nil)
	if q.name.Mesh == labelVirtual && svc == nil && q.name.Datacenter == "" {
		return q.virtualElsewhere()
	}
	if q.name.Mesh == labelVirtual {
		return q.virtual(svc)
	}
	instances := q.undrained(svc, q.z.healthy(svc))
	q.nearestFirst(instances)
	if len(instances) == 0 {
		return q.missing()
	}
	return q.endpoints(instances, ttlOf(instances, q.z.ttls.of(q.name.Label)))
}

// virtualElsewhere answers a virtual IP query for a service that is not in the local mesh. If the wildcard traffic policy "*"
// routes the service to a remote datacenter, the answer is the remote service's virtual IP.
func (q *query) virtualElsewhere() Reply {
	n := &resolve.Name{
		Source: q.z.src.Endpoints, Service: q.name.Label, Client: q.z.ClientAt(q.client), Now: time.Now(),
		Datacenters: q.z.opt.Datacenters,
	}
	r := n.Route(q.ctx, q.remoteCtx)
	if r.Policy.Traffic == nil {
		return q.nodata()
	}
	c := r.Choose(q.remoteCtx)
	q.found(n.HasFound())
	if c.Err != nil {
		return q.failed(c.Err)
	}
	q.stale = q.stale || c.Stale
	for _, t := range slices.Concat(c.Used, c.Targets) { // a virtual address needs no healthy instance
		if len(t.Instances)+len(t.Others) == 0 {
			continue
		}
		svc, _, err := q.z.src.Endpoints(q.remoteCtx, t.Datacenter, t.Service)
		if err != nil {
			return q.failed(err)
		}
		there := q.in(t.Datacenter)
		there.name.Label = t.Service
		return there.virtual(svc)
	}
	return q.nodata()
}

// virtual answers with a service's virtual IP address, regardless of health. svc may be nil.
func (q *query) virtual(svc *view.Service) Reply {
	if svc.Mesh() == nil || svc.Mesh().Virtual == "" || (q.qtype != dns.TypeA && q.qtype != dns.TypeANY) {
		return q.nodata()
	}
	a, err := netip.ParseAddr(svc.Mesh().Virtual)
	if err != nil {
		return q.failed(err)
	}
	if q.z.Remote(q.name) {
		known, ok := []string{q.name.Datacenter}, false
		if q.z.opt.Datacenters != nil {
			known = append(known, q.z.opt.Datacenters(q.remoteCtx).Known...)
		}
		if a, ok = catalog.RemoteVirtual(q.name.Datacenter, a, known); !ok {
			return q.failed(fmt.Errorf(
				"%q of datacenter %s has no virtual address of its own here; write a service-resolver that redirects to it",
				q.name.Label, q.name.Datacenter))
		}
	}
	if q.z.opt.Virtual != nil {
		q.z.opt.Virtual(q.name.Datacenter, svc)
	}
	return Reply{Answer: []dns.RR{addrRR(q.name.Owner, a, q.z.nodeTTL)}}
}
