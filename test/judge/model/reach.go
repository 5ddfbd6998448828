package model

import (
	"slices"
	"time"
)

// reach says whether an agent can get the current names of a datacenter.
type reach int

const (
	// doubtful is all that the rules leave open, such as a path over relays other than a hub, or a token that may be cached.
	doubtful reach = iota
	// reachable means that a current server can be reached directly, through the hub of a link, or by a
	// client through an own server, and that each server on the way can check the token.
	reachable
	// unreachable means that no chain of connections leads to a server that has a leader.
	unreachable
)

func (r reach) String() string { return [...]string{"in doubt", "reachable", "unreachable"}[r] }

// presence says whether the leader must take an agent for alive or for dead (R5).
type presence int

const (
	undecided presence = iota
	alive
	dead
)

// circumstances are the consequences of the scenes for one agent.
type circumstances struct {
	reach      [Datacenters]series[reach]
	setbacks   [Datacenters]series[int] // counts the moments at which a source of the names may have failed
	forgotten  [Datacenters]series[bool]
	refused    [Datacenters]series[bool] // forgotten, and not to return
	primary    series[reach]             // of the datacenter that is the primary at each time
	hasServers series[bool]              // the agent is a running server, or connects to one of its datacenter
	hasLeader  series[bool]              // the agent connects to the leader of its datacenter, which can check its token
	accepted   series[bool]              // the token is valid everywhere
	atHome     series[bool]              // the token is valid in the own datacenter
	asleep     series[bool]
	crashed    series[bool]
	hung       series[bool] // the agent is frozen, and its machine runs
	node       series[string]
	server     bool
	uplinks    [Datacenters]Uplink // the limits of the path to each datacenter
	starts     series[int]
	resets     series[int]
	blank      series[int] // counts the starts without a list of datacenters: the first, on another disk, and after a leave
	calls      series[Set]
	presence   series[presence]
	viewed
	// offered has, while a datacenter is unreachable, the time of its newest names that the agent may have got from any server.
	offered [Datacenters]series[time.Duration]

	leads       series[bool] // Machine.Leads
	knowsLeader series[bool] // Machine.HasLeader

	// These have the exemptions that change reach and presence, and what presence would be without them.
	reachExcuses    [Datacenters]series[excuses]
	presenceExcuses series[excuses]
	strictPresence  series[presence]
}

