// Package answers compares DNS answers before and after a change, and records how they change over time.
//
// It assumes a client of the server's datacenter without a locality, whose agent may read all names.
package answers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"consul.internal/dnsserver/authdns"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/dnszone"
	"consul.internal/model/query"
	"consul.internal/server/authz"
	"consul.internal/server/backend"
	"consul.internal/steer"
	"consul.internal/store/state"
	"consul.internal/view"
)

// maxChain limits how many CNAME and ALIAS records a lookup follows.
const maxChain = 8

// Resolver answers names from one version of the state.
type Resolver struct {
	b          *backend.Backend
	v          *authz.Filter
	state      *state.State
	zones      map[string]*dnszone.Zone
	datacenter string // selects among the records that only one datacenter has
	domain     string // fully qualified
	now        time.Time
	chooser    authdns.Chooser

	onlyPassing bool // the client's agent has only_passing
}

// New returns a Resolver for st. Its descriptions include only data that v may read.
func New(b *backend.Backend, v *authz.Filter, st *state.State) *Resolver {
	r := &Resolver{b: b, v: v, state: st, zones: map[string]*dnszone.Zone{}, datacenter: b.Config.Datacenter, now: time.Now()}
	r.domain = domainOf(b)
	_, zones := st.Zones(nil)
	for _, z := range zones {
		r.zones[z.Name] = z
	}
	r.chooser = r.newChooser()
	return r
}

func domainOf(b *backend.Backend) string {
	return catalog.Fold(strings.Trim(cmp.Or(b.Config.Domain, "consul"), ".")) + "."
}

func (r *Resolver) newChooser() authdns.Chooser {
	opt := authdns.Options{Datacenters: r.b.Roster}
	opt.Domain, opt.AltDomain, opt.Datacenter, opt.OnlyPassing = r.domain, r.b.Config.AltDomain, r.b.Config.Datacenter, r.onlyPassing
	return authdns.NewChooser(opt, func(ctx context.Context, dc, service string) (*view.Service, view.State, error) {
		return r.service(ctx, dc, service, false)
	})
}

// grade ranks answers by how useful they are to a client.
type grade uint8

const (
	nothing grade = iota
	otherRecords
	addresses
)

type answer struct {
	text   string
	grade  grade
	choice steer.Choice // set if the name leads to a service or a prepared query
}

func (r *Resolver) local(dc string) bool {
	return dc == "" || catalog.EqualFold(dc, r.b.Config.Datacenter)
}

func (r *Resolver) service(ctx context.Context, dc, service string, mesh bool) (*view.Service, view.State, error) {
	if !r.local(dc) {
		return Remote(ctx, r.b, dc, service, mesh)
	}
	svc := &view.Service{Name: service}
	_, svc.Instances = r.state.ServiceInstances(nil, service, mesh)
	if rules := r.state.Rules(service); rules != nil {
		svc.Rules = view.NewRules(rules)
	} else if len(svc.Instances) == 0 {
		svc = nil
	}
	return svc, view.State{}, nil
}

// resolve resolves a name. The chain argument limits how many records it follows.
func (r *Resolver) resolve(ctx context.Context, n authdns.Name, chain int) answer {
	switch {
	case n.Kind == authdns.Service:
		return r.describe(r.chooser.Choose(ctx, n))
	case n.Kind == authdns.Query:
		return r.execute(ctx, n)
	case n.IsConnect():
		return r.describe(r.chooseEndpoints(n.Label))
	}
	return r.records(ctx, n.Owner, chain)
}

// chooseEndpoints resolves the .connect name of a local service. Such a name has no redirect and no failover.
func (r *Resolver) chooseEndpoints(service string) steer.Choice {
	t := steer.Target{Datacenter: r.b.Config.Datacenter, Service: service}
	if rules := r.state.Mesh(service).Resolver; rules != nil {
		t.Drains = steer.InEffect(rules.Drains, r.now, true)
	}
	_, endpoints := r.state.ServiceInstances(nil, service, true)
	for _, i := range endpoints {
		t.Add(i, steer.HealthOf(i, r.onlyPassing))
	}
	return steer.Choose(steer.Policy{Now: r.now}, []steer.Target{t})
}

// query returns the prepared query that answers a name, or nil.
func (r *Resolver) query(n authdns.Name) *query.Query {
	_, q, _ := r.state.Queries().Find(nil, n.Label)
	if q != nil && q.IsTemplate() {
		q, _ = q.Render(query.TemplateInput{Name: n.Label}) // a template that fails answers nothing
	}
	return q
}

