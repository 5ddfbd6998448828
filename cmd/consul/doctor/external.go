package doctor

import (
	"context"

	"consul.internal/model/extcheck"
	"consul.internal/rpc"
)

// externalChecks says whether somebody runs the checks of the services without an agent.
func (p *checker) externalChecks(ctx context.Context) {
	if !p.hasLeader {
		return
	}
	var s rpc.ExternalStatusReply
	if err := p.get(ctx, "/v1/operator/external-checks", &s); err != nil {
		return // the token lacks operator:read, or the release has no checkers
	}
	const topic = "external"
	switch {
	case s.Checks == 0:
	case len(s.Checkers) == 0:
		p.advise(topic, "unless another program runs them, set external_checks.enabled and external_checks.allow on three agents",
			"no agent runs the external checks, so their status stays as it is (checks: %d)", s.Checks)
	case len(s.Checkers) == 1:
		p.advise(topic, "set external_checks.enabled on a second agent",
			"only %s runs the external checks, so a fault of its network would fail them all (checks: %d)", s.Checkers[0].Node, s.Checks)
	default:
		p.ok(topic, "%d checkers share the external checks (checks: %d)", len(s.Checkers), s.Checks)
	}
	for _, c := range s.Checkers {
		if c.Overruled {
			p.advise(topic, "check the network between that agent and the targets",
				"checks fail or hang at %s, and pass at other checkers", c.Node)
		}
	}
	for _, problem := range s.Problems {
		p.advise(topic, "correct the check, or the allowed networks and tokens of the checkers", "%s is not run: %s",
			extcheck.Key{Node: problem.Node, CheckID: problem.CheckID}, problem.Error)
	}
	if more := s.NotRun - len(s.Problems); more > 0 {
		p.advise(topic, "the leader's log has a line for each", "further external checks are not run: %d", more)
	}
}
