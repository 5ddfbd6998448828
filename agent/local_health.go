package agent

import (
	"slices"
	"time"

	"consul.internal/model/catalog"
)

// ReportHealth returns the health of each of the services, for a leader that this agent cannot call. The leader adds a critical check
// to each service that is out. The agent therefore plans a comparison, which replaces those checks by its own results.
func (l *Local) ReportHealth(services []catalog.ServiceHash) []catalog.LocalHealth {
	report := l.state.health(services)
	if slices.ContainsFunc(report, catalog.LocalHealth.IsOut) {
		l.syncer.planResend()
	}
	return report
}

// NoteDeniedHeartbeat records that the agent has denied a heartbeat because no server could check its token. The check then expires
// although its service may be healthy, so ReportHealth does not call it failed while such heartbeats arrive.
func (l *Local) NoteDeniedHeartbeat(checkID string) {
	l.state.mu.Lock()
	defer l.state.mu.Unlock()
	if e := l.state.checks[checkID]; e != nil {
		e.heartbeatDenied = time.Now()
	}
}

func (s *state) health(services []catalog.ServiceHash) []catalog.LocalHealth {
	s.mu.RLock()
	defer s.mu.RUnlock()
	ids := map[catalog.ServiceHash]string{catalog.NodeHash: ""}
	for id, e := range s.services {
		ids[catalog.HashService(e.service)] = id
	}
	report := make([]catalog.LocalHealth, len(services))
	for i, hash := range services {
		report[i] = catalog.LocalGone
		if id, ok := ids[hash]; ok {
			report[i] = s.healthOf(id)
		}
	}
	return report
}

// healthOf judges a service by its own checks, or the node if serviceID is empty. mu must be held.
func (s *state) healthOf(serviceID string) catalog.LocalHealth {
	health := catalog.LocalHealthy
	for _, e := range s.byService[serviceID] {
		switch {
		case e.check.IsMaintenance():
			return catalog.LocalMaintenance
		case e.isUndecided() || s.aliasesUndecided(e):
			if health == catalog.LocalHealthy {
				health = catalog.LocalUnknown
			}
		case e.check.Status == catalog.Critical:
			health = catalog.LocalFailed
		}
	}
	return health
}

// isUndecided reports whether the status of a check says nothing about its service.
func (e *checkEntry) isUndecided() bool {
	denied := e.isTTL() && e.check.Status == catalog.Critical && time.Since(e.heartbeatDenied) < e.def.TTL
	return e.pending || e.unchecked || denied
}

// aliasesUndecided reports whether a check is an alias that is critical only because of undecided checks. mu must be held.
func (s *state) aliasesUndecided(alias *checkEntry) bool {
	return alias.check.Status == catalog.Critical && s.aliasesOnly(alias.check.CheckID, alias, (*checkEntry).isUndecided)
}
