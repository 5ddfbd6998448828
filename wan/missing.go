package wan

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"time"

	"consul.internal/gossip"
	"consul.internal/internal/notify"
	"go.uber.org/zap"
)

// A missing server is in knownServers but not in the pool, because this server has restarted since their last contact, or because
// serf has reaped it. This file lists missing servers as failed, rejoins them, and reconciles their records with the other servers.

const (
	// serverNotice is the name of the gossip event that carries a serverReport.
	serverNotice = "consul:remote-server"
	// maxReport is the maximum size of an encoded serverReport. serf limits an encoded event to 512 bytes.
	maxReport = 450
	// reportRounds is how many times reports are sent after a join, since a joining server may miss events.
	reportRounds = 3
	// reportDelay is the delay before each round of reports. Most missing servers are found again before the first round.
	reportDelay = 2 * time.Second
	// expiryInterval is how often missing servers are checked for expiry.
	expiryInterval = time.Minute
	// slowRedial is the interval between attempts to join a server that has been failed for longer than the reconnect timeout.
	slowRedial = time.Minute
)

// serverReport says that a remote server has failed or left.
type serverReport struct {
	Server remoteServer
	From   string // the sender's datacenter
	Prune  bool   `json:",omitempty"` // an operator has removed the server from the list of members
	// Chosen is the cluster that the sender uses for Server's datacenter. A new server needs it if that datacenter is unreachable.
	Chosen   string `json:",omitempty"`
	InChosen bool   `json:"Seated,omitempty"` // Server belongs to the cluster in Chosen
}

// Members returns all members regardless of status, sorted by name. Servers known only from disk are listed as failed.
func (p *Pool) Members() []gossip.AgentMember {
	// This list is read first, so that a server that joins meanwhile is in at least one list. It includes the pool's failed servers,
	// because serf reaps them before their records are updated.
	failed := p.known.list(remoteServer.failed)
	members := p.AgentPool.Members()
	for _, r := range failed {
		pooled := slices.ContainsFunc(members, func(m gossip.AgentMember) bool { return m.Name == r.Name || m.ID == r.ID })
		if !pooled && !p.removed.has(r.Datacenter) {
			members = append(members, r.member())
		}
	}
	slices.SortFunc(members, func(a, b gossip.AgentMember) int { return strings.Compare(a.Name, b.Name) })
	return members
}

// CheckRemoval is like gossip.Pool.CheckRemoval, but also considers the missing servers.
func (p *Pool) CheckRemoval(ctx context.Context, key string, relay uint8) (map[string]string, error) {
	return p.CheckRemovalAmong(ctx, key, relay, func() (all []gossip.Member) {
		for _, m := range p.Members() {
			all = append(all, m.Member)
		}
		return all
	})
}

// Leave announces that this server is leaving. Unless rejoin_after_leave is set, it also erases the saved remote datacenters, so
// that the next start does not rejoin them.
func (p *Pool) Leave(ctx context.Context) error {
	if !p.cfg.Gossip.RejoinAfterLeave {
		p.known.erase()
		p.choices.erase()
		p.remember(seenInterval)
	}
	if p.isClashingDuplicate() { // remote servers would attribute the leave to the chosen cluster's server of the same name
		return nil
	}
	return p.AgentPool.Leave(ctx)
}

// remember updates the known servers and the cluster choices from the pool, and saves both.
func (p *Pool) remember(renewAfter time.Duration) {
	p.remembering.Lock()
	defer p.remembering.Unlock()
	p.known.update(p.poolFacts(), renewAfter)
	err := errors.Join(p.updateChoices(), p.known.save(), p.removed.retrySave())
	p.setPaths()
	if err != nil && !p.saveFailed {
		p.deps.Logger.Error("could not save the servers of the other datacenters; a restart may forget those that cannot be reached: "+
			"check the file's disk and permissions", zap.String("file", p.known.path), zap.Error(err))
	}
	p.saveFailed = err != nil
}

func (p *Pool) poolFacts() poolFacts {
	return poolFacts{members: p.AgentPool.Members(), removed: p.removed.has, chosen: p.choices.get}
}

// missingChanged saves the known servers and triggers a gossip.Resync event, so that the reader of Events rereads the members.
func (p *Pool) missingChanged() {
	p.remember(seenInterval)
	notify.Signal(p.resync)
}

