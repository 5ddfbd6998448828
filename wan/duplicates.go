package wan

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"consul.internal/gossip"
	"consul.internal/internal/fault"
	"consul.internal/internal/notify"
	"consul.internal/internal/shell"
	"consul.internal/model/condition"
	"go.uber.org/zap"
)

// This file applies the cluster choices from choice.go to the pool. It announces the choices, reports duplicate clusters, and lets
// an operator accept a duplicate as the replacement.

const (
	// firstClusterTick is how often a server polls for its cluster ID until the ID is known. After that, it polls every clusterTick
	// to notice a snapshot restore.
	firstClusterTick = 250 * time.Millisecond
	clusterTick      = 2 * time.Second
	// startupGrace is how long a newly started server tries to reach a datacenter's chosen cluster before it switches to a cluster
	// restored from backup.
	startupGrace = 10 * time.Second
	// maxTags is serf's limit on the size of a member's tags.
	maxTags = 512
)

// updateChoices recomputes each datacenter's chosen cluster from the pool's members, and saves the result. The caller holds
// p.remembering.
func (p *Pool) updateChoices() error {
	members := slices.DeleteFunc(p.Members(), func(m gossip.AgentMember) bool { return m.Server == nil || m.Status == gossip.StatusLeft })
	now := poolState{
		servers: map[string][]clusterServer{}, removed: p.removed.has, starting: time.Since(p.opened) < startupGrace,
		revoked: p.siteRevocations(),
		left: func(name string) bool {
			r, _ := p.known.get(name)
			return r.Left
		},
	}
	before := map[string]string{} // the chosen clusters, by datacenter
	for _, m := range members {
		s := toClusterServer(m)
		before[s.Datacenter] = p.choices.get(s.Datacenter).Cluster
		s.Level = p.lastLevel(m)
		// A rebuilt site takes over as soon as its former servers are revoked. Gossip needs up to a minute to detect their failure.
		if p.isRevoked(m.Name, m.Tags, m.Status) {
			s.pooled = gossip.StatusFailed
		}
		now.servers[s.Datacenter] = append(now.servers[s.Datacenter], s)
	}
	others := slices.DeleteFunc(members, func(m gossip.AgentMember) bool { return m.Name == p.cfg.name() })
	now.announced = parseAnnouncements(others)
	if p.choices.update(now) {
		notify.Signal(p.resync)
	}
	p.recheckSuccessors(others, before)
	notify.Signal(p.retag)
	notify.Signal(p.excludedChanged)
	problems := map[duplicateCluster]bool{}
	for _, r := range p.duplicateClusters() {
		problems[r.duplicateCluster] = true
		if !p.reported[r.duplicateCluster] {
			p.deps.Logger.Error("two clusters have the same datacenter name", zap.String("problem", r.text+r.advice))
		}
	}
	p.reported = problems
	return p.choices.save()
}

// admit reports whether the member m may enter the pool. If m is excluded because it clashes with a server of another cluster,
// admit records m for probing. It implements gossip.Deps.Admit.
func (p *Pool) admit(m gossip.Member) bool {
	s := toClusterServer(gossip.ReadAgent(m)) // Pool.check has validated m's tags
	if !p.removed.admits(s.Datacenter) {
		p.deps.Logger.Warn(`ignored a server of a datacenter that was removed; use "consul join -wan" to add it again`, zap.String("member", m.Name))
		p.noteForgotten(s)
		return false
	}
	if m.Name == p.cfg.name() { // m is this server at a former address, or a duplicate server
		return s.Cluster == "" || s.Cluster == p.choices.get(s.Datacenter).Cluster
	}
	if p.choices.admits(s) {
		return true
	}
	p.noteExcluded(s, true)
	return false
}

