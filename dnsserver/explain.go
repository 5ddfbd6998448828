package dnsserver

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"consul.internal/dnsserver/authdns"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/dnszone"
	"consul.internal/steer"
	"consul.internal/view"
)

// Explanation describes how a query is answered and why.
type Explanation struct {
	Name       string
	Type       string
	Kind       string // kind of name: service, node, query, ...
	Datacenter string // datacenter that the name refers to
	Label      string // name of the service, node or query
	Tag        string
	ID         string           `json:",omitempty"` // the service ID that the name asks for
	PortName   string           `json:",omitempty"` // the named port that the name asks for
	By         string           // source of the answer: "zone", "recursors", "forwarded zone <name>", "delegation of <name>" or "nobody: <reason>"
	Record     *ExplainedRecord `json:",omitempty"` // set if a user's DNS zone has answered
	Steps      []ExplainedStep  `json:",omitempty"` // each name of the CNAME chain, in order; empty if only the catalog answered
	Stale      bool
	Views      []ExplainedView     // view entries used to build the answer
	Targets    []steer.Reason      `json:",omitempty"` // why each failover or split target was used or skipped; set if there are several
	Steering   *steer.Account      `json:",omitempty"` // set if a traffic policy or a drain applies
	Instances  []ExplainedInstance // the service's instances, including those left out of the answer
	Status     string              // response code, as printed by dig
	Answer     string              // full reply in dig's format
	Records    int                 `json:"-"`          // number of records in the answer section
	Note       string              `json:",omitempty"` // why there is no answer, or what could not be determined
	Warnings   []string            `json:",omitempty"` // warnings about agents that ignore a DNS zone used in the answer

	Domain    string   `json:"-"` // the agent's domain, without the final dot
	KnownZone string   `json:"-"` // the closest DNS zone that this agent knows, as a canonical name
	Targeted  []string `json:"-"` // the canonical names that the answer's CNAME records lead to
}

// ExplainedView is an entry of the agent's view that was used for the answer.
type ExplainedView = authdns.Lookup

// ExplainedInstance describes a service instance and why it was included in or omitted from
// the answer.
type ExplainedInstance struct {
	Node    string
	ID      string
	Address string
	Port    int
	Status  string
	Given   bool   // whether the answer includes the instance
	Reason  string // why the instance was included or omitted

	Maintenance bool `json:"-"` // the instance or its node is in maintenance mode

	// These fields are set only if a traffic policy, a drain or a failover applies to the name.
	Datacenter, Service, Zone, Level string  `json:",omitempty"`
	Share                            float64 `json:",omitempty"` // fraction of the lookups that the instance receives
}

// explainedSize is the EDNS UDP size that Explain assumes. Most resolvers advertise this value.
const explainedSize = 1232

// MaxExplained is the maximum number of instances in an Explanation.
const MaxExplained = 4096

// Addrs returns the addresses that the underlying Server listens on.
func (d Direct) Addrs() []netip.AddrPort { return d.s.Addrs() }