// survey derives the circumstances of all agents from the scenes.
func survey(r *Record) []circumstances {
	all := make([]circumstances, len(r.Agents))
	for a := range all {
		c := &all[a]
		c.hasServers, c.hasLeader, c.accepted = newSeries[bool](), newSeries[bool](), newSeries[bool]()
		c.starts, c.resets, c.presence, c.primary = newSeries[int](), newSeries[int](), newSeries[presence](), newSeries[reach]()
		c.asleep, c.crashed, c.node = newSeries[bool](), newSeries[bool](), newSeries[string]()
		c.blank, c.calls, c.hung = newSeries[int](), newSeries[Set](), newSeries[bool]()
		c.presenceExcuses, c.strictPresence, c.leads = newSeries[excuses](), newSeries[presence](), newSeries[bool]()
		c.server, c.knowsLeader, c.atHome = r.Agents[a].Server, newSeries[bool](), newSeries[bool]()
		for dc := range Datacenters {
			c.reach[dc], c.setbacks[dc], c.forgotten[dc] = newSeries[reach](), newSeries[int](), newSeries[bool]()
			c.refused[dc], c.reachExcuses[dc] = newSeries[bool](), newSeries[excuses]()
			c.uplinks[dc], c.offered[dc] = r.uplink(r.Agents[a].DC, dc), newSeries[time.Duration]()
		}
	}
	links := make([][Datacenters][]link, len(r.Agents))
	ran := make([]Machine, len(r.Agents)) // each machine when its agent last ran
	newest := make([][Datacenters]time.Duration, len(r.Agents))
	scenes := withReturns(r)
	for i, scene := range scenes {
		n := network{Record: r, Scene: scene, past: all, used: new(excuses)}
		for a, m := range scene.Machines {
			if last := ran[a]; m.Starts > last.Starts && (last.Starts == 0 || last.Departing || m.Resets > last.Resets) {
				all[a].blank.put(scene.At, m.Starts, equal)
			}
			if m.Up {
				ran[a] = m
			}
			all[a].calls.put(scene.At, m.Calls, equal)
			all[a].starts.put(scene.At, m.Starts, equal)
			all[a].knowsLeader.put(scene.At, m.HasLeader, equal)
			for dc := range Datacenters {
				if i > 0 && scenes[i-1].Machines[a].Up && all[a].reach[dc].at(scene.At).value != unreachable {
					newest[a][dc] = scene.At
				}
			}
		}
		for a, m := range scene.Machines {
			c := &all[a]
			c.hasServers.put(scene.At, n.anyServer(r.Agents[a].DC, m.Calls.Has), equal)
			executes := func(l int) bool { return m.Calls.Has(l) && n.leads(l) && n.checks(l, a) }
			c.hasLeader.put(scene.At, n.anyServer(r.Agents[a].DC, executes), equal)
			c.accepted.put(scene.At, !slices.Contains(m.Accepted[:r.datacenters()], false), equal)
			c.atHome.put(scene.At, m.Accepted[r.Agents[a].DC], equal)
			c.asleep.put(scene.At, m.Asleep, equal)
			c.hung.put(scene.At, m.Frozen && !m.Asleep, equal)
			c.leads.put(scene.At, m.Leads, equal)
			c.crashed.put(scene.At, m.Crashed, equal)
			c.node.put(scene.At, m.Node, equal)
			c.resets.put(scene.At, m.Resets, equal)
			present, strict, used := excused(n, func(n network) presence { return n.presence(a) })
			c.presence.put(scene.At, present, equal)
			c.strictPresence.put(scene.At, strict, equal)
			c.presenceExcuses.put(scene.At, used, slices.Equal)
			for dc := range Datacenters {
				if i > 0 && c.reach[dc].at(scene.At).value == unreachable && n.findsRecent(scenes[i-1], a, dc) {
					c.reach[dc].put(scene.At, doubtful, equal)
				}
				reached, _, used := excused(n, func(n network) reach { return n.reach(a, dc) })
				c.reach[dc].put(scene.At, reached, equal)
				c.reachExcuses[dc].put(scene.At, used, slices.Equal)
				if reached == unreachable && dc < r.datacenters() {
					newest[a][dc] = n.newestOffer(newest, a, dc)
					c.offered[dc].put(scene.At, newest[a][dc], equal)
				}
				former := links[a][dc]
				links[a][dc] = n.links(a, dc)
				if slices.ContainsFunc(former, func(l link) bool { return !slices.Contains(links[a][dc], l) }) {
					c.setbacks[dc].put(scene.At, i, equal)
				}
				// A datacenter whose last server has left has forgotten the others too (docs/reference/federation.md).
				c.forgotten[dc].put(scene.At, (scene.Forgotten[dc] || scene.MayReturn[r.Agents[a].DC]) && dc != r.Agents[a].DC, equal)
				c.refused[dc].put(scene.At, scene.Forgotten[dc] && !scene.MayReturn[dc] && dc != r.Agents[a].DC, equal)
			}
			c.primary.put(scene.At, c.reach[scene.Primary[r.Agents[a].DC]].at(scene.At).value, equal)
		}
	}
	return all
}

// network answers questions about one scene.
type network struct {
	*Record
	Scene
	past   []circumstances
	strict bool
	used   *excuses // unless strict
}

func (n network) anyServer(dc Datacenter, is func(server int) bool) bool {
	for s, agent := range n.Agents {
		if agent.Server && agent.DC == dc && is(s) {
			return true
		}
	}
	return false
}

// leads reports whether a server leads and is connected to a majority.
func (n network) leads(server int) bool {
	var servers, connected int
	for s, agent := range n.Agents {
		if agent.Server && agent.DC == n.Agents[server].DC && !n.Machines[s].Spare {
			servers++
			if n.Machines[server].Calls.Has(s) && n.Machines[s].InContact {
				connected++
			}
		}
	}
	return n.Machines[server].Leads && 2*connected > servers
}

// current reports whether a server certainly has the committed state.
func (n network) current(server int) bool {
	return n.Machines[server].InContact && n.anyServer(n.Agents[server].DC, func(l int) bool {
		return n.Machines[l].Calls.Has(server) && n.leads(l)
	})
}

// checks reports whether a server can certainly check the DNS token of an agent. Without replication it
// asks the primary datacenter, or has learned its own token there since its start.
func (n network) checks(server, agent int) bool {
	dc := n.Agents[server].DC
	primary := n.Primary[dc]
	asks := func(p int) bool {
		return n.current(p) && n.connects(server, p, func(int) bool { return true }) && !n.leaves(p)
	}
	switch {
	case n.exempt(TokenRefused, !n.Machines[agent].Accepted[dc]), n.exempt(TokenUnchecked, n.Machines[server].Empty):
		return false
	case n.exempt(TokenUnchecked, n.Machines[server].Missed.Has(agent)):
		return false
	case n.exempt(SecretUnreplicated, n.Machines[agent].Unreplicated[dc]):
		return false
	case n.HasTokens[dc]:
		return true
	case n.Primary[primary] == primary && n.anyServer(primary, asks):
		return true
	}
	return !n.exempt(TokenUnchecked, n.Agents[agent].OwnToken || !n.hasAskedPrimary(server))
}

