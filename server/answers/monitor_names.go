package answers

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"consul.internal/dnsserver/authdns"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/history"
	"consul.internal/model/roster"
	"consul.internal/server/backend"
	"consul.internal/steer"
	"consul.internal/view"
)

const (
	// maxTags is how many tags of a service the Monitor follows.
	maxTags = 32
	// unknownAfter is how long a name must be unknown to get a row. A full copy reloads briefly whenever its server changes.
	unknownAfter = 4 * time.Second
)

// nameResolver resolves the names of services as this server's DNS does, but reads other datacenters only from their full copies.
type nameResolver struct {
	b       *backend.Backend
	local   *view.Directory
	domain  string
	roster  roster.List
	chooser authdns.Chooser
}

func newNameResolver(b *backend.Backend, deps MonitorDeps) *nameResolver {
	r := &nameResolver{b: b, local: deps.Directory, domain: domainOf(b)}
	opt := authdns.Options{Datacenters: func(context.Context) roster.List { return r.roster }}
	opt.Domain, opt.Datacenter, opt.OnlyPassing = r.domain, b.Config.Datacenter, deps.OnlyPassing
	r.chooser = authdns.NewChooser(opt, r.service)
	return r
}

func (r *nameResolver) service(_ context.Context, dc, name string) (*view.Service, view.State, error) {
	switch {
	case dc == "" || catalog.EqualFold(dc, r.b.Config.Datacenter):
		return r.local.Service(name), view.State{}, nil
	case slices.Contains(r.roster.Missing, dc):
		return nil, view.State{Stale: true, Lost: true}, fault.Unavailable
	case !slices.Contains(r.roster.Known, dc) && !r.roster.Partial:
		return nil, view.State{}, fault.NotFound
	}
	return r.b.Names.Copied(dc, name)
}

// resolve returns the row for the present state of a name, and the targets that decide it. tag may be "".
func (r *nameResolver) resolve(ctx context.Context, service, tag string) (history.Change, []steer.Target) {
	name := authdns.Name{Kind: authdns.Service, Label: service, Tag: tag}
	name.Owner = strings.TrimPrefix(tag+".", ".") + service + ".service." + r.domain
	choice := r.chooser.Choose(ctx, name)
	c := history.Change{Kind: history.Name, Name: strings.TrimSuffix(name.Owner, "."), Service: service, ID: tag}
	c.Detail = datacentersOf(choice.Used, func(steer.Target) bool { return true })
	switch {
	case len(choice.Used) > 0 && choice.Resort != steer.ResortNone && choice.Resort != steer.ResortDrained:
		c.Verb, c.To = history.LastResort, catalog.Warning
	case len(choice.Used) > 0 && c.Detail == r.b.Config.Datacenter:
		c.Verb, c.To = history.Answered, catalog.Passing
	case len(choice.Used) > 0:
		c.Verb, c.To = history.Diverted, catalog.Passing
	case slices.ContainsFunc(choice.Targets, func(t steer.Target) bool { return errors.Is(t.Err, view.ErrNoCopy) }):
		c.Verb, c.To = history.Changed, history.Unknown
	default:
		c.Verb, c.To = history.Unanswered, catalog.Critical
		c.Detail = datacentersOf(choice.Targets, func(t steer.Target) bool { return t.State != steer.Current })
		if c.Detail == "" && !choice.HasRegistered() {
			c.Verb = history.Gone
		}
	}
	return c, choice.Targets
}

// datacentersOf lists the datacenters of some targets.
func datacentersOf(targets []steer.Target, counts func(steer.Target) bool) string {
	var names []string
	for _, t := range targets {
		if counts(t) {
			names = append(names, t.Datacenter)
		}
	}
	slices.Sort(names)
	return strings.Join(slices.Compact(names), ", ")
}

