package situation

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"consul.internal/httpapi/steered"
	"consul.internal/model/catalog"
	"consul.internal/model/catalog/summary"
	"consul.internal/model/condition"
	"consul.internal/steer"
)

const (
	maxImpacts = 32 // services whose names one report follows
	// impactTimeout bounds the lookups, which may have to ask other datacenters.
	impactTimeout = time.Second
)

// Impact describes what the clients of a service receive while the service is down.
type Impact struct {
	Service    string
	From       []string `json:",omitempty"` // the datacenters, or the other services, whose instances they get
	LastResort bool     `json:",omitempty"` // those instances fail too, or their datacenter is lost
}

// IsCovered reports whether the clients get healthy instances.
func (i Impact) IsCovered() bool { return len(i.From) > 0 && !i.LastResort }

func (i Impact) String() string {
	switch {
	case i.IsCovered():
		return "down here, answered from " + phrase(i.From)
	case i.LastResort:
		return "clients get only a last resort, which may fail too"
	}
	return "clients get no answer"
}

// Line says in a few words what the clients of one service get.
type Line struct {
	State         State
	Service, Text string
}

// Lines returns a line for each service, the worst first.
func (r *Report) Lines(down, degraded []string) []Line {
	var unanswered, doubtful, working []Line
	for _, name := range down {
		switch i, known := r.impact(name); {
		case !known:
			doubtful = append(doubtful, Line{Down, name, "no healthy instance here"})
		case i.IsCovered():
			working = append(working, Line{Down, name, "answered from " + phrase(i.From)})
		case i.LastResort:
			doubtful = append(doubtful, Line{Down, name, "only a last resort"})
		default:
			unanswered = append(unanswered, Line{Down, name, "no answer"})
		}
	}
	for _, name := range degraded {
		working = append(working, Line{Degraded, name, "some checks fail or warn"})
	}
	return slices.Concat(unanswered, doubtful, working)
}

func (r *Report) impact(service string) (_ Impact, known bool) {
	if at := slices.IndexFunc(r.Impacts, func(i Impact) bool { return i.Service == service }); at >= 0 {
		return r.Impacts[at], true
	}
	return Impact{}, false
}

// besideFailover drops the advice to set LastResort if a failover covers one of the services. A new policy would replace that failover.
func (r *reportBuilder) besideFailover(p condition.Problem, services ...string) condition.Problem {
	plain, advises := map[condition.Code]condition.Problem{
		condition.ManyChecksFail.Code:        condition.CheckFails,
		condition.ManyAgentsUnreachable.Code: condition.AgentsUnreachable,
		condition.ServiceDown.Code:           condition.ServiceDegraded,
	}[p.Code]
	if advises && slices.ContainsFunc(r.report.Impacts, func(i Impact) bool { return i.IsCovered() && slices.Contains(services, i.Service) }) {
		p.Remedy = plain.Remedy
	}
	return p
}

// Impacts returns a report with only the impacts of services that are down. The caller's token must be allowed to read them.
func (rd *Reader) Impacts(ctx context.Context, datacenter string, services []string) *Report {
	r := &reportBuilder{Reader: rd, Question: Question{Datacenter: datacenter}}
	r.readImpacts(ctx, services)
	return &r.report
}

// ImpactOn describes what the clients of the given services receive, worst case first. It returns "" if that is not known.
// covered is true if the clients of each service get healthy instances.
func (r *Report) ImpactOn(services summary.Names) (text string, covered bool) {
	by, n := map[string][]string{}, 0
	for _, i := range r.Impacts {
		if slices.Contains(services.First, i.Service) {
			by[i.String()] = append(by[i.String()], i.Service)
			if i.IsCovered() {
				n++
			}
		}
	}
	parts := slices.Sorted(maps.Keys(by)) // "clients get" sorts before "down here"
	for i, part := range parts {
		if len(by[part]) < services.Count {
			parts[i] += " (" + phrase(by[part]) + ")"
		}
	}
	return strings.Join(parts, "; "), n > 0 && n == services.Count
}

// Failover returns where the clients of the given services fail over to, such as "ams and lon". It returns "" unless every
// service is covered.
func (r *Report) Failover(services summary.Names) string {
	if _, covered := r.ImpactOn(services); !covered {
		return ""
	}
	var from []string
	for _, i := range r.Impacts {
		if slices.Contains(services.First, i.Service) {
			from = append(from, i.From...)
		}
	}
	slices.Sort(from)
	return phrase(slices.Compact(from))
}

// followed returns the first maxImpacts services, without duplicates.
func followed(services []string) []string {
	var unique []string
	for _, name := range services {
		if len(unique) < maxImpacts && !slices.Contains(unique, name) {
			unique = append(unique, name)
		}
	}
	return unique
}

// readImpacts resolves the names of the services that are down, as far as the token can see.
func (r *reportBuilder) readImpacts(ctx context.Context, services []string) {
	unique := followed(services)
	found := make([]*Impact, len(unique))
	var steps []func(context.Context)
	for i, name := range unique {
		steps = append(steps, func(ctx context.Context) { found[i] = r.impactOf(ctx, name) })
	}
	together(ctx, impactTimeout, steps...)
	for _, i := range found {
		if i != nil {
			r.report.Impacts = append(r.report.Impacts, *i)
		}
	}
}

// impactOf returns what a service's clients receive, or nil if the agent does not know. It ignores the token's rights, because
// the token of a machine is not valid in the datacenters that its clients fail over to. The result contains no instance.
func (r *reportBuilder) impactOf(ctx context.Context, service string) *Impact {
	s := r.Survey(ctx, steered.SurveyRequest{Service: service, Datacenter: r.Datacenter, Unfiltered: true})
	if s.Doubt != nil {
		return nil
	}
	impact := &Impact{Service: service, LastResort: len(s.Used) > 0 && s.Resort > steer.ResortDrained}
	for _, t := range s.Used {
		from, here := cmp.Or(t.Datacenter, r.Datacenter), t.Datacenter == "" || catalog.EqualFold(t.Datacenter, r.Datacenter)
		if !catalog.EqualFold(t.Service, service) {
			from = t.Service + " in " + from
		} else if here && !impact.LastResort {
			return nil // the agent's view and the server disagree for a moment
		}
		if !slices.Contains(impact.From, from) {
			impact.From = append(impact.From, from)
		}
	}
	return impact
}

// withImpact prefixes a text with a description of what the services' clients receive.
func (r *reportBuilder) withImpact(services summary.Names, text string) string {
	if impact, _ := r.report.ImpactOn(services); impact != "" {
		return impact + ": " + text
	}
	return text
}