// keepKnown periodically expires missing servers and saves the last-seen times of live servers.
func (p *Pool) keepKnown(ctx context.Context) {
	tick := time.NewTicker(expiryInterval)
	defer tick.Stop()
	for changed := p.ledgerChanged(); ; {
		select {
		case <-changed: // a revocation may change the choice of a cluster
			changed = p.ledgerChanged()
			p.remember(seenInterval)
		case <-tick.C:
			before := len(p.known.list(remoteServer.missing))
			p.expireKnown()
			p.remember(seenInterval)
			if len(p.known.list(remoteServer.missing)) != before {
				p.missingChanged()
			}
		case <-ctx.Done():
			p.remember(0)
			return
		}
	}
}

// joinKnown tries the addresses of missing servers, as the gossip library does for failed members.
func (p *Pool) joinKnown(ctx context.Context) {
	tick := time.NewTicker(p.cfg.Gossip.Timers.ReconnectInterval)
	defer tick.Stop()
	var triedAll time.Time
	for {
		due := func(r remoteServer) bool { return r.missing() && !p.known.overdue(r) }
		if time.Since(triedAll) >= slowRedial {
			due, triedAll = remoteServer.missing, time.Now()
		}
		for batch := range p.QuickestFirst(p.Reachable(ctx, p.addressesOf(due))) {
			p.joinIfMissing(ctx, batch)
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

func (p *Pool) joinIfMissing(ctx context.Context, addrs []string) {
	for _, addr := range addrs {
		if !slices.Contains(p.addressesOf(remoteServer.missing), addr) { // an earlier join has already found this server
			continue
		}
		isThere := func(r remoteServer) bool {
			return r.Addr.String() == addr && p.Recognizes(ctx, gossip.Remembered{Name: r.Name, At: r.Addr})
		}
		if !slices.ContainsFunc(p.known.list(remoteServer.missing), isThere) {
			continue
		}
		if _, err := p.Pool.Join(ctx, []string{addr}, true); err != nil {
			p.deps.Logger.Debug("could not join a saved server of another datacenter", zap.String("address", addr), zap.Error(err))
		}
		p.remember(seenInterval)
	}
}

// addressesOf returns the gossip addresses of the known servers that match, without those that a live member has taken over.
func (p *Pool) addressesOf(match func(remoteServer) bool) (addrs []string) {
	servers := p.known.list(match)
	if len(servers) == 0 {
		return nil
	}
	members := p.AgentPool.Members()
	for _, r := range servers {
		taken := func(m gossip.AgentMember) bool { return m.Status == gossip.StatusAlive && m.AddrPort() == r.Addr }
		if !slices.ContainsFunc(members, taken) {
			addrs = append(addrs, r.Addr.String())
		}
	}
	return addrs
}

// reportAfterJoins gossips serverReports after a server has joined, restarted or been reaped. It reports the missing servers, so
// that any peer that saw them leave can send a correction. If the joining server is in the local datacenter, it may have an empty
// disk, so failed servers and departed datacenters are reported too.
func (p *Pool) reportAfterJoins(ctx context.Context) {
	var rounds, localRounds int
	var next <-chan time.Time
	for {
		select {
		case local := <-p.joined:
			rounds = reportRounds
			if local {
				localRounds = reportRounds
			}
		case <-next:
			due := func(r remoteServer) bool { return r.missing() || (localRounds > 0 && r.pooled == gossip.StatusFailed) }
			for _, r := range p.known.list(due) {
				p.report(r, false)
			}
			if localRounds > 0 {
				for _, r := range p.departed() {
					p.report(r, false)
				}
			}
			next, rounds, localRounds = nil, rounds-1, max(localRounds-1, 0)
		case <-ctx.Done():
			return
		}
		if next == nil && rounds > 0 {
			next = time.After(reportDelay)
		}
	}
}

// noteEvent updates the known servers after a change of the members.
func (p *Pool) noteEvent(e gossip.Event) {
	reaped := e.Kind == gossip.Reaped && e.Member.Status == gossip.StatusFailed
	if e.Kind == gossip.Reaped && e.Member.Status == gossip.StatusLeft { // serf marks a member as left before it prunes it
		p.known.markLeft(e.Member.Name)
		p.known.markDelisted(e.Member.Name)
	}
	p.remember(seenInterval)
	if (e.Kind != gossip.Joined && e.Kind != gossip.Updated && !reaped) || e.Member.Name == p.cfg.name() {
		return
	}
	select {
	case p.joined <- !reaped && e.Member.Tags["dc"] == p.cfg.Identity.Datacenter:
	default: // nothing drains the channel once this server is leaving
	}
}

func (p *Pool) report(r remoteServer, prune bool) {
	r.Outlived = time.Time{} // only a witness may use it
	out := serverReport{Server: r, From: p.cfg.Identity.Datacenter, Prune: prune}
	if c := p.choices.get(r.Datacenter); c.Cluster != "" && !r.Left {
		out.Chosen = announcement{choice: c, datacenter: r.Datacenter}.String()
		out.InChosen = c.Servers[r.Name] == serverRecord{r.ID, r.Addr}
	}
	payload, err := json.Marshal(out)
	if len(payload) > maxReport { // happens only with very long names
		out.Chosen, out.InChosen = "", false
		payload, err = json.Marshal(out)
	}
	if err == nil {
		err = p.UserEvent(serverNotice, payload, false)
	}
	if err != nil {
		p.deps.Logger.Debug("could not tell the other servers about a remote server", zap.String("server", r.Name), zap.Error(err))
	}
}

// reportEnded gossips the leaves of the servers whose datacenter has no other server left.
func (p *Pool) reportEnded() {
	for _, r := range p.ended() {
		p.report(r, false)
	}
}

// ended returns the servers of the datacenters that were not removed, but whose servers have all left.
func (p *Pool) ended() []remoteServer {
	exists := map[string]bool{}
	all := p.known.list(func(remoteServer) bool { return true })
	for _, r := range all {
		exists[r.Datacenter] = exists[r.Datacenter] || !r.Left
	}
	return slices.DeleteFunc(all, func(r remoteServer) bool { return exists[r.Datacenter] || p.removed.has(r.Datacenter) })
}

// departed returns those servers of ended that the pool would still list if this server had never restarted.
func (p *Pool) departed() []remoteServer {
	return slices.DeleteFunc(p.ended(), func(r remoteServer) bool {
		return r.Delisted || time.Since(r.Seen) > p.cfg.Gossip.TombstoneTimeout
	})
}

// DepartedDatacenters returns the datacenters whose servers have all left, for as long as gossip lists such servers. The list is
// unordered, and may repeat a name.
func (p *Pool) DepartedDatacenters() (names []string) {
	for _, r := range p.departed() {
		names = append(names, r.Datacenter)
	}
	return names
}

// receiveReport applies another server's serverReport. If the report is outdated, it gossips a correction instead.
func (p *Pool) receiveReport(payload []byte) {
	var in serverReport
	if json.Unmarshal(payload, &in) != nil {
		return // probably sent by an incompatible version
	}
	said := in.Server
	have, known := p.known.get(said.Name)
	switch {
	case !said.Left && p.removed.has(said.Datacenter):
		p.broadcast()
	case !said.Left && have.Left && have.Seen.After(said.Seen):
		p.report(have, false)
	case said.Left && have.pooled == gossip.StatusFailed && said.Seen.After(have.Seen):
		if err := p.AgentPool.ForceLeave(said.Name, in.Prune); err != nil {
			p.deps.Logger.Debug("could not mark a failed server as left", zap.String("server", said.Name), zap.Error(err))
		}
	case said.Left && known, in.From == p.cfg.Identity.Datacenter:
		p.choices.inherit(in)
		p.known.adopt(said)
		if now, _ := p.known.get(said.Name); now != have {
			p.missingChanged()
		}
	}
}

// ForceLeave marks a failed member as left or, if prune is set, removes it entirely. The
// datacenter suffix may be omitted from a local server's name.
func (p *Pool) ForceLeave(name string, prune bool) error {
	_, pooled := p.Member(name)
	r, known := p.known.get(name)
	switch {
	case !pooled && known && r.failed():
		if p.known.markLeft(name); prune {
			p.known.markDelisted(name)
		}
		p.missingChanged()
	case !pooled:
		return p.AgentPool.ForceLeave(name+"."+p.cfg.Identity.Datacenter, prune)
	default:
		if known && !r.failed() && !r.Left {
			p.known.noteForced(name)
			_ = p.UserEvent(forcedNotice, []byte(name), false) // it fails only if the pool is closed, which ForceLeave reports
		}
		if err := p.AgentPool.ForceLeave(name, prune); err != nil {
			return err
		}
		p.known.markLeft(name)
	}
	if known && r.pooled != gossip.StatusAlive { // other servers may know this member only from disk, where serf's leave does not reach
		r.Left, r.Seen, r.Delisted = true, time.Now(), prune
		p.report(r, prune)
	}
	return nil
}

// RememberedDatacenters returns the other datacenters that have been in the pool, also those that have left or were forgotten. The
// list is unordered, and may repeat a name.
func (p *Pool) RememberedDatacenters() []string {
	names := slices.Concat(p.Forgotten(), p.DatacenterNames())
	for _, r := range p.known.list(func(remoteServer) bool { return true }) {
		names = append(names, r.Datacenter)
	}
	return slices.DeleteFunc(names, func(name string) bool { return name == p.cfg.Identity.Datacenter })
}