// Explain answers a query as if it had arrived over UDP with EDNS, and describes how the answer
// was built.
func (d Direct) Explain(ctx context.Context, name, qtype string, from netip.Addr) (*Explanation, error) {
	s := d.s
	t, ok := dns.StringToType[strings.ToUpper(qtype)]
	if !ok {
		return nil, fault.Newf(fault.Invalid, "%q is not a DNS record type such as A, AAAA, SRV or TXT", qtype)
	}
	name = dns.Fqdn(name)
	if _, ok := dns.IsDomainName(name); !ok || name == "." {
		return nil, fault.Newf(fault.Invalid, "%q is not a domain name such as web.service.consul", name)
	}
	if !s.begin() {
		return nil, errClosing
	}
	defer s.queries.Done()
	m := new(dns.Msg)
	m.SetQuestion(name, t)
	m.SetEdns0(explainedSize, false)
	live := *s.current()
	live.zone = live.zone.For(cmp.Or(d.assumed.Client, from).Unmap())
	if d.assumed.Home != "" {
		live.zone = live.zone.AtHome(d.assumed.Home)
	}
	seen := &authdns.PinnedSource{Source: s.deps.Source, Datacenter: live.cfg.Datacenter}
	live.zone = live.zone.With(seen, unshuffled).Explaining(d.assumed.Locality, d.assumed.Policy) // keep the explanation deterministic
	d.assumed.addClient(m.IsEdns0())
	asked := new(stepTrace)
	r, stale := s.answer(&request{from: client{addr: from.Unmap(), trace: asked}, live: &live, msg: m, opt: m.IsEdns0()})
	r.Id = 0
	parsed := live.zone.Parse(name)
	out := &Explanation{
		Name: name, Type: dns.TypeToString[t], Kind: parsed.Kind.String(), Label: parsed.Label, Tag: parsed.Tag,
		By: "zone", Status: dns.RcodeToString[r.Rcode], Answer: r.String(), Views: []ExplainedView{}, Instances: []ExplainedInstance{},
		Records: len(r.Answer), Stale: stale, Domain: strings.Trim(live.cfg.Domain, "."),
	}
	if asked.err != nil {
		out.Note = "No answer: " + asked.err.Error()
	}
	known, _, _ := live.zone.ZoneOf(ctx, name)
	out.KnownZone = known.Name
	for _, rr := range r.Answer {
		if cname, ok := rr.(*dns.CNAME); ok {
			out.Targeted = append(out.Targeted, catalog.Fold(cname.Target))
		}
	}
	if parsed.Kind != authdns.Outside {
		out.Datacenter = cmp.Or(parsed.Datacenter, live.zone.Answering(parsed).Home(), live.cfg.Datacenter)
	}
	x := s.resolving(&request{from: client{addr: from.Unmap()}, live: &live, msg: m})
	a := x.local(ctx, parsed, t)
	left := goesUpstream(parsed, t, &a, true) && s.mayAsk(a.Via, x.from)
	_, zoneFailed := errors.AsType[*authdns.ZoneError](a.Err)
	if !left && (a.Own != nil || zoneFailed || len(asked.steps) > 0) {
		asked.steps = slices.Insert(asked.steps, 0, ExplainedStep{Name: name, Type: out.Type})
	}
	out.Steps = x.explainSteps(ctx, seen, asked.steps)
	switch {
	case a.Own != nil:
		if left {
			out.By = "delegation of " + dnszone.Display(a.Via.Zone)
		}
	case left && len(out.Steps) > 0 && out.Steps[0].Source == dnszone.FromSpecialUse:
		out.By = out.Steps[0].Who()
		return out, nil
	case left:
		if out.By = "recursors"; a.Via.Zone != "" {
			out.By = "forwarded zone " + dnszone.Display(a.Via.Zone)
		}
		return out, nil
	case a.Outside && a.Via.Zone != "":
		out.By = "nobody: the name is in the forwarded zone " + dnszone.Display(a.Via.Zone) + ", and this client is not in recursion_allow"
		return out, nil
	case a.Outside && !prefersLocal(parsed, t, &a):
		out.By = "nobody: the name is outside the zone, and this client may not use recursors"
		return out, nil
	}
	trace(ctx, &live, seen, parsed, t, cmp.Or(d.assumed.Client, from).Unmap(), r, out)
	return out, nil
}

// unshuffled is an authdns.Shuffle that keeps the order.
func unshuffled(int, func(i, j int)) {}