// displaces reports whether joiner may take over holder's member name; both arguments are gossip tags. The joiner must belong
// to the cluster chosen for its datacenter, and the holder to another cluster. A server of a rebuilt site also displaces a former
// one. displaces implements gossip.Deps.Displaces.
func (p *Pool) displaces(joiner, holder map[string]string) bool {
	if former := p.isRevoked("", holder, gossip.StatusAlive); former != p.isRevoked("", joiner, gossip.StatusAlive) {
		return former
	}
	chosen := p.choices.get(joiner["dc"]).Cluster
	return chosen != "" && joiner[gossip.TagCluster] == chosen && !slices.Contains([]string{"", chosen}, holder[gossip.TagCluster])
}

// noteSameName records the member m if it is alive and has this server's name, but belongs to another cluster. This is the only
// chance to notice m, because package gossip refuses to merge with m's pool.
func (p *Pool) noteSameName(m gossip.Member) {
	if m.Name != p.cfg.name() || m.Status != gossip.StatusAlive || m.AddrPort() == p.Advertised() {
		return
	}
	if s := toClusterServer(gossip.ReadAgent(m)); p.choices.get(s.Datacenter).duplicate(s) {
		p.noteExcluded(s, false)
	}
}

// announce keeps this server's gossip tags up to date with its cluster ID and its choices for disputed datacenter names.
func (p *Pool) announce(ctx context.Context) {
	cfg := p.cfg
	tick, graceOver := time.NewTicker(firstClusterTick), time.After(startupGrace)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			cluster, origin := p.deps.Cluster()
			if cluster != "" {
				tick.Reset(clusterTick)
			}
			if cluster == "" || (cluster == cfg.Identity.Cluster && origin == cfg.Identity.Origin) {
				continue
			}
			cfg.Identity.Cluster, cfg.Identity.Origin = cluster, origin
			p.choices.setOwn(cluster)
		case <-graceOver:
			p.remember(seenInterval)
		case <-p.retag:
		case <-ctx.Done():
			return
		}
		err := p.EditTags(func(tags map[string]string) {
			delete(tags, gossip.TagOrigin)
			cfg.Identity.Key = gossip.KeyRole(tags[gossip.TagKey]) // a reload may have changed it
			maps.Copy(tags, cfg.gossip().Tags)
			p.addChoices(tags)
		})
		if err != nil { // the tags are still set locally, and spread with the next state exchange
			p.deps.Logger.Debug("could not announce this server's tags in the WAN pool", zap.Error(err))
		}
	}
}

// addChoices sets tags[tagChosen] to this server's cluster choices for disputed datacenters, omitting those that do not fit.
func (p *Pool) addChoices(tags map[string]string) {
	const framing = 4 // encoding overhead per tag, in bytes
	delete(tags, tagChosen)
	if p.isBranch(p.cfg.Identity.Datacenter) { // A hub refuses a branch server that announces choices.
		return
	}
	room := maxTags - len(tagChosen) - framing
	if p.dials() {
		room -= maxVia - len(tags[gossip.TagVia]) // reserve room for TagVia to grow
	}
	for name, value := range tags {
		room -= len(name) + len(value) + framing
	}
	p.choices.mu.Lock()
	defer p.choices.mu.Unlock()
	for _, entry := range p.choices.disputed {
		if all := strings.TrimSpace(tags[tagChosen] + " " + entry); len(all) <= room {
			tags[tagChosen] = all
		}
	}
}

// IsDuplicate reports whether sv belongs to a cluster other than the cluster that this server has chosen for sv's datacenter.
func (p *Pool) IsDuplicate(sv *gossip.ServerMember) bool {
	return sv != nil && p.choices.get(sv.Datacenter).duplicate(clusterServer{Cluster: sv.Cluster})
}

// isClashingDuplicate reports whether remote servers use another cluster for this datacenter's name, and the two clusters' server names
// clash.
func (p *Pool) isClashingDuplicate() bool {
	k := p.choices
	k.mu.Lock()
	defer k.mu.Unlock()
	clashes := slices.ContainsFunc(k.duplicates[k.own], k.chosen[k.own].clashes)
	return k.remoteChoice.clash || (k.remoteChoice.Cluster != "" && clashes)
}