// hasAskedPrimary reports whether a server has had the time to learn its own token from the primary datacenter since its start.
func (n network) hasAskedPrimary(server int) bool {
	started := n.past[server].starts.at(n.At).from
	for sp := range n.past[server].primary.before(n.At) {
		if sp.value == reachable && sp.to-max(sp.from, started) >= catchUp {
			return true
		}
	}
	return false
}

// outside reports whether a server may not be in the gossip pools, so that nobody knows its address.
func (n network) outside(server int) bool {
	return n.exempt(MovedServer, n.Machines[server].Entering) || n.exempt(NameTaken, n.Machines[server].Replaced)
}

// leaves reports whether an agent has ended its role, or is about to.
func (n network) leaves(agent int) bool { return n.exempt(Leaving, n.Machines[agent].Departing) }

func (n network) awaitsRestore(dc Datacenter) bool { return n.exempt(AwaitedRestore, n.Rebuilding[dc]) }

func (n network) isGone(dc Datacenter) bool { return n.exempt(DatacenterGone, n.Forgotten[dc]) }

// connects reports whether a server reaches one of another datacenter. If either only dials out, a server of the hub
// that passes may be between them.
func (n network) connects(from, to int, passes func(hub int) bool) bool {
	if n.Agents[from].DC != n.Agents[to].DC && (n.outside(from) || n.outside(to)) {
		return false
	}
	if from != to && n.exempt(StrandedServers, n.Machines[from].Stranded && n.Machines[to].Stranded) {
		return false
	}
	return n.hasPath(from, to, passes)
}

// calls reports whether an agent can connect to a server. A held site counts as unreachable, in both directions.
func (n network) calls(from, to int) bool {
	return n.Machines[from].Calls.Has(to) && !n.exempt(HeldSite, n.Machines[from].Holds.Has(to) || n.Machines[to].Holds.Has(from))
}

// hasPath is connects for servers that know each other's addresses.
func (n network) hasPath(from, to int, passes func(hub int) bool) bool {
	if n.calls(from, to) {
		return true
	}
	a, b := n.Agents[from].DC, n.Agents[to].DC
	if (!n.Linked[a] && !n.Linked[b]) || a == n.Hub || b == n.Hub || n.isGone(n.Hub) || n.awaitsRestore(n.Hub) {
		return false
	}
	return n.anyServer(n.Hub, func(h int) bool {
		return n.calls(from, h) && n.calls(h, to) && !n.leaves(h) && passes(h)
	})
}

func (n network) reach(agent int, dc Datacenter) reach {
	m, own := n.Machines[agent], n.Agents[agent].DC
	serves := func(s int) bool { // s is a server of the agent's datacenter
		if n.awaitsRestore(own) || n.awaitsRestore(dc) || n.leaves(s) || n.outside(s) {
			return false
		}
		if dc == own {
			return n.current(s) && n.checks(s, agent)
		}
		return !n.isGone(dc) && !n.isGone(own) && n.checks(s, agent) && n.checks(s, s) && n.anyServer(dc, func(r int) bool {
			passes := func(h int) bool { return n.checks(h, h) && n.checks(h, s) && n.checks(h, agent) && n.checks(r, h) }
			return n.current(r) && n.connects(s, r, passes) && !n.leaves(r) && n.checks(r, s) && n.checks(r, agent)
		})
	}
	knows := func(s int) bool { return !n.exempt(Rejoining, n.MayReturn[own] && !m.Gossips.Has(s)) }
	switch {
	case !m.Up:
		return doubtful
	case n.exempt(Astray, m.Astray), n.exempt(Rejoining, m.Entering && !n.Agents[agent].Server):
		return doubtful
	case n.Agents[agent].Server && m.Calls.Has(agent) && serves(agent):
		return reachable
	case !n.Agents[agent].Server && n.anyServer(own, func(s int) bool { return m.Calls.Has(s) && knows(s) && serves(s) }):
		return reachable
	}
	chain := n.chain(agent)
	if n.anyServer(dc, func(s int) bool { return chain.Has(s) && n.Machines[s].HasLeader }) {
		return doubtful
	}
	return unreachable
}