// trace repeats the query against a recording source and adds the recorded lookups to out.
func trace(ctx context.Context, live *live, seen *authdns.PinnedSource, name authdns.Name, qtype uint16,
	from netip.Addr, r *dns.Msg, out *Explanation) {
	ctx, cancel := context.WithTimeout(ctx, live.cfg.Limits.RemoteTimeout)
	defer cancel()
	w := &authdns.Tracer{Source: seen, Datacenter: live.cfg.Datacenter}
	z := live.zone.With(w, unshuffled)
	a := z.AnswerTo(ctx, name, qtype, from)
	out.Stale, out.Views = out.Stale || a.Stale, append(out.Views, w.Lookups...)
	if _, missing := errors.AsType[*view.MissingError](a.Err); missing || tokenRefused(a.Err) || errors.Is(a.Err, fault.Invalid) {
		out.Note = "No answer: " + a.Err.Error()
	}
	if len(a.Choice.Targets) > 1 {
		out.Targets = a.Choice.Reasons()
	}
	if a.Own != nil {
		home := cmp.Or(z.Home(), live.cfg.Datacenter)
		out.Kind, out.Record = "record", explainRecord(a.Own)
		if a.Own.Alias == nil {
			// Reset the datacenter: Parse misreads a user-defined name under the agent's domain as a datacenter name.
			out.Datacenter = home
			return
		}
		name = *a.Own.Alias
		out.Kind, out.Label, out.Tag, out.Datacenter = name.Kind.String(), name.Label, name.Tag, cmp.Or(name.Datacenter, home)
	}
	out.PortName = name.PortName
	if name.Kind == authdns.Query {
		traceQuery(ctx, z, seen, name, qtype, from, r, &a, out)
		return
	}
	switch c := &a.Choice; {
	case !c.Steered():
	case c.Targets[0].Service == "": // only drains apply to this name, as with mesh names
		t := &c.Targets[0]
		out.Steering = rulesAccount(catalog.Target{Service: name.Label, Datacenter: out.Datacenter}, nil, t.Drains, t.Drained())
	default:
		traceSteering(ctx, z, seen, name, qtype, r, &a, out)
		return
	}
	if name.Kind != authdns.Service && !name.IsConnect() {
		return
	}
	verdicts := z.Verdicts(qtype, r, &a)
	for _, t := range a.Choice.Used { // the instances of a failover or a redirect
		for _, i := range t.Instances[:min(len(t.Instances), MaxExplained-len(out.Instances))] {
			if w.FirstService != nil && slices.Contains(w.FirstService.Instances, i) {
				break
			}
			there, e := name, explainedFor(name, i)
			there.Datacenter, e.Datacenter, e.Service = catalog.Fold(t.Datacenter), t.Datacenter, i.Service.Name
			e.Given, e.Reason = verdicts.OfCandidate(ctx, there, i)
			e.Reason += " (" + e.Service + " in " + cmp.Or(t.Datacenter, out.Datacenter) + ")"
			out.Instances = append(out.Instances, e)
		}
	}
	if w.FirstService == nil {
		return
	}
	if name.SelectsID(w.FirstService.Instances) {
		out.Tag, out.ID = "", name.ID
	}
	for _, i := range w.FirstService.Instances[:min(len(w.FirstService.Instances), MaxExplained-len(out.Instances))] {
		e := explainedFor(name, i)
		e.Given, e.Reason = verdicts.Of(ctx, name, w.FirstService, i)
		out.Instances = append(out.Instances, e)
	}
}

// traceQuery adds the result of a prepared query to out. The whole argument is the untruncated
// form of the reply r.
func traceQuery(ctx context.Context, z *authdns.Zone, src authdns.Source, name authdns.Name, qtype uint16,
	from netip.Addr, r *dns.Msg, whole *authdns.Reply, out *Explanation) {
	res, err := z.Prepared(ctx, name, from)
	instances, datacenter := res.Instances, catalog.Fold(res.Datacenter)
	out.Targets = res.Reasons
	switch {
	case errors.Is(err, fault.NotFound):
		out.Note = `No answer: no prepared query or template has this name; see "consul query list"`
	case err != nil:
		out.Note = "No answer: " + err.Error()
	}
	if err == nil && res.Service != "" {
		if svc, _, _ := src.Service(ctx, datacenter, res.Service); svc != nil && svc.Rules != nil {
			of := catalog.Target{Service: res.Service, Datacenter: datacenter}
			out.Steering = rulesAccount(of, svc.Rules.Policy, svc.Rules.Drains, svc.Instances)
		}
	}
	name.Datacenter = datacenter
	verdicts := z.Verdicts(qtype, r, whole)
	for _, i := range instances[:min(len(instances), MaxExplained)] {
		e := ExplainedOf(i)
		e.Given, e.Reason = verdicts.OfCandidate(ctx, name, i)
		if !catalog.EqualFold(datacenter, out.Datacenter) {
			e.Reason += " (failover to " + datacenter + ")"
		}
		out.Instances = append(out.Instances, e)
	}
}

// explainedFor is like ExplainedOf, but reports the named port if the query name selects one.
func explainedFor(name authdns.Name, i *catalog.Instance) ExplainedInstance {
	e := ExplainedOf(i)
	e.Port = cmp.Or(i.Service.Ports.Named(name.PortName).Port, e.Port)
	return e
}

// ExplainedOf converts i to an ExplainedInstance, leaving Given and Reason unset.
func ExplainedOf(i *catalog.Instance) ExplainedInstance {
	return ExplainedInstance{
		Node: i.Node.Name, ID: i.Service.ID, Address: cmp.Or(i.Service.Address, i.Node.Address),
		Port: i.Service.Port, Status: string(i.Status()), Maintenance: i.InMaintenance(),
	}
}
