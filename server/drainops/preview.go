package drainops

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/cpu"
	"consul.internal/internal/deadline"
	"consul.internal/internal/fault"
	"consul.internal/internal/warning"
	"consul.internal/model/catalog"
	"consul.internal/model/configentry"
	"consul.internal/model/definition"
	"consul.internal/model/preview"
	"consul.internal/rpc"
	"consul.internal/server/answers"
	"consul.internal/server/authz"
	"consul.internal/steer"
	"consul.internal/store/state"
	"consul.internal/view"
	"consul.internal/view/resolve"
)

const (
	// maxPreviewed limits the services that a preview lists. The preview's totals still count all services.
	maxPreviewed = 500
	// previewTimeout bounds all of a preview's lookups in remote datacenters. It is below rpc.DrainPreview.Takes.
	previewTimeout = 2 * time.Second
	// previewWorkers is the number of services whose targets are looked up at once.
	previewWorkers = 64
)

func (s *Ops) preview(ctx context.Context, in *rpc.DrainRequest) (*rpc.DrainPreviewReply, error) {
	d, err := s.admit(ctx, in)
	if err != nil {
		return nil, err
	}
	v, err := s.Filter(ctx, in.Target)
	if err != nil {
		return nil, err
	}
	var warnings warning.List
	effects, err := cpu.Scan(ctx, cpu.Rows(s.Store.State().Rows().Catalog(), ""), func(t *cpu.Turn) ([]catalog.DrainEffect, error) {
		warnings = s.warnings(d)
		return s.effects(t, d), nil
	})
	if err != nil {
		return nil, err
	}
	p := catalog.DrainPreview{Datacenter: s.Config.Datacenter, Affected: len(effects)}
	services := make([]string, len(effects))
	for i, e := range effects {
		services[i] = e.Service
	}
	var wg sync.WaitGroup
	wg.Go(func() { s.predictAll(ctx, v, d, effects) })
	if len(effects) > maxPreviewed {
		deadline.Extend(ctx) // the remote lookups have their own limit, and the rest grows with the catalog
	}
	p.Stranded, p.StrandedNames, err = answers.New(s.Backend, v, s.Store.State()).Stranded(ctx, d, services)
	if err != nil {
		warnings.Addf("drain: not all tags, records and prepared queries were checked: %s", err)
	}
	wg.Wait()
	if errors.Is(ctx.Err(), context.Canceled) { // some services have no outcome
		return nil, fault.With(fault.Unavailable, context.Cause(ctx))
	}
	order := []catalog.DrainOutcome{
		catalog.DrainNowhere, catalog.DrainUnknown, catalog.DrainMoves, catalog.DrainPartly, catalog.DrainStays,
	}
	slices.SortStableFunc(effects, func(a, b catalog.DrainEffect) int {
		return slices.Index(order, a.Outcome) - slices.Index(order, b.Outcome)
	})
	for _, e := range effects {
		switch e.Outcome {
		case catalog.DrainNowhere:
			p.Nowhere++
		case catalog.DrainUnknown:
			p.Unknown++
		}
		if len(p.Services) < maxPreviewed && v.MayRead(acl.Service, e.Service) {
			p.Services = append(p.Services, e)
		}
	}
	s.warnOfVanishing(&warnings, effects)
	return &rpc.DrainPreviewReply{Preview: p, Warnings: warnings}, nil
}

// warnOfVanishing warns if the name of a fully drained service may stop resolving. That can happen if the service's failover comes
// only from the default traffic policy "*". That policy stops applying once the service has no local instance and the drain has
// ended.
func (s *Ops) warnOfVanishing(to *warning.List, effects []catalog.DrainEffect) {
	entries := s.Store.State().ConfigEntries().Set()
	vanishes := func(e catalog.DrainEffect) bool {
		p, resolver := configentry.PolicyOf(entries.Get, e.Service), entries.Get(configentry.KindServiceResolver, e.Service)
		onlyDefault := p != nil && p.DefaultFailover && !p.Own && !p.Everywhere
		return e.Keeps == 0 && onlyDefault && (resolver == nil || !resolver.AffectsDNS())
	}
	if slices.ContainsFunc(effects, vanishes) {
		to.Addf("drain: the names of services whose agents are stopped will vanish when the drain ends; " +
			`to keep them, set Everywhere = true in the traffic-policy "*"`)
	}
}