// tags adds the tags that the clients of a service may ask for to known. svc may be nil, and targets are those of its plain name.
func (r *nameResolver) tags(known []string, svc *view.Service, targets []steer.Target) []string {
	add := func(instances []*catalog.Instance) {
		var last []string // most instances have the same tags
		for _, i := range instances {
			if slices.Equal(i.Service.Tags, last) {
				continue
			}
			last = i.Service.Tags
			for _, tag := range last {
				if catalog.Resolvable(tag) {
					known = withTag(known, catalog.Fold(tag))
				}
			}
		}
	}
	if svc == nil {
		return known
	}
	add(svc.Instances)
	for _, t := range targets {
		add(t.Instances)
	}
	if failsOver(svc.Rules) { // a tag may exist only where the plain name does not lead now
		for _, dc := range r.roster.Known {
			if there, _, _ := r.service(context.Background(), dc, svc.Name); there != nil {
				add(there.Instances)
			}
		}
	}
	return known
}

// withTag adds a tag to a list, unless it is empty or there is no room.
func withTag(tags []string, tag string) []string {
	if tag == "" || len(tags) >= maxTags || slices.Contains(tags, tag) {
		return tags
	}
	return append(tags, tag)
}

// failsOver reports whether the rules can send a name with a tag elsewhere. rules may be nil.
func failsOver(rules *view.Rules) bool {
	if rules == nil {
		return false
	}
	p := rules.Policy
	return len(rules.Targets()) > 0 || (p != nil && len(p.Failover) > 0 && !p.DefaultFailover)
}

// observeService records the state of each name of a service. A name that leads to no instance counts only if it has done so before.
func (m *Monitor) observeService(ctx context.Context, service string, now time.Time) {
	svc := m.deps.Directory.Service(service)
	former, existed := m.services[service]
	plain, targets := m.names.resolve(ctx, service, "")
	rows := []history.Change{plain}
	for _, tag := range m.names.tags(slices.Clip(former), svc, targets) {
		row, _ := m.names.resolve(ctx, service, tag)
		rows = append(rows, row)
	}
	var tags []string
	exists, isLocal, served, hasUnknown := false, true, true, false
	for _, c := range rows {
		c.At = now
		isNew := !existed || (c.ID != "" && !slices.Contains(former, c.ID))
		switch {
		case isNew && (c.Verb == history.Gone || (c.To == catalog.Critical && c.Detail != "")):
			continue
		case c.To == history.Unknown:
			hasUnknown, c.At = true, cmp.Or(m.unknown[service], now)
			if !isNew && now.Sub(c.At) >= unknownAfter {
				m.log.Observe(c)
			}
			served, isLocal = false, false
			if isNew {
				continue
			}
		default:
			m.log.Observe(c)
		}
		if c.Verb != history.Gone {
			exists, isLocal, served = true, isLocal && c.Verb == history.Answered, served && c.To == catalog.Passing
			tags = withTag(tags, c.ID)
		}
	}
	put(m.services, service, tags, exists)
	put(m.unknown, service, cmp.Or(m.unknown[service], now), hasUnknown)
	isRemote := func(t steer.Target) bool { return t.Datacenter != m.b.Config.Datacenter }
	put(m.polled, service, now, (svc != nil && failsOver(svc.Rules)) || ((exists || svc != nil) && !isLocal && slices.ContainsFunc(targets, isRemote)))
	m.noteTargets(service, svc)
	isHealthy := func(i *catalog.Instance) bool { return steer.HealthOf(i, false) == steer.Healthy }
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.covered, service)
	if exists && served && svc != nil && len(svc.Instances) > 0 && !slices.ContainsFunc(svc.Instances, isHealthy) {
		m.covered[service] = svc.Name
	}
}

// noteTargets records the services to which a service's rules lead. svc may be nil.
func (m *Monitor) noteTargets(service string, svc *view.Service) {
	var targets []string
	if svc != nil && svc.Rules != nil {
		for _, t := range svc.Rules.Targets() {
			targets = append(targets, catalog.Fold(t.Service))
		}
		slices.Sort(targets)
	}
	if !slices.Equal(targets, m.leads[service]) {
		put(m.leads, service, targets, len(targets) > 0)
		m.sources = nil
	}
}

// put sets a key if keeps is set, and otherwise deletes it.
func put[V any](m map[string]V, key string, value V, keeps bool) {
	if keeps {
		m[key] = value
	} else {
		delete(m, key)
	}
}
