package dns

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"net/http"
	"net/netip"
	"slices"
	"sync/atomic"

	"consul.internal/acl"
	"consul.internal/dnsserver"
	"consul.internal/httpapi/edge"
	"consul.internal/internal/warning"
	"consul.internal/model/catalog"
	"consul.internal/model/configentry"
	"consul.internal/rpc"
)

// ExplainPath is the path of the endpoint that explains DNS answers. The endpoint is read-only, even for PUT.
const ExplainPath = "/v1/internal/dns/explain"

// WhatIf is the body of a PUT to ExplainPath. Only the name is required.
type WhatIf struct {
	Name, Type   string
	Zone, Region string          // the client's locality
	Client       string          // the client's IP address
	Policy       json.RawMessage `json:",omitempty"` // a traffic-policy entry to assume, without storing it
}

// whatIf explains an answer for another client, or under a policy that is not written yet.
func (a handlers) whatIf(w http.ResponseWriter, r *http.Request, b *edge.Base) (any, error) {
	var in WhatIf
	if err := edge.Decode(r, &in); err != nil {
		return nil, err
	}
	if in.Name == "" {
		return nil, edge.BadRequest("Missing name")
	}
	var assumed dnsserver.Assumption
	var err error
	if in.Client != "" {
		if assumed.Client, err = netip.ParseAddr(in.Client); err != nil {
			return nil, edge.BadRequest("the client must be an IP address: " + err.Error())
		}
	}
	if in.Client == "" { // otherwise the client's network decides
		assumed.Home = edge.Target(r).Datacenter
	}
	if in.Zone+in.Region != "" {
		assumed.Locality = &catalog.Locality{Region: in.Region, Zone: in.Zone}
	}
	var d *draft
	if len(in.Policy) > 0 {
		if d, err = newDraft(r, b, in.Policy); err != nil {
			return nil, err
		}
		assumed.Policy = d.policy
	}
	e, err := ExplainWithHidden(r, b, a.dns.Assuming(assumed), in.Name, cmp.Or(in.Type, "A"))
	if err != nil {
		return nil, err
	}
	var warnings warning.List
	if d != nil {
		warnings = d.warnings(r, b, e)
	}
	if assumed.Locality != nil && e.Kind != "service" && e.Kind != "query" {
		warnings.Addf("a zone or region is assumed only for the name of a service or of a prepared query")
	}
	switch {
	case d != nil && e.Kind != "service":
		warnings.Addf("a policy is assumed only for the name of a service, such as web.service.consul")
	case d != nil && !d.used.Load():
		warnings.Addf("the name does not lead to %.64q, so its traffic-policy has no effect here", d.entry.Name)
	}
	if in.Client != "" && edge.Target(r).Datacenter != "" {
		warnings.Addf("the datacenter has no effect, because the client's network decides its home")
	}
	warnings.AddTo(w.Header())
	return withVerdict(r, b, e), nil
}

// draft is a traffic policy that is not stored yet. It implements configentry.Set, and presents the config entries as they would be
// after the policy was stored.
type draft struct {
	entry  *configentry.Entry
	stored []*configentry.Entry // the policies and resolvers that the request's token may read
	used   atomic.Bool          // the explained name resolved to a service that entry applies to
}

