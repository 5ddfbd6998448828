package dns

import (
	"context"
	"net/http"
	"net/netip"
	"time"

	"consul.internal/dnsserver"
	"consul.internal/httpapi/edge"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
)

// Explainer explains the answer to a DNS query.
type Explainer interface {
	Explain(ctx context.Context, name, qtype string, from netip.Addr) (*dnsserver.Explanation, error)
}

// hiddenTimeout bounds the RPCs that look up the instances omitted from an answer. The rest of
// an explanation comes from memory.
const hiddenTimeout = 2 * time.Second

// hiddenReason is the reason given for an instance that ACLs hide from DNS.
const hiddenReason = "the DNS token of this agent (acl.tokens.dns, or else default) may not read its service or its node"

// ExplainWithHidden explains the DNS answer for name and qtype. It also lists the instances that
// are hidden from the agent's DNS token or excluded by a prepared query, provided that the
// request's token may read them.
func ExplainWithHidden(r *http.Request, b *edge.Base, dns Explainer, name, qtype string) (*dnsserver.Explanation, error) {
	e, err := dns.Explain(r.Context(), name, qtype, edge.ClientAddr(r))
	if err != nil {
		return nil, err
	}
	if err := needZone(r, b, e); err != nil {
		return nil, err
	}
	addHidden(r, b, e)
	withhold(r, b, e)
	addUnanswered(r, b, e)
	return e, nil
}

func addHidden(r *http.Request, b *edge.Base, e *dnsserver.Explanation) {
	if e.Kind == "query" && e.By == "zone" && e.Note == "" {
		if err := explainQuery(r, b, e); err != nil {
			e.Note = "Could not find out which instances the query leaves out: " + edge.TextOf(r, err)
		}
		return
	}
	if e.Kind != "service" || e.By != "zone" || e.Note != "" || !b.Settings().ACLs {
		return
	}
	if e.Datacenter == "any" || e.Datacenter == "all" {
		return // instances in several datacenters cannot be distinguished
	}
	ctx, cancel := rpc.WithTimeout(r.Context(), hiddenTimeout)
	defer cancel()
	out, err := rpc.Call(ctx, b.Caller, rpc.HealthService, &rpc.ServiceRequest{Service: e.Label, ReadOptions: rpc.ReadOptions{
		Target: rpc.Target{Datacenter: e.Datacenter, Token: edge.Token(r)}, Consistency: rpc.Stale,
	}})
	if err != nil {
		e.Note = "Could not find out which instances the ACLs hide: " + edge.TextOf(r, err)
		return
	}
	addMissing(e, out.Instances, func(*catalog.Instance) string { return hiddenReason })
}

// addMissing adds the instances that e does not list yet, each with the reason it was left out
// of the answer.
func addMissing(e *dnsserver.Explanation, all []*catalog.Instance, reason func(*catalog.Instance) string) {
	known := map[[2]string]bool{}
	for _, i := range e.Instances {
		if i.Datacenter == "" || catalog.EqualFold(i.Datacenter, e.Datacenter) {
			known[[2]string{catalog.Fold(i.Node), i.ID}] = true
		}
	}
	for _, i := range all {
		if known[[2]string{catalog.Fold(i.Node.Name), i.Service.ID}] || len(e.Instances) >= dnsserver.MaxExplained {
			continue
		}
		x := dnsserver.ExplainedOf(i)
		x.Reason = reason(i)
		e.Instances = append(e.Instances, x)
	}
}
