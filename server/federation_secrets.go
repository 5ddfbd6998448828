package server

import (
	"context"
	"fmt"
	"slices"

	"consul.internal/model/condition"
	"consul.internal/server/backend"
)

// secretProblems returns a problem if another secondary datacenter serves no names, because the primary has died before both had the
// same secrets. That is a stated limit of R2 and R3.
func (s *Server) secretProblems(ctx context.Context, dc string) []condition.ReportedProblem {
	primary := s.Primary()
	if s.IsPrimary() || dc == primary || dc == s.Config.Datacenter || !s.deps.Mirror(primary).Stale {
		return nil
	}
	// A call to a datacenter that is down would only delay the overview.
	alive := slices.ContainsFunc(s.RemoteDatacenters()[dc], func(sv backend.RemoteServer) bool { return !sv.Failed })
	if m := s.deps.Mirror(dc); !alive || (!m.Stale && !m.InvalidToken) || !s.Enrolment.HasOtherSecret(ctx, dc) {
		return nil
	}
	p := condition.FederationProblem{Code: condition.SecretsDiffer.Code, Value: primary, Datacenter: dc, Text: fmt.Sprintf(
		"its names are not current, because it has not copied the same DNS tokens as %s, and the primary %s does not answer",
		s.Config.Datacenter, primary)}
	return []condition.ReportedProblem{{FederationProblem: p.Advising(": start the servers of %s", primary)}}
}