func (r *Resolver) execute(ctx context.Context, n authdns.Name) answer {
	q := r.query(n)
	if q == nil {
		return r.describe(steer.Choice{})
	}
	own := r.b.Config.Datacenter
	in := func(ctx context.Context, dc string) steer.Target {
		svc, st, err := r.service(ctx, dc, catalog.Fold(q.Service.Service), q.Service.Connect)
		var site steer.Site
		if svc != nil {
			site.Instances = backend.Keep(svc.Instances, q.Service.Matches)
		}
		if svc != nil && svc.Rules != nil {
			site.Drains = steer.InEffect(svc.Rules.Drains, r.now, dc == own && n.Datacenter != "")
		}
		t := st.Target(err)
		t.Datacenter, t.Service = dc, q.Service.Service
		site.Fill(&t, r.now)
		return t
	}
	lost := func(dc string) bool {
		st, _ := r.b.Names.State(ctx, dc) // st.Lost is valid even after an error
		return st.Lost
	}
	home := in(ctx, own)
	var further []steer.Lookup
	if len(home.Instances) == 0 {
		for _, dc := range q.Service.Failover.Plan(own, r.b.Roster(ctx).All(), lost) {
			further = append(further, func(ctx context.Context) steer.Target { return in(ctx, dc) })
		}
	}
	c := steer.Collect(ctx, steer.Policy{Now: r.now}, home, further)
	_, policy, _ := r.state.Steering(nil, q.Service.Service)
	c.Policy.Traffic = steer.QueryPolicy(policy)
	return r.describe(c)
}

// zoneOf returns the closest zone above a name, or nil.
func (r *Resolver) zoneOf(name string) *dnszone.Zone {
	for above := range dnszone.Upwards(name) {
		if z := r.zones[above]; z != nil {
			return z
		}
	}
	return nil
}

func (r *Resolver) records(ctx context.Context, name string, chain int) (a answer) {
	const outside = "left to the recursors"
	z := r.zoneOf(name)
	switch {
	case z == nil && dnszone.Within(name, r.domain):
		return answer{text: noAnswer}
	case z == nil:
		return answer{text: outside}
	case z.Settings.Type() == dnszone.Forwarded:
		return answer{text: "forwarded to " + z.Settings.Forward.String(), grade: addresses}
	}
	m := z.Find(name, catalog.Fold(r.datacenter))
	switch {
	case m.Outcome == dnszone.Missing && z.Settings.FallThrough:
		return answer{text: outside}
	case len(m.Sets) == 0:
		return answer{text: noAnswer}
	case m.Outcome == dnszone.Delegated, m.Outcome == dnszone.Renamed:
		a.grade = addresses
	}
	var texts []string
	for _, s := range m.Sets {
		text, g := s.Type.String()+" "+strings.Join(s.Texts(), ", "), otherRecords
		if s.Type != dnszone.ALIAS {
			text += fmt.Sprintf(" (TTL %d)", s.TTL)
		}
		switch {
		case s.Generated:
			text, g = s.Type.String(), nothing
		case s.Type.IsAddress():
			g = addresses
		case leads(s):
			to := r.follow(ctx, s.Target(), chain)
			text, g, a.choice = strings.TrimSuffix(text+": "+to.text, ": "), to.grade, to.choice
		}
		texts, a.grade = append(texts, text), max(a.grade, g)
	}
	a.text = strings.Join(texts, "; ")
	return a
}

// leads reports whether a record set takes its addresses from another name.
func leads(s *dnszone.Set) bool { return s.Type == dnszone.ALIAS || s.Type == dnszone.CNAME }

// follow resolves the target of a record. A target that other DNS servers answer for, or that the token may not read, counts as answered.
func (r *Resolver) follow(ctx context.Context, target string, chain int) answer {
	n := r.chooser.Parse(target)
	known := false
	switch n.Kind {
	case authdns.Service:
		known = r.local(r.datacenter)
	case authdns.Query:
		known = r.local(r.datacenter) && r.local(n.Datacenter)
	case authdns.Outside, authdns.Nothing, authdns.Empty:
		z := r.zoneOf(target)
		known = z != nil && !(z.Settings.FallThrough && z.Find(target, catalog.Fold(r.datacenter)).Outcome == dnszone.Missing)
	}
	switch {
	case !known || !r.quotes(n):
		return answer{grade: addresses}
	case chain == 0:
		return answer{text: noAnswer}
	}
	return r.resolve(ctx, n, chain-1)
}

// quotes reports whether the token may read a name and its answer.
func (r *Resolver) quotes(n authdns.Name) bool {
	switch n.Kind {
	case authdns.Service, authdns.Mesh:
		return r.v.QuotesService(n.Label)
	case authdns.Query:
		q := r.query(n)
		return q == nil || (r.v.Listed(q) && r.v.QuotesService(q.Service.Service))
	}
	z := r.zoneOf(n.Owner)
	return z == nil || r.v.QuotesZone(z.Name)
}

// Remote looks up a remote datacenter's service in this server's views. An ACL denial is reported as fault.Unavailable,
// because other agents may have a DNS token that can read the service.
func Remote(ctx context.Context, s *backend.Backend, dc, service string, mesh bool) (*view.Service, view.State, error) {
	if ctx.Err() != nil {
		return nil, view.State{}, fault.Unavailable
	}
	lookUp := s.Names.Service
	if mesh {
		lookUp = s.Names.Endpoints
	}
	svc, st, err := lookUp(ctx, dc, service)
	if errors.Is(err, fault.Denied) {
		err = fault.Unavailable
	}
	return svc, st, err
}
