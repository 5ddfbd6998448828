package doctor

import (
	"context"

	"consul.internal/agent/sources"
	"consul.internal/model/catalog"
	"consul.internal/model/condition"
	"consul.internal/rpc"
	"consul.internal/view/datacenters"
)

// show adds the conditions that a component has declared to the findings.
func (p *checker) show(all condition.List) {
	for _, c := range all {
		level := OK
		if c.Severity.IsFault() {
			level = Fault
		} else if c.Severity == condition.Advice {
			level = Advice
		}
		p.found = append(p.found, Finding{c.Topic, level, c.Text, c.Remedy})
	}
}

// components shows the conditions of the components whose status is one route of the HTTP API.
func (p *checker) components(ctx context.Context) {
	running := p.self != nil
	for _, c := range []struct {
		available bool
		path      string
		status    condition.Reporter
	}{
		{p.hasLeader, "/v1/drains", new(condition.Each[*catalog.Drain])},
		{running, "/v1/agent/full-copies", new(datacenters.FullCopies)},
		{running, "/v1/agent/sources", new(condition.Each[sources.Source])},
		{p.hasLeader, "/v1/operator/disconnected-agents", new(rpc.DisconnectedReply)},
		{p.hasLeader, "/v1/operator/external-checks", new(rpc.ExternalStatusReply)},
	} {
		// An error means that the token lacks a right, or that the agent's release lacks the component.
		if c.available && p.get(ctx, c.path, c.status) == nil {
			p.show(c.status.Conditions())
		}
	}
}