// isRefused reports whether remote datacenters have chosen a different cluster for this datacenter, and a node of that cluster has
// this server's name.
func (p *Pool) isRefused() bool {
	k := p.choices
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.remoteChoice.Cluster != "" &&
		slices.ContainsFunc(k.duplicates[k.own], func(s clusterServer) bool { return s.Name == p.cfg.name() && s.ID != p.cfg.Identity.ID })
}

type duplicateCluster struct{ datacenter, cluster string }

type duplicateReport struct {
	duplicateCluster
	text, advice string
}

// duplicateClusters describes each duplicate cluster that has running servers.
func (p *Pool) duplicateClusters() (out []duplicateReport) {
	k := p.choices
	k.mu.Lock()
	defer k.mu.Unlock()
	if v := k.remoteChoice; v.Cluster != "" {
		text := fmt.Sprintf("the other datacenters know cluster %s as %s, and do not use this cluster", v.Cluster, k.own)
		advice := fmt.Sprintf(`: stop it or give it another datacenter name, or run "consul federation accept %s" in another datacenter`, shell.Args(k.own))
		out = append(out, duplicateReport{duplicateCluster{k.own, v.Cluster}, text, advice})
	}
	for _, dc := range slices.Sorted(maps.Keys(k.duplicates)) {
		duplicates := slices.SortedFunc(slices.Values(k.running(dc)), func(a, b clusterServer) int {
			return cmp.Or(cmp.Compare(a.Cluster, b.Cluster), cmp.Compare(a.Name, b.Name))
		})
		for _, s := range slices.CompactFunc(duplicates, func(a, b clusterServer) bool { return a.Cluster == b.Cluster }) {
			text := fmt.Sprintf("a second cluster is named %s (%s, with the server %s at %s)", dc, s.Cluster, s.Name, s.Addr.Addr())
			var advice string
			switch {
			case dc == k.own && s.Cluster == k.remoteChoice.Cluster:
				continue
			case dc == k.own:
				text += ", like this one"
				advice = ": stop one of them or give it another datacenter name"
			case s.Cluster == k.chosen[dc].Replaced:
				text += fmt.Sprintf(" and was replaced by cluster %s", k.chosen[dc].Cluster)
				advice = ": stop its servers"
			default:
				text += " and is not used"
				advice = fmt.Sprintf(": stop it or give it another datacenter name, "+
					`or run "consul federation accept %s" to use it instead of cluster %s`, shell.Args(dc), k.chosen[dc].Cluster)
			}
			out = append(out, duplicateReport{duplicateCluster{dc, s.Cluster}, text, advice})
		}
	}
	return out
}

// Unused reports whether the given cluster may be running under the datacenter name dc, although this server uses a different
// cluster for dc.
func (p *Pool) Unused(dc, cluster string) bool {
	k := p.choices
	k.mu.Lock()
	defer k.mu.Unlock()
	return (dc == k.own && cluster != "" && cluster == k.remoteChoice.Cluster) ||
		slices.ContainsFunc(k.duplicates[dc], func(s clusterServer) bool { return s.Cluster == cluster })
}

// Problems returns one problem for each duplicate cluster, and for each forgotten datacenter that runs.
func (p *Pool) Problems() (out []condition.FederationProblem) {
	for _, r := range p.duplicateClusters() {
		out = append(out, condition.FederationProblem{
			Code: condition.DuplicateDatacenter.Code, Value: r.datacenter, Datacenter: r.datacenter, Text: r.text,
		}.Advising("%s", r.advice))
	}
	return slices.Concat(out, p.forgottenProblems(), p.absentProblems())
}

// running returns the servers that are known to be running under the datacenter name dc, but outside the chosen cluster. The caller
// holds k.mu.
func (k *choices) running(dc string) []clusterServer {
	return slices.DeleteFunc(slices.Clone(k.duplicates[dc]), func(s clusterServer) bool {
		seen, isExcluded := k.excluded[s.key()]
		return isExcluded && !seen.runs
	})
}