// effects lists the services in which d drains a healthy instance. Each entry counts the drained and the remaining healthy
// instances. Services with the fewest remaining instances come first. Sidecars are omitted, because the mesh applies a service's
// drains to its sidecars.
func (s *Ops) effects(t *cpu.Turn, d *catalog.Drain) (list []catalog.DrainEffect) {
	st := s.Store.State()
	_, stored := st.Drains(nil)
	active := catalog.ActiveDrains(stored, time.Now())
	for name := range st.ServicesUnder(d) {
		e := catalog.DrainEffect{Service: name}
		_, instances := st.ServiceInstances(nil, name, false)
		if t.Rows(len(instances)) != nil {
			return nil
		}
		for _, i := range instances {
			switch {
			case steer.HealthOf(i, false) != steer.Healthy, i.Service.Kind == definition.KindProxy && d.Service == "":
			case d.Covers(i):
				e.Loses++
			case !slices.ContainsFunc(active, func(other *catalog.Drain) bool { return other.Affects(name) && other.Covers(i) }):
				e.Keeps++
			}
		}
		if e.Loses > 0 {
			list = append(list, e)
		}
	}
	slices.SortFunc(list, func(a, b catalog.DrainEffect) int { return cmp.Or(a.Keeps-b.Keeps, cmp.Compare(a.Service, b.Service)) })
	return list
}

// predictAll sets the outcome of each effect, unless ctx is canceled.
func (s *Ops) predictAll(ctx context.Context, v *authz.Filter, d *catalog.Drain, effects []catalog.DrainEffect) {
	caller := ctx
	ctx, cancel := context.WithTimeout(ctx, previewTimeout)
	defer cancel()
	var wg sync.WaitGroup
	defer wg.Wait()
	slots := make(chan struct{}, previewWorkers)
	for i := 0; i < len(effects) && !errors.Is(caller.Err(), context.Canceled); i++ {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			cpu.Pace(ctx) // the workers are there for remote lookups, but most services only compute
			if s.predict(ctx, v, d, &effects[i]); s.strandsMesh(ctx, d, effects[i].Service) {
				effects[i].Outcome, effects[i].MovesTo = catalog.DrainNowhere, nil
			}
		})
	}
}

// predict sets the outcome of e: it compares how DNS resolves the service's name before and during the drain.
func (s *Ops) predict(ctx context.Context, v *authz.Filter, d *catalog.Drain, e *catalog.DrainEffect) {
	var before steer.Choice
	var wg sync.WaitGroup
	// Run both lookups concurrently, so that a slow target in one does not use up the other's time.
	wg.Go(func() { before = s.choose(ctx, e.Service, nil, d.Since, false) })
	c := s.choose(ctx, e.Service, d, d.Since, false)
	wg.Wait()
	own := func(t steer.Target) bool {
		return catalog.EqualFold(t.Service, e.Service) && catalog.EqualFold(t.Datacenter, s.Config.Datacenter)
	}
	healthy := c.HasHealthy()
	switch {
	case healthy && slices.ContainsFunc(c.Used, own):
		const rounding = 1e-9
		was, is := answers.TargetShares(&before), answers.TargetShares(&c)
		gains := func(t steer.Target) bool { return is[answers.TargetName(t)] > was[answers.TargetName(t)]+rounding }
		keeps := func(t steer.Target) bool { return !gains(t) || (own(t) && t.Subset == "") }
		e.MovesTo = answers.TargetNames(v, slices.DeleteFunc(slices.Clone(c.Used), keeps))
		switch {
		case len(e.MovesTo) == 0:
			e.Outcome = catalog.DrainStays
		case slices.ContainsFunc(c.Used, func(t steer.Target) bool { return own(t) && keeps(t) }):
			e.Outcome = catalog.DrainPartly
		default:
			e.Outcome = catalog.DrainMoves
		}
	case healthy:
		e.Outcome, e.MovesTo = catalog.DrainMoves, answers.TargetNames(v, c.Used)
	case slices.ContainsFunc(c.Targets, func(t steer.Target) bool { return t.State == steer.Unknown && !t.Lost }):
		e.Outcome = catalog.DrainUnknown
	default:
		e.Outcome = catalog.DrainNowhere
	}
}

