package wan

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"go.uber.org/zap"

	"consul.internal/gossip"
	"consul.internal/internal/shell"
	"consul.internal/model/condition"
)

// This file decides when a failed server of another datacenter is dropped.
//
// A datacenter that is cut off must stay known however long the outage lasts (G3), but a dead machine must not be listed for ever.
// Silence alone therefore ends nothing. A server that has not been seen for the reconnect timeout expires only in these cases:
//
//   - Another server of its datacenter is alive.
//   - Another server of its datacenter has left by itself after the failure, so the datacenter was running without the failed server.
//     Only a server that has witnessed both knows their order. It tells the others when the record expires.
//   - The operator has set reconnect_timeout_wan. That limit is local, so the record is deleted instead of being marked as left.
//
// A server of a duplicate cluster counts for neither of the first two cases.
//
// For example, dc2 has the servers a and b, and a dies on Monday. If b runs "consul leave" on Tuesday, dc2 is gone on Thursday. If b
// is cut off on Tuesday, both stay. If an operator then runs force-leave for b, a still stays.

const (
	// forcedNotice is the name of the gossip event that carries the name of a server for which an operator runs force-leave.
	forcedNotice = "consul:force-leave"
	// forcedLife exceeds the time in which gossip notices that a server has stopped.
	forcedLife = 10 * time.Minute
)

// noteForced records a force-leave. If the server's failure has not been noticed yet, gossip reports it like a leave by the server.
func (k *knownServers) noteForced(name string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if _, ok := k.servers[name]; ok {
		k.forced[name] = time.Now()
	}
}

// leftByItself reports whether m has just left without an operator's force-leave. The caller holds k.mu.
func (k *knownServers) leftByItself(old remoteServer, m gossip.AgentMember) bool {
	ran := old.pooled == gossip.StatusAlive || old.pooled == gossip.StatusLeaving
	return ran && m.Status == gossip.StatusLeft && time.Since(k.forced[m.Name]) > forcedLife
}

// markOutlived sets Outlived for the failed servers of a datacenter. The caller holds k.mu.
func (k *knownServers) markOutlived(dc string) {
	for _, r := range k.servers {
		if r.Datacenter == dc && r.failed() {
			r.Outlived = time.Now()
			k.put(r)
		}
	}
}

// overdue reports whether r has been failed for longer than the timeout.
func (k *knownServers) overdue(r remoteServer) bool {
	return r.failed() && time.Since(r.Seen) > k.timeout && time.Since(k.started) >= lastChance
}

// expire ends the records of missing servers that have expired. It returns those that were outlived, and those that it has deleted.
func (k *knownServers) expire(f poolFacts) (outlived, deleted []remoteServer) {
	running := map[string]bool{}
	for _, m := range f.members {
		if m.Status == gossip.StatusAlive && f.inChosen(m) {
			running[m.Server.Datacenter] = true
		}
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, r := range k.servers {
		switch {
		case !r.missing() || !k.overdue(r):
		case running[r.Datacenter]:
			r.Left, r.Seen = true, time.Now()
			k.put(r)
		case !r.Outlived.IsZero():
			r.Left, r.Seen = true, r.Outlived // a peer that has seen the server since then knows better
			k.put(r)
			outlived = append(outlived, r)
		case k.limited:
			k.drop(r.Name)
			deleted = append(deleted, r)
		}
	}
	return outlived, deleted
}

// expireKnown applies knownServers.expire.
func (p *Pool) expireKnown() {
	outlived, deleted := p.known.expire(p.poolFacts())
	for _, r := range outlived {
		p.report(r, false)
	}
	for _, r := range deleted {
		p.deps.Logger.Warn("dropped a server of a silent datacenter after reconnect_timeout_wan; the datacenter's names end with its last "+
			`server. Remove that key to keep them, and run "consul join -wan" if the datacenter does not return`,
			zap.String("server", r.Name), zap.String("datacenter", r.Datacenter))
	}
}

// absentProblems returns a problem for each datacenter of which no server has been seen for the timeout.
// A branch reports none, because the remedy for a lost hub is not to forget it, and the hub removes the other datacenters.
func (p *Pool) absentProblems() (out []condition.FederationProblem) {
	if p.isBranch(p.cfg.Identity.Datacenter) {
		return nil
	}
	latest := map[string]remoteServer{}
	for _, r := range p.known.list(func(r remoteServer) bool { return !r.Left }) {
		other, ok := latest[r.Datacenter]
		if !ok || (other.failed() && (!r.failed() || r.Seen.After(other.Seen))) {
			latest[r.Datacenter] = r
		}
	}
	for _, dc := range slices.Sorted(maps.Keys(latest)) {
		if r := latest[dc]; p.known.overdue(r) && !p.removed.has(dc) {
			out = append(out, condition.FederationProblem{
				Code: condition.DatacenterAbsent.Code, Value: dc, Datacenter: dc,
				Text: fmt.Sprintf("none of its servers has been seen since %s", r.Seen.UTC().Format(time.RFC3339)),
			}.Advising(`. If it is gone for good, run "consul federation forget %s"; otherwise it returns by itself`, shell.Args(dc)))
		}
	}
	return out
}