// candidates returns the servers of the other clusters named dc to which AcceptCluster could switch. It omits a replaced cluster
// while the replacement is running, so that calling AcceptCluster twice does not switch back. The caller holds k.mu.
func (k *choices) candidates(dc string) []clusterServer {
	return slices.DeleteFunc(k.running(dc), func(s clusterServer) bool {
		c := k.chosen[dc]
		return dc == k.own || (s.Cluster == c.Replaced && (k.mayRun[dc] || k.awaited(dc)))
	})
}

// awaited reports whether a server of the chosen cluster is about to enter the pool. The caller holds k.mu.
func (k *choices) awaited(dc string) bool {
	for _, s := range k.excluded {
		if s.Datacenter == dc && s.Cluster == k.chosen[dc].Cluster && s.joins < duplicateJoins {
			return true
		}
	}
	return false
}

// Successor returns a server of the cluster to which AcceptCluster would switch dc. It reports false if there is no such cluster,
// or if the cluster in use may still be running.
func (p *Pool) Successor(dc string) (RemoteServer, bool) {
	k := p.choices
	k.mu.Lock()
	defer k.mu.Unlock()
	if duplicates := k.candidates(dc); len(duplicates) > 0 && !k.mayRun[dc] {
		return duplicates[0].remote(), true
	}
	return RemoteServer{}, false
}

// entering returns the remote servers that were excluded from the pool, but whose cluster has since been accepted. RPC calls use
// these servers without waiting for them to join.
func (p *Pool) entering() (out []clusterServer) {
	p.choices.eachExcluded(func(s *excludedServer, chosen choice, _ bool) {
		if s.Datacenter != p.cfg.Identity.Datacenter && s.Cluster == chosen.Cluster {
			out = append(out, s.clusterServer)
		}
	})
	return out
}

// isExcluded reports whether the server with the given node ID is excluded from the pool because it clashes with a server of another
// cluster.
func (p *Pool) isExcluded(id string) (found bool) {
	p.choices.eachExcluded(func(s *excludedServer, _ choice, _ bool) { found = found || s.ID == id })
	return found
}

func (c clusterServer) remote() RemoteServer {
	sv := *c.member().Server
	sv.Cluster = c.Cluster
	return RemoteServer{ServerMember: sv, LastLevel: c.Level}
}

// AcceptCluster handles two clusters that both claim the remote datacenter name dc. It makes all servers switch to the cluster that
// is not in use, and returns that cluster's ID. If there is no second cluster, it returns the ID of the cluster in use.
func (p *Pool) AcceptCluster(dc string) (string, error) {
	k := p.choices
	k.mu.Lock()
	was, duplicates := k.chosen[dc], k.candidates(dc)
	if len(duplicates) == 0 {
		was.Before = "" // the operator has ruled out a restore of the former data
		k.put(dc, was)
		k.mu.Unlock()
		return was.Cluster, nil
	}
	s := duplicates[0]
	if i := slices.IndexFunc(duplicates, func(r clusterServer) bool { return r.Cluster != s.Cluster }); i >= 0 {
		k.mu.Unlock()
		return "", fault.Newf(fault.Conflict, "several other clusters are named %s, with the servers %s at %s and %s at %s: "+
			`stop all but one, and repeat the command when "consul federation status" lists only that one`,
			dc, s.Name, s.Addr.Addr(), duplicates[i].Name, duplicates[i].Addr.Addr())
	}
	k.put(dc, was.accept(s))
	k.mu.Unlock()
	p.deps.Logger.Warn("an operator accepted another cluster for a datacenter",
		zap.String("datacenter", dc), zap.String("cluster", s.Cluster), zap.String("replaced", was.Cluster))
	p.missingChanged()
	return s.Cluster, nil
}
