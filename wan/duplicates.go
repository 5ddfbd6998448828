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
	"consul.internal/model/condition"
	"go.uber.org/zap"
)

// This file connects the choices with the pool. It announces them, reports rivals, and lets an operator accept one.

const (
	// firstClusterTick is how often a server looks for its cluster's ID until it has one, and clusterTick how often it
	// looks for the change that a restore makes.
	firstClusterTick = 250 * time.Millisecond
	clusterTick      = 2 * time.Second
	// patience is how long a server that has started looks for a chosen cluster before it takes a restored one.
	patience = 10 * time.Second
	// maxTags is serf's limit on the size of a member's tags.
	maxTags = 512
)

// updateChoices brings the choices up to date with the members, and saves them. The caller holds p.remembering.
func (p *Pool) updateChoices() error {
	members := slices.DeleteFunc(p.Members(), func(m gossip.AgentMember) bool { return m.Server == nil || m.Status == gossip.StatusLeft })
	now := poolState{
		servers: map[string][]claim{}, removed: p.removed.has, patient: time.Since(p.opened) < patience,
		left: func(name string) bool {
			r, _ := p.known.get(name)
			return r.Left
		},
	}
	before := map[string]string{} // the chosen clusters, by datacenter
	for _, m := range members {
		s := toClaim(m)
		before[s.Datacenter] = p.choices.get(s.Datacenter).Cluster
		s.Level = p.lastLevel(m)
		now.servers[s.Datacenter] = append(now.servers[s.Datacenter], s)
	}
	others := slices.DeleteFunc(members, func(m gossip.AgentMember) bool { return m.Name == p.cfg.name() })
	now.announced = parseAnnouncements(others)
	if p.choices.update(now) {
		signal(p.resync)
	}
	p.recheckSuccessors(others, before)
	signal(p.retag)
	signal(p.sighted)
	problems := map[duplicateCluster]bool{}
	for _, r := range p.duplicateClusters() {
		problems[r.duplicateCluster] = true
		if !p.reported[r.duplicateCluster] {
			p.deps.Logger.Error("two clusters have the same datacenter name", zap.String("problem", r.text))
		}
	}
	p.reported = problems
	return p.choices.save()
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// admit implements gossip.Deps.Admit.
func (p *Pool) admit(m gossip.Member) bool {
	s := toClaim(gossip.ReadAgent(m)) // check has accepted its tags
	if m.Name == p.cfg.name() {       // at another address: this server before it moved, or a rival
		return s.Cluster == "" || s.Cluster == p.choices.get(s.Datacenter).Cluster
	}
	if p.choices.admits(s) {
		return true
	}
	p.sight(s, true)
	return false
}

// displaces implements gossip.Deps.Displaces.
func (p *Pool) displaces(claimant, holder map[string]string) bool {
	chosen := p.choices.get(claimant["dc"]).Cluster
	return chosen != "" && claimant[gossip.TagCluster] == chosen && !slices.Contains([]string{"", chosen}, holder[gossip.TagCluster])
}

// sightNamesake records a live rival that has this server's name. Package gossip refuses to merge with its pool, so no
// other sign of it arrives.
func (p *Pool) sightNamesake(m gossip.Member) {
	if m.Name != p.cfg.name() || m.Status != gossip.StatusAlive || m.AddrPort() == p.Advertised() {
		return
	}
	if s := toClaim(gossip.ReadAgent(m)); p.choices.get(s.Datacenter).duplicate(s) {
		p.sight(s, false)
	}
}

// announce keeps this server's cluster and its disputed choices in its tags.
func (p *Pool) announce(ctx context.Context) {
	cfg := p.cfg
	tick, impatient := time.NewTicker(firstClusterTick), time.After(patience)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			cluster, origin := p.deps.Cluster()
			if cluster != "" {
				tick.Reset(clusterTick)
			}
			if cluster == "" || cluster == cfg.Identity.Cluster && origin == cfg.Identity.Origin {
				continue
			}
			cfg.Identity.Cluster, cfg.Identity.Origin = cluster, origin
			p.choices.setOwn(cluster)
		case <-impatient:
			p.remember(seenInterval)
		case <-p.retag:
		case <-ctx.Done():
			return
		}
		err := p.EditTags(func(tags map[string]string) {
			delete(tags, gossip.TagOrigin)
			maps.Copy(tags, cfg.gossip().Tags)
			p.addChoices(tags)
		})
		if err != nil { // the tags are set, and spread with the next state exchange
			p.deps.Logger.Debug("could not announce this server's tags in the WAN pool", zap.Error(err))
		}
	}
}

