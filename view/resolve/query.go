package resolve

import (
	"context"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/model/query"
	"consul.internal/model/roster"
	"consul.internal/steer"
	"consul.internal/view"
)

// Query executes a prepared query on the views. It keeps nothing, so its result is as current as its service.
type Query struct {
	*query.Service        // of a template, the rendered one
	Datacenter     string // the query is stored there
	Spelled        bool   // the request names that datacenter

	// Source looks up services or, for Service.Connect, their endpoints.
	Source      func(ctx context.Context, datacenter, service string) (*view.Service, view.State, error)
	Datacenters roster.Source
	Lost        func(datacenter string) bool
}

// Execution is the outcome of a Query.
type Execution struct {
	steer.Choice // of the datacenter; it obeys the drains, but no policy
	Candidates   steer.Candidates
	Registered   bool // the query's own datacenter has instances of the service, whatever their health
	FailedOver   bool
}

// Execute selects the instances of the query's own datacenter or, if it has only drained ones or none, of its failover targets.
func (q *Query) Execute(ctx context.Context) (e Execution) {
	svc, st, err := q.Source(ctx, q.Datacenter, catalog.Fold(q.Service.Service))
	st.Lost = false // a name keeps the last known answer of the datacenter that it spells out
	e.Candidates = svc.Registered(q.Datacenter).Select(q.Service, time.Now(), q.Spelled)
	e.Registered = svc != nil && len(svc.Instances) > 0
	home := q.target(&e.Candidates.Sites[0], st, err)
	var further []steer.Lookup
	if e.FailedOver = len(home.Instances) == 0 && q.Failover.Enabled(); e.FailedOver {
		further = Failover(ctx, &q.Failover, q.Datacenter, q.Datacenters, q.Lost, func(ctx context.Context, dc string) steer.Target {
			svc, st, err := q.Source(ctx, dc, catalog.Fold(q.Service.Service))
			there := svc.Registered(dc)
			there.Policy = nil // that of the query's own datacenter applies
			return q.target(&there.Select(q.Service, time.Now(), false).Sites[0], st, err)
		})
	}
	e.Choice = steer.Collect(ctx, steer.Policy{}, home, further)
	e.Candidates.AddFailover(&e.Choice)
	return e
}

func (q *Query) target(site *steer.Site, st view.State, err error) steer.Target {
	t := st.Target(err)
	t.Datacenter, t.Service = site.Datacenter, q.Service.Service
	site.Fill(&t, time.Now())
	return t
}

// Failover returns the lookups of the targets of a prepared query that is stored in the datacenter home.
func Failover(ctx context.Context, f *query.Failover, home string, datacenters roster.Source, lost func(datacenter string) bool,
	lookUp func(ctx context.Context, datacenter string) steer.Target) (lookups []steer.Lookup) {
	known := datacenters(ctx)
	for _, dc := range f.Plan(home, known.All(), lost) {
		lookups = append(lookups, func(ctx context.Context) steer.Target { return lookUp(ctx, dc) })
	}
	if known.Partial {
		lookups = append(lookups, view.Unlisted)
	}
	return lookups
}