// findsRecent reports whether the agent has just got a path to a server that lost its leader less than freshLimit ago. That server's
// names are not stale yet (R3), so the time until the datacenter is lost begins again (R2).
func (n network) findsRecent(previous Scene, agent int, dc Datacenter) bool {
	return n.anyServer(dc, func(s int) bool {
		recent := !n.Machines[s].HasLeader && !holds(n.past[s].knowsLeader, false, n.At-freshLimit, n.At)
		return recent && n.chain(agent).Has(s) && !network{Record: n.Record, Scene: previous, used: n.used}.chain(agent).Has(s)
	})
}

// newestOffer returns the time of the newest names of a datacenter that the agent has, or can get. A server without a leader still
// gives out what it has. newest has that time for each agent so far.
func (n network) newestOffer(newest [][Datacenters]time.Duration, agent int, dc Datacenter) (at time.Duration) {
	chain := n.chain(agent)
	for s := range n.Agents {
		if chain.Has(s) {
			at = max(at, newest[s][dc])
		}
	}
	return at
}

// link is a connection from an agent to a server, or with equal ends a server that is current.
type link struct{ from, to int }

// links returns what the agent's names of a datacenter may depend on. The agent may be using any of
// them, so the loss of one lets the names be stale for a while.
func (n network) links(agent int, dc Datacenter) (found []link) {
	own := n.Agents[agent].DC
	if dc == own && n.Agents[agent].Server {
		return nil // a server is its own source
	}
	for s, server := range n.Agents {
		if !server.Server || (dc == own && server.DC != own) {
			continue
		}
		if n.current(s) && n.checks(s, agent) && server.DC == dc {
			found = append(found, link{s, s})
		}
		for from, other := range n.Agents {
			relays := dc != own && other.Server && n.checks(from, from) // also those of a third datacenter
			if from != s && ((from == agent && server.DC == own) || relays) && n.calls(from, s) {
				found = append(found, link{from, s})
			}
		}
	}
	return found
}

// chain returns the agent and the servers that it reaches over any number of others. A client connects to
// the servers of its own datacenter only.
func (n network) chain(agent int) Set {
	var found Set
	var visit func(from int)
	visit = func(from int) {
		found.Add(from)
		for s, to := range n.Agents {
			if to.Server && !found.Has(s) && n.calls(from, s) && (n.Agents[from].Server || to.DC == n.Agents[from].DC) {
				visit(s)
			}
		}
	}
	visit(agent)
	return found
}

func (n network) presence(agent int) presence {
	m, dc := n.Machines[agent], n.Agents[agent].DC
	gossip := func(a, b int) bool { return n.Machines[a].Gossips.Has(b) && n.Machines[b].Gossips.Has(a) }
	for l, leader := range n.Agents {
		if leader.DC != dc || !leader.Server || !n.leads(l) {
			continue
		}
		answers := func(s int) bool {
			subscribed := !n.Agents[agent].Server && m.Calls.Has(s) && n.reach(agent, dc) == reachable
			return ((gossip(agent, s) && gossip(s, l)) || (subscribed && n.Machines[l].Calls.Has(s))) && !n.leaves(s)
		}
		switch {
		case n.exempt(AnnouncedRestart, m.Awaited):
			return undecided
		case !m.Up || m.Frozen:
			return dead
		case n.leaves(agent), n.exempt(Astray, m.Astray):
			return undecided
		case n.exempt(RebuiltServer, n.Agents[agent].Server && n.Rebuilding[dc] && (m.Unlisted || !n.HasTokens[dc])):
			return undecided
		case n.anyServer(dc, answers):
			return alive
		}
	}
	return undecided
}

// settled reports whether the agent's names of a datacenter must be current from from to to (R3). After
// a setback they become stale within fresh, and may stay so for staleLimit.
func (c *circumstances) settled(dc Datacenter, from, to time.Duration) bool {
	from -= c.uplinks[dc].lateness()
	return holds(c.reach[dc], reachable, from-catchUp, to) && c.setbacks[dc].at(to).from < from-fresh-staleLimit
}

// lastSettled returns the latest time up to at when the datacenter was settled.
func (c *circumstances) lastSettled(dc Datacenter, at time.Duration) time.Duration {
	for calm := range c.setbacks[dc].before(at) {
		for sp := range c.reach[dc].before(calm.to) {
			if end := sp.to - 1; end > calm.from && c.settled(dc, end, end) {
				return end
			}
			if sp.from <= calm.from {
				break
			}
		}
	}
	return always
}
