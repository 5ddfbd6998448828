package judge

import (
	"context"
	"fmt"
	"slices"
	"time"

	"consul.internal/httpapi/situation"
	"consul.internal/model/condition"
	"consul.internal/model/trust"
	"consul.internal/test/judge/model"
)

// This file checks a stated limit of R2 and R3. If the primary dies while a new root's secrets replicate, secondaries that have them can
// lose those that do not, and the status says so. The model demands current names again when the primary has a leader.

// secretsShown is how long the limit must have applied before the status must show it: the names first get stale, and then lost.
const secretsShown = 8 * time.Second

// lacksNewSecret reports whether a server uses a new secret that another secondary has not copied, and cannot ask the primary for.
// The caller holds w.mu.
func (w *world) lacksNewSecret(dc model.Datacenter, m *machine) bool {
	if !w.layout.Enrolled || !m.Server || m.agent == nil || w.layout.isBranch(m.DC) || w.layout.isBranch(dc) || w.truth[dc].state == nil {
		return false
	}
	primary, secret := w.truth[dc].primary, m.agent.Tokens.DNS()
	leads := func(p *machine) bool { return p.agent != nil && !p.frozen && p.agent.Store.IsLeader() }
	if dc == primary || m.DC == primary || !w.truth[m.DC].tokens[secret] || slices.ContainsFunc(w.servers(primary), leads) {
		return false
	}
	accessor := m.agent.Identity().Self.Accessors.DNS
	theirs := w.truth[dc].state.ACLs(nil).Token(accessor)
	if theirs == nil {
		return false
	}
	used, _ := trust.GenerationOf(accessor, secret)
	copied, _ := trust.GenerationOf(accessor, theirs.SecretID)
	return used > copied
}

// onlyLacksNewSecret reports whether the last scene has that limit, and no other fault between the servers of the two datacenters.
func (w *world) onlyLacksNewSecret(dc model.Datacenter, m *machine) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	seen := w.record.Scenes[len(w.record.Scenes)-1].Machines
	if !seen[m.index].Unreplicated[dc] {
		return false
	}
	servers := slices.Concat(w.servers(m.DC), w.servers(dc))
	for _, a := range servers {
		for _, b := range servers {
			if s := seen[a.index]; !s.InContact || s.Departing || !s.Calls.Has(b.index) || s.Holds.Has(b.index) {
				return false
			}
		}
	}
	return true
}

// watchSecrets checks, until ctx is done, that the status of a server gives the cause while that limit takes a datacenter from it.
func (w *world) watchSecrets(ctx context.Context, m *machine, dc model.Datacenter) {
	explains := func(f situation.Finding) bool { return f.Code == condition.SecretsDiffer.Code }
	for since := w.now(); w.rest(ctx, time.Second); {
		agent := w.running(m)
		applies := func() bool {
			return agent != nil && w.onlyLacksNewSecret(dc, m) && len(w.notAlive(agent, w.servers(dc))) == 0
		}
		if !applies() {
			since = w.now()
		}
		if w.now()-since < secretsShown {
			continue
		}
		since = w.now()
		switch found := faults(ctx, agent); {
		case slices.ContainsFunc(found, explains):
			w.note("        the status of %s says that %s has other secrets", m.Name, dc)
		case ctx.Err() == nil && applies() && w.lacksNames(m, agent, dc):
			w.fail(Failure{Status, fmt.Sprintf("at %s %s lacks the new secret of %s, whose status does not say so: %v\n%s",
				model.Clock(w.now()), dc, m.Name, found, w.timeline(nil, w.now()-2*timelineLength, w.now()))})
		}
	}
}

// missedTokens returns the client agents of an enrolled server whose DNS tokens were created while it had no leader, or just before.
// The caller holds w.mu.
func (w *world) missedTokens(server *machine) (missed model.Set) {
	if !w.layout.Enrolled || server.agent.Store.LeaderID() != "" {
		return 0
	}
	tokens := server.agent.Store.State().ACLs(nil)
	for _, m := range w.machines {
		if !m.Server && m.DC == server.DC && m.dnsSecret != "" && tokens.TokenBySecret(m.dnsSecret) == nil {
			missed.Add(m.index)
		}
	}
	return missed
}
