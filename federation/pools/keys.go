package pools

import (
	"maps"
	"slices"
	"strings"
	"sync"

	"go.uber.org/zap"

	"consul.internal/federation/setupcheck"
	"consul.internal/gossip"
	"consul.internal/lan"
	"consul.internal/model/catalog/summary"
	"consul.internal/model/condition"
	"consul.internal/rpc/keyed"
)

// This file tells package keyed which servers ask for the gossip key, and which members cannot prove it.

// portKeys keeps a keyed.Guard up to date.
type portKeys struct {
	mu      sync.Mutex
	started bool
	servers map[keyed.Place]keyed.Stance
	open    setupcheck.OpenPort
}

// updateKeys is called whenever the servers may have changed. It scans all members.
func (p *Pools) updateKeys() {
	guard, k := p.deps.Keys, &p.keys
	if guard == nil {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	servers := p.lan.Load().Servers()
	var old setupcheck.OpenPort
	if p.self.Server {
		old = p.withoutKeyProof(servers)
	}
	k.servers = p.stances(servers)
	p.setOpenPort(old)
}

// updateClientKey is updateKeys for an event of one client agent.
func (p *Pools) updateClientKey(e lan.Event) {
	k, m := &p.keys, e.Member
	if p.deps.Keys == nil || !p.self.Server {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	old := k.open
	lacks := e.Kind != gossip.Reaped && gossip.LacksKeyProof(gossip.KeyRole(m.Tags[gossip.TagKey]), m.Tags["build"], m.Status)
	switch at, listed := slices.BinarySearch(old.Clients, m.Name); {
	case lacks == listed:
		return
	case lacks:
		old.Clients = slices.Insert(old.Clients, at, m.Name)
	default:
		old.Clients = slices.Delete(old.Clients, at, at+1)
	}
	p.setOpenPort(old)
}

// setOpenPort tells the guard about the servers and about the members that cannot prove a key. The caller holds p.keys.mu.
func (p *Pools) setOpenPort(old setupcheck.OpenPort) {
	guard, k := p.deps.Keys, &p.keys
	guard.SetPeers(keyed.Peers{Servers: k.servers, OldServers: len(old.Servers) > 0, OldMembers: old.IsOpen()})
	old.DemandsProof = p.self.Server && guard.DemandsProof()
	switch {
	case !old.DemandsProof:
	case k.started && k.open.DemandsProof && old.IsOpen() == k.open.IsOpen():
	case old.IsOpen():
		p.log.Warn(`the server port accepts connections without the gossip key, because some members cannot prove it; see "consul status"`,
			zap.String("members", summary.Few(slices.Concat(old.Servers, old.Clients, old.Datacenters)).Phrase(3)))
	default:
		p.log.Info("The server port requires the gossip key")
	}
	k.started, k.open = true, old
}

// OpenPort returns the members that keep this server's port open.
func (p *Pools) OpenPort() setupcheck.OpenPort {
	p.keys.mu.Lock()
	defer p.keys.mu.Unlock()
	open := p.keys.open
	open.Clients = slices.Clone(open.Clients) // updateClientKey edits the list
	return open
}

// withoutKeyProof returns the members that cannot prove a key. A server that answers only at its server port does not count,
// because that shows no key.
func (p *Pools) withoutKeyProof(local []gossip.ServerMember) (old setupcheck.OpenPort) {
	for _, sv := range local {
		if gossip.LacksKeyProof(sv.Key, sv.Build, sv.Status) {
			old.Servers = append(old.Servers, sv.Name)
		}
	}
	old.Clients = p.lan.Load().ClientsWithoutKeyProof()
	if pool := p.wan.Load(); pool != nil {
		datacenters := map[string]bool{}
		for _, sv := range pool.RemoteServers() {
			if gossip.LacksKeyProof(sv.Key, sv.Build, sv.Status) {
				datacenters[sv.Datacenter] = true
			}
		}
		old.Datacenters = slices.Sorted(maps.Keys(datacenters))
	}
	return old
}

// stances returns what is known about every server that this agent may dial. At a reused address, a live server counts.
func (p *Pools) stances(local []gossip.ServerMember) map[keyed.Place]keyed.Stance {
	servers := slices.Concat(p.list.Load().Unreached(), local, p.lan.Load().RefusedServers())
	if wan := p.wan.Load(); wan != nil {
		for _, m := range wan.Members() {
			if m.Server != nil {
				servers = append(servers, *m.Server)
			}
		}
	}
	all, isLive := map[keyed.Place]keyed.Stance{}, map[keyed.Place]bool{}
	for _, sv := range servers {
		at, stance := keyed.Place{Datacenter: sv.Datacenter, Addr: sv.Address()}, stanceOf(sv)
		if sv.Status == gossip.StatusAlive && !isLive[at] {
			all[at], isLive[at] = stance, true
		} else if !isLive[at] && all[at] != keyed.Asks {
			all[at] = stance
		}
	}
	return all
}

func stanceOf(sv gossip.ServerMember) keyed.Stance {
	switch {
	case sv.Key == gossip.AsksForKey:
		return keyed.Asks
	case sv.Status != gossip.StatusAlive:
		return keyed.Silent
	}
	return keyed.DoesNotAsk
}

// KeyringNotes reports keyrings that differ from what an operator expects: the key in encrypt has never been in use, or a rotation is
// unfinished.
func (p *Pools) KeyringNotes() (l condition.List) {
	if p.deps.Keys == nil || p.LAN() == nil {
		return nil
	}
	var ignoring, several []string
	note := func(name string, pool *gossip.Pool) {
		if pool.IgnoresConfiguredKey() {
			ignoring = append(ignoring, name)
		} else if pool.Keys() > 1 {
			several = append(several, name)
		}
	}
	note("LAN", p.LAN().Pool)
	if pool := p.WAN(); pool != nil {
		note("WAN", pool.Pool)
	}
	if len(ignoring) > 0 {
		l.Add(condition.GossipKeyUnused, "the key in encrypt is not in use for %s gossip, because the keyring in data_dir/serf takes "+
			"precedence; its keys still admit machines", strings.Join(ignoring, " and "))
	}
	if len(several) > 0 {
		l.Add(condition.GossipKeysSeveral, "several keys are installed for %s gossip, and each of them admits a machine", strings.Join(several, " and "))
	}
	return l
}

// SetKeyRole announces a reloaded verify_incoming in the pools that have a key.
func (p *Pools) SetKeyRole(role gossip.KeyRole) {
	if p.deps.Keys == nil || p.LAN() == nil {
		return
	}
	edit := func(tags map[string]string) {
		if tags[gossip.TagKey] != "" {
			tags[gossip.TagKey] = string(role)
		}
	}
	p.updateKeys()
	var wg sync.WaitGroup
	if pool := p.WAN(); pool != nil {
		wg.Go(func() { _ = pool.EditTags(edit) })
	}
	_ = p.LAN().EditTags(edit) // the tags are set even if their broadcast times out
	wg.Wait()
}