// addChoices puts as many disputed choices into tags as fit.
func (p *Pool) addChoices(tags map[string]string) {
	const framing = 4 // of a name and a value
	delete(tags, tagChosen)
	room := maxTags - len(tagChosen) - framing
	if p.dials() {
		room -= maxVia - len(tags[gossip.TagVia]) // that tag may grow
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

// IsDuplicate reports whether a server belongs to another cluster than the one that its datacenter's name means here.
func (p *Pool) IsDuplicate(sv *gossip.ServerMember) bool {
	return sv != nil && p.choices.get(sv.Datacenter).duplicate(claim{Cluster: sv.Cluster})
}

// isUsurper reports whether the other datacenters know servers of this server's names as those of another cluster.
func (p *Pool) isUsurper() bool {
	k := p.choices
	k.mu.Lock()
	defer k.mu.Unlock()
	namesake := slices.ContainsFunc(k.duplicates[k.own], k.chosen[k.own].clashes)
	return k.verdict.clash || k.verdict.Cluster != "" && namesake
}

// isRefused reports whether the other datacenters use another cluster, in which another node has this server's name.
func (p *Pool) isRefused() bool {
	k := p.choices
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.verdict.Cluster != "" &&
		slices.ContainsFunc(k.duplicates[k.own], func(s claim) bool { return s.Name == p.cfg.name() && s.ID != p.cfg.Identity.ID })
}

type duplicateCluster struct{ datacenter, cluster string }

type duplicateReport struct {
	duplicateCluster
	text string
}

// duplicateClusters describes the clusters that have running rivals.
func (p *Pool) duplicateClusters() (out []duplicateReport) {
	k := p.choices
	k.mu.Lock()
	defer k.mu.Unlock()
	if v := k.verdict; v.Cluster != "" {
		out = append(out, duplicateReport{duplicateCluster{k.own, v.Cluster}, fmt.Sprintf(
			"the other datacenters know cluster %[2]s as %[1]s, and do not use this cluster: stop it or give it another datacenter name, "+
				`or run "consul federation accept %[1]s" in another datacenter`, k.own, v.Cluster)})
	}
	for _, dc := range slices.Sorted(maps.Keys(k.duplicates)) {
		duplicates := slices.SortedFunc(slices.Values(k.running(dc)), func(a, b claim) int {
			return cmp.Or(cmp.Compare(a.Cluster, b.Cluster), cmp.Compare(a.Name, b.Name))
		})
		for _, s := range slices.CompactFunc(duplicates, func(a, b claim) bool { return a.Cluster == b.Cluster }) {
			text := fmt.Sprintf("a second cluster is named %s (%s, with the server %s at %s)", dc, s.Cluster, s.Name, s.Addr.Addr())
			switch {
			case dc == k.own && s.Cluster == k.verdict.Cluster:
				continue
			case dc == k.own:
				text += ", like this one: stop one of them or give it another datacenter name"
			case s.Cluster == k.chosen[dc].Replaced:
				text += fmt.Sprintf(" and was replaced by cluster %s: stop its servers", k.chosen[dc].Cluster)
			default:
				text += fmt.Sprintf(` and is not used: stop it or give it another datacenter name, or run "consul federation accept %s" `+
					"to use it instead of cluster %s", dc, k.chosen[dc].Cluster)
			}
			out = append(out, duplicateReport{duplicateCluster{dc, s.Cluster}, text})
		}
	}
	return out
}

// Unused reports whether a cluster may run beside the one that a datacenter's name means here.
func (p *Pool) Unused(dc, cluster string) bool {
	k := p.choices
	k.mu.Lock()
	defer k.mu.Unlock()
	return dc == k.own && cluster != "" && cluster == k.verdict.Cluster ||
		slices.ContainsFunc(k.duplicates[dc], func(s claim) bool { return s.Cluster == cluster })
}

// Problems returns a line for each second cluster of a datacenter's name.
func (p *Pool) Problems() (out []condition.FederationProblem) {
	for _, r := range p.duplicateClusters() {
		out = append(out, condition.FederationProblem{Datacenter: r.datacenter, Text: r.text})
	}
	return out
}

// running returns the rivals of a datacenter that are known to run. The caller holds k.mu.
func (k *choices) running(dc string) []claim {
	return slices.DeleteFunc(slices.Clone(k.duplicates[dc]), func(s claim) bool {
		seen, keptOut := k.excluded[s.key()]
		return keptOut && !seen.runs
	})
}

// candidates returns the rivals that AcceptCluster would accept. A cluster that was replaced is none while its successor
// runs, so that a repeated command changes nothing. The caller holds k.mu.
func (k *choices) candidates(dc string) []claim {
	return slices.DeleteFunc(k.running(dc), func(s claim) bool {
		c := k.chosen[dc]
		return dc == k.own || s.Cluster == c.Replaced && (k.held[dc] || k.awaited(dc))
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

// Successor returns a server of the cluster that AcceptCluster would accept, if the chosen cluster is down.
func (p *Pool) Successor(dc string) (RemoteServer, bool) {
	k := p.choices
	k.mu.Lock()
	defer k.mu.Unlock()
	if duplicates := k.candidates(dc); len(duplicates) > 0 && !k.held[dc] {
		return duplicates[0].remote(), true
	}
	return RemoteServer{}, false
}

// entering returns the servers of accepted clusters that were kept out, and are not in the pool yet. They are used at once.
func (p *Pool) entering() (out []claim) {
	p.choices.sighted(func(s *excludedServer, chosen choice, _ bool) {
		if s.Datacenter != p.cfg.Identity.Datacenter && s.Cluster == chosen.Cluster {
			out = append(out, s.claim)
		}
	})
	return out
}

// keptOut reports whether the server with a node ID is a rival that may not enter the pool.
func (p *Pool) keptOut(id string) (found bool) {
	p.choices.sighted(func(s *excludedServer, _ choice, _ bool) { found = found || s.ID == id })
	return found
}

func (c claim) remote() RemoteServer {
	sv := *c.member().Server
	sv.Cluster = c.Cluster
	return RemoteServer{ServerMember: sv, LastLevel: c.Level, Contested: true}
}

// AcceptCluster makes the second cluster of a remote datacenter's name the chosen one, on all servers. It returns the
// cluster that is chosen afterwards, also if there is no second one.
func (p *Pool) AcceptCluster(dc string) (string, error) {
	k := p.choices
	k.mu.Lock()
	was, duplicates := k.chosen[dc], k.candidates(dc)
	if len(duplicates) == 0 {
		was.Before = "" // no restore will come
		k.put(dc, was)
		k.mu.Unlock()
		return was.Cluster, nil
	}
	s := duplicates[0]
	if i := slices.IndexFunc(duplicates, func(r claim) bool { return r.Cluster != s.Cluster }); i >= 0 {
		k.mu.Unlock()
		return "", fault.Newf(fault.Conflict, "several other clusters are named %s, with the servers %s at %s and %s at %s: "+
			`stop all but one, and repeat the command when "consul federation status" lists only that one`,
			dc, s.Name, s.Addr.Addr(), duplicates[i].Name, duplicates[i].Addr.Addr())
	}
	k.put(dc, choice{Cluster: s.Cluster, Origin: s.origin(), Rank: was.nextRank(), Replaced: was.Cluster})
	k.mu.Unlock()
	p.deps.Logger.Warn("an operator accepted another cluster for a datacenter",
		zap.String("datacenter", dc), zap.String("cluster", s.Cluster), zap.String("replaced", was.Cluster))
	p.missingChanged()
	return s.Cluster, nil
}
