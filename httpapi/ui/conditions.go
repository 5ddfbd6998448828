package ui

import (
	"cmp"
	"slices"
	"time"

	"consul.internal/acl"
	"consul.internal/dnsserver/recurse"
	"consul.internal/model/condition"
	"consul.internal/rpc"
)

// componentFaults returns the faults that components report and that the token may read. "consul doctor" prints the same
// conditions. A component is omitted if its RPC fails.
func componentFaults(c *call) (all []finding) {
	add := func(l condition.List, title, section, action string) {
		faults := l.Faults()
		if len(faults) == 0 {
			return
		}
		worst := slices.MaxFunc(faults, func(a, b condition.Condition) int { return cmp.Compare(a.Severity, b.Severity) })
		all = append(all, finding{classOf(worst.Severity), title, shorten(worst.Text, outputShort), c.link(c.dc, section), action})
	}
	ctx := c.r.Context()
	if out, err := rpc.Call(ctx, c.Caller, rpc.ZoneList, &rpc.ZoneListRequest{ReadOptions: c.options(), KnowsTypes: true}); err == nil {
		var zones condition.List
		for _, z := range out.Zones {
			zones = append(zones, z.Description().Conditions(time.Now())...)
		}
		add(zones, "A secondary zone is not current", "zones", "See the zones")
	}
	if c.dc == c.Settings().Datacenter {
		add(recurse.Statuses(c.upstreams()).Conditions(), "An upstream DNS server is down", "dns", "See the upstreams")
	}
	if c.allowed(acl.Operator, "", acl.Read) && !c.lacksLeader() {
		if out, err := rpc.Call(ctx, c.Caller, rpc.OperatorDisconnected, &rpc.DisconnectedRequest{Target: c.target()}); err == nil {
			add(out.Conditions(), "An agent reaches no server", "nodes", "See the nodes")
		}
	}
	return all
}
