package server

import (
	"context"
	"fmt"
	"slices"

	"consul.internal/model/condition"
	"consul.internal/server/backend"
)

// secretProblems returns a problem if the primary has died before this and another secondary datacenter had the same secrets. That is a
// stated limit of R2 and R3. Direct sessions outlast it, but calls and forwarded sessions do not.
func (s *Server) secretProblems(ctx context.Context, dc string) []condition.ReportedProblem {
	primary := s.Primary()
	if s.IsPrimary() || dc == primary || dc == s.Config.Datacenter || !s.deps.Mirror(primary).Stale {
		return nil
	}
	// A call to a datacenter that is down would only delay the overview.
	alive := slices.ContainsFunc(s.RemoteDatacenters()[dc], func(sv backend.RemoteServer) bool { return !sv.Failed })
	if !alive || !s.Enrolment.HasOtherSecret(ctx, dc) {
		return nil
	}
	p := condition.FederationProblem{Code: condition.SecretsDiffer.Code, Value: primary, Datacenter: dc, Text: fmt.Sprintf(
		"some of its names may fail, because it has not copied the same DNS tokens as %s, and the primary %s does not answer",
		s.Config.Datacenter, primary)}
	return []condition.ReportedProblem{{FederationProblem: p.Advising(": start the servers of %s", primary)}}
}
