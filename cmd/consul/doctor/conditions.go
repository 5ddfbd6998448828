package doctor

import (
	"context"

	"consul.internal/agent/sources"
	"consul.internal/model/catalog"
	"consul.internal/model/condition"
	"consul.internal/rpc"
	"consul.internal/view/datacenters"
)

// show converts a component's conditions to findings.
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

// components fetches the status of several components, each from its HTTP endpoint, and reports their conditions.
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