// strandsMesh reports whether a service's splitter would still send mesh connections to instances that d drains. DNS ignores
// splitters, so predict cannot detect this.
func (s *Ops) strandsMesh(ctx context.Context, d *catalog.Drain, service string) bool {
	if r := s.Store.State().Mesh(service).Routing; r == nil || len(r.Split) == 0 {
		return false
	}
	c := s.choose(ctx, service, d, d.Since, true)
	return slices.ContainsFunc(c.Shares(true), func(share steer.Share) bool {
		return catalog.EqualFold(share.Target.Datacenter, s.Config.Datacenter) && d.Affects(share.Target.Service) && d.Covers(share.Instance)
	})
}

// choose resolves a service as DNS or the mesh would with drain d in effect. A nil d adds no drain.
func (s *Ops) choose(ctx context.Context, service string, d *catalog.Drain, now time.Time, mesh bool) steer.Choice {
	name := resolve.Name{
		Service: service, Client: steer.Client{Datacenter: s.Config.Datacenter}, Now: now,
		Datacenters: s.Roster,
		Source: func(ctx context.Context, dc, service string) (*view.Service, view.State, error) {
			if dc == "" || catalog.EqualFold(dc, s.Config.Datacenter) {
				return s.drained(d, service, mesh), view.State{}, nil
			}
			return answers.Remote(ctx, s.Backend, dc, service, mesh)
		},
	}
	return name.Route(ctx, ctx).Choose(ctx)
}

// drained returns a local service as agents would see it with drain d in effect. A nil d adds no drain.
func (s *Ops) drained(d *catalog.Drain, service string, mesh bool) *view.Service {
	st := s.Store.State()
	withDrain := func(rules *catalog.Resolver) *catalog.Resolver {
		if rules = cmp.Or(rules, &catalog.Resolver{Service: service}); d != nil && d.Affects(service) {
			rules.Drains = append(rules.Drains, d)
		}
		return rules
	}
	_, instances := st.ServiceInstances(nil, service, mesh)
	if mesh {
		m := st.Mesh(service)
		m.Resolver = withDrain(m.Resolver)
		return view.NewEndpoints(service, instances, m)
	}
	return &view.Service{Name: service, Instances: instances, Rules: view.NewRules(withDrain(st.Rules(service)))}
}

// PreviewEnd returns the effect of cancelling a drain.
func (s *Ops) PreviewEnd(ctx context.Context, by rpc.Target, now *answers.Resolver, id string) (*preview.Effect, error) {
	if err := s.authorize(ctx, by); err != nil {
		return nil, err
	}
	st := s.Store.State()
	scope := answers.Scope{Services: st.KeptNames()}
	_, all := st.Drains(nil)
	if at := slices.IndexFunc(all, func(d *catalog.Drain) bool { return d.ID == id }); at >= 0 {
		scope.Services = slices.AppendSeq(scope.Services, st.ServicesUnder(all[at]))
	}
	return now.Compare(ctx, scope, func(tx *state.Txn) error {
		if tx.EndDrain(id) == nil {
			return fault.Newf(fault.Invalid, `the datacenter has no drain %.80q: "consul drain list" shows the active ones`, id)
		}
		return nil
	})
}
