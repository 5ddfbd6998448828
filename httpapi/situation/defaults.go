package situation

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"consul.internal/acl"
	"consul.internal/model/catalog"
	"consul.internal/model/condition"
	"consul.internal/model/configentry"
	"consul.internal/model/history"
	"consul.internal/rpc"
)

// readDefaults checks the traffic policy "*", which can leave many names without answers while all checks pass. It runs last,
// because the effect of MaxStale depends on the other findings.
func (r *reportBuilder) readDefaults(ctx context.Context) {
	if !r.report.Servers.Reached || r.foreign || !r.reads(acl.Operator, "") {
		return
	}
	in := &rpc.ConfigListRequest{ReadOptions: r.stale(), Kind: configentry.KindTrafficPolicy}
	in.Filter = `Name == "*"`
	out, err := rpc.Call(ctx, r.Caller, rpc.ConfigList, in)
	if err != nil {
		r.unchecked(TopicPolicy, "traffic-policy *", err)
		return
	}
	p := new(configentry.TrafficPolicy)
	for _, e := range out.Entries {
		p = cmp.Or(e.Body.TrafficPolicy, p)
	}
	if p.MaxStale != nil && *p.MaxStale > 0 {
		severity, text := condition.Advice, "so all lookups will return SERVFAIL in a longer outage"
		if r.someStale.Load() || !r.report.Servers.Leader {
			severity, text = condition.Down, "so lookups of names that have been stale for longer return SERVFAIL"
		}
		r.aboutDefaults(severity, fmt.Sprintf("sets MaxStale to %s, %s", time.Duration(*p.MaxStale), text))
	}
	if p.Failover != nil {
		r.checkFailover(ctx, *p.Failover, p.Everywhere)
	}
	r.noteChange(ctx, p)
	r.noteDeletedZones(ctx)
}

func (r *reportBuilder) aboutDefaults(severity condition.Severity, text string) {
	r.add(Finding{problem: condition.DefaultPolicy.As(severity), Title: "The traffic policy * leaves names without answers",
		Text: "traffic-policy * " + text})
}

// checkFailover finds the failover targets that do not exist.
func (r *reportBuilder) checkFailover(ctx context.Context, targets []string, everywhere bool) {
	known, err := rpc.Call(ctx, r.Caller, rpc.CatalogDatacenters, &rpc.DatacentersRequest{ReadOptions: r.stale()})
	if err != nil {
		r.unchecked(TopicPolicy, "the failover of traffic-policy *", err)
		return
	}
	targets = slices.DeleteFunc(slices.Clone(targets), func(dc string) bool { return catalog.EqualFold(dc, r.Datacenter) })
	missing := slices.DeleteFunc(slices.Clone(targets), func(dc string) bool {
		return dc == catalog.Nearest || slices.Contains(known.Datacenters, catalog.Fold(dc))
	})
	text := "fails over to " + phrase(missing) + ", which " + r.Datacenter + " does not know"
	switch {
	case len(missing) == 0:
	case len(missing) < len(targets):
		r.aboutDefaults(condition.Advice, text)
	case everywhere:
		r.aboutDefaults(condition.Down, text+", so the services that run only elsewhere have no answer")
	default:
		r.aboutDefaults(condition.Degraded, text+", so a service that is down here has no answer")
	}
}

// noteChange mentions a change within the last hour. A policy that has lost a field is still valid, so the time of the change is
// the only clue.
func (r *reportBuilder) noteChange(ctx context.Context, p *configentry.TrafficPolicy) {
	changes := r.recentChanges(ctx, history.Config, catalog.AllServices)
	i := slices.IndexFunc(changes, func(c history.Entry) bool {
		return c.Object == configentry.KindTrafficPolicy && c.Name == catalog.AllServices
	})
	if i < 0 {
		return
	}
	what := "was changed"
	if changes[i].Author.Via == history.ViaReplication { // the primary's change may be much older, as in a new datacenter
		what = "was copied from the primary datacenter"
	}
	text := "applies to every service, and " + what + " at " + changes[i].Time.UTC().Format("15:04:05 MST")
	if !p.Everywhere && r.report.Datacenters > 0 {
		text += "; without Everywhere, the services that run only elsewhere have no answer here"
	}
	r.aboutDefaults(condition.Advice, text)
}