// newDraft decodes a traffic-policy entry and validates it as a real write would.
func newDraft(r *http.Request, b *edge.Base, text []byte) (*draft, error) {
	e, err := configentry.DecodeJSON(text)
	if err == nil && e.Kind != configentry.KindTrafficPolicy {
		return nil, edge.BadRequest("the policy must have the Kind " + configentry.KindTrafficPolicy + ", not " + e.Kind)
	}
	if err == nil {
		err = e.CheckShape()
	}
	if err == nil {
		err = e.Prepare()
	}
	if err != nil {
		return nil, edge.BadRequest("the policy is not valid: " + err.Error())
	}
	ctx, cancel := context.WithTimeout(r.Context(), hiddenTimeout)
	defer cancel()
	d := &draft{entry: e}
	for _, kind := range []string{configentry.KindTrafficPolicy, configentry.KindServiceResolver} {
		out, err := rpc.Call(ctx, b.Caller, rpc.ConfigList, &rpc.ConfigListRequest{Kind: kind, ReadOptions: staleRead(r)})
		if err != nil {
			return nil, fmt.Errorf("could not read the entries that the policy is merged with: %w", err)
		}
		d.stored = append(d.stored, out.Entries...)
	}
	// The callback allows every service, because d holds only entries that the token may read.
	_, err = configentry.AdmitNesting(d, e.Kind, e.Name, e, func(string) bool { return true })
	if err := cmp.Or(configentry.Admit(d, e.Kind, e.Name, e), err); err != nil {
		return nil, edge.BadRequest("the policy is not valid: " + err.Error())
	}
	return d, nil
}

func staleRead(r *http.Request) rpc.ReadOptions {
	return rpc.ReadOptions{Target: rpc.Target{Token: edge.Token(r)}, Consistency: rpc.Stale}
}

func (d *draft) Get(kind, name string) *configentry.Entry {
	for e := range d.List(kind) {
		if catalog.EqualFold(e.Name, name) {
			return e
		}
	}
	return nil
}

func (d *draft) List(kind string) iter.Seq[*configentry.Entry] {
	return func(yield func(*configentry.Entry) bool) {
		if kind == d.entry.Kind && !yield(d.entry) {
			return
		}
		for _, e := range d.stored {
			replaced := kind == d.entry.Kind && catalog.EqualFold(e.Name, d.entry.Name)
			if e.Kind == kind && !replaced && !yield(e) {
				return
			}
		}
	}
}

// policy returns the traffic policy that service would have if the draft were stored. It serves as dnsserver.Assumption.Policy.
func (d *draft) policy(service string, stored *catalog.Policy) *catalog.Policy {
	if d.entry.Name != catalog.AllServices && !catalog.EqualFold(d.entry.Name, service) {
		return stored
	}
	d.used.Store(true)
	const kind = configentry.KindTrafficPolicy
	return configentry.DraftPolicy(service, d.entry, d.Get(kind, service), d.Get(kind, catalog.AllServices))
}

// warnings returns the warnings that storing the entry would produce. It skips a check if the RPC for that check fails.
func (d *draft) warnings(r *http.Request, b *edge.Base, e *dnsserver.Explanation) warning.List {
	ctx, cancel := context.WithTimeout(r.Context(), hiddenTimeout)
	defer cancel()
	s := configentry.Surroundings{Entries: d}
	who, err := b.Principal(r)
	s.Hidden = func(service string) bool { return err != nil || !who.Allowed(acl.Service, service, acl.Read) }
	if out, err := rpc.Call(ctx, b.Caller, rpc.CatalogDatacenters, &rpc.DatacentersRequest{ReadOptions: staleRead(r)}); err == nil {
		s.Datacenters = out.Datacenters
	}
	s.Located = func() (zone, region bool) {
		out, err := rpc.Call(ctx, b.Caller, rpc.CatalogNodes, &rpc.NodesRequest{ReadOptions: staleRead(r), Brief: true})
		zoned := slices.ContainsFunc(e.Instances, func(i dnsserver.ExplainedInstance) bool { return i.Zone != "" })
		if err != nil || out.Filtered || zoned {
			return true, true
		}
		for _, n := range out.Nodes {
			if n.Locality != nil {
				zone, region = zone || n.Locality.Zone != "", region || n.Locality.Region != ""
			}
		}
		return zone, region
	}
	s.Registered = func(service string) bool {
		out, err := rpc.Call(ctx, b.Caller, rpc.CatalogService, &rpc.ServiceRequest{ReadOptions: staleRead(r), Service: service})
		return err != nil || out.Filtered || len(out.Instances) > 0
	}
	return d.entry.WarningsIn(s)
}
