package model

import (
	"slices"
	"time"
)

// This file limits the exemptions for an agent or a datacenter that is absent. The run cannot see when such a state must end, so its
// scenes may keep the state until the end of the round.

// absence is a state of the scenes that must end when nothing has kept it up for a time.
type absence struct {
	limit time.Duration
	// lasts reports whether a scene has the state, and is not the beginning of another absence.
	lasts func(network) bool
	// canJoin reports whether the limit runs; optional.
	canJoin func(network) bool
	end     func(*Scene)
}

// withReturns returns the scenes in which each absence ends at its limit.
func withReturns(r *Record) []Scene {
	scenes := r.Scenes
	for dc := range r.datacenters() {
		scenes = absence{
			limit:   recoveryLimit,
			lasts:   func(n network) bool { return n.MayReturn[dc] && !n.anyServer(dc, n.departing) },
			canJoin: func(n network) bool { return n.datacenterCanJoin(dc) },
			end:     func(s *Scene) { s.Forgotten[dc], s.MayReturn[dc] = false, false },
		}.bound(r, scenes)
		scenes = absence{
			limit: restoreLimit,
			lasts: func(n network) bool { return n.Rebuilding[dc] },
			end:   func(s *Scene) { s.Rebuilding[dc] = false },
		}.bound(r, scenes)
	}
	for a := range r.Agents {
		up, canJoin := func(m Machine) bool { return m.Up }, func(n network) bool { return n.agentCanJoin(a) }
		for _, state := range []struct {
			limit   time.Duration
			flag    func(*Machine) *bool
			while   func(Machine) bool
			canJoin func(network) bool
		}{
			{recoveryLimit, func(m *Machine) *bool { return &m.Entering }, up, canJoin},
			{successionLimit, func(m *Machine) *bool { return &m.Replaced }, up, canJoin},
			{recoveryLimit, func(m *Machine) *bool { return &m.Departing }, up, nil},
			{restartLimit, func(m *Machine) *bool { return &m.Awaited }, func(m Machine) bool { return !m.Up }, nil},
		} {
			scenes = absence{
				limit: state.limit, canJoin: state.canJoin,
				lasts: func(n network) bool { return *state.flag(&n.Machines[a]) && state.while(n.Machines[a]) },
				end: func(s *Scene) {
					s.Machines = slices.Clone(s.Machines)
					*state.flag(&s.Machines[a]) = false
				},
			}.bound(r, scenes)
		}
		scenes = withNewSecret(r, scenes, a)
	}
	return scenes
}

// withNewSecret returns the scenes in which the token of a client agent counts as valid once the agent has had the time to replace its
// secret. The former secret works for longer than that, so an agent that has stayed with its servers is never excused. A server has no
// such limit, because its peers may withhold the new root until an operator confirms its changes.
func withNewSecret(r *Record, scenes []Scene, a int) []Scene {
	if r.Agents[a].Server {
		return scenes
	}
	return absence{
		limit:   secretLimit,
		lasts:   func(n network) bool { return n.Machines[a].OldSecret },
		canJoin: func(n network) bool { return n.hasAllServers(a) },
		end: func(s *Scene) {
			s.Machines = slices.Clone(s.Machines)
			for dc := range Datacenters {
				s.Machines[a].Accepted[dc] = true
			}
		},
	}.bound(r, scenes)
}

// hasAllServers reports whether a client agent is a member of its datacenter, whose servers are all current and within its reach.
func (n network) hasAllServers(a int) bool {
	m, dc := n.Machines[a], n.Agents[a].DC
	lacks := func(s int) bool {
		server := n.Machines[s]
		return !server.Spare && (!m.Calls.Has(s) || !n.current(s) || server.Departing || server.Entering)
	}
	outside := m.Astray || m.Entering || m.Departing || n.Rebuilding[dc]
	return !outside && n.agentCanJoin(a) && !n.anyServer(dc, lacks)
}

// bound returns the scenes with a further one at each end of the absence.
func (a absence) bound(r *Record, scenes []Scene) (bounded []Scene) {
	due, ended := never, false
	for i, s := range scenes {
		n := network{Record: r, Scene: s, strict: true}
		ended = ended && a.lasts(n)
		if !ended && a.lasts(n) && (a.canJoin == nil || a.canJoin(n)) {
			due = min(due, s.At+a.limit)
		} else {
			due = never
		}
		if due != never && (i+1 == len(scenes) || due < scenes[i+1].At) {
			bounded = append(bounded, s)
			s.At, ended = due, true
		}
		if ended {
			a.end(&s)
		}
		bounded = append(bounded, s)
	}
	return bounded
}

func (n network) departing(agent int) bool { return n.Machines[agent].Departing }

// datacenterCanJoin reports whether nothing keeps the agents of a datacenter from the servers.
func (n network) datacenterCanJoin(dc Datacenter) bool {
	for a, agent := range n.Agents {
		if agent.DC == dc && !n.Machines[a].Spare && !n.agentCanJoin(a) {
			return false
		}
	}
	return true
}

// agentCanJoin reports whether an agent can gossip with the servers of its datacenter. A server must also reach all other servers.
func (n network) agentCanJoin(a int) bool {
	m, self := n.Machines[a], n.Agents[a]
	reaches := func(from, to int) bool {
		if n.Linked[n.Agents[from].DC] || n.Linked[n.Agents[to].DC] {
			return n.hasPath(from, to, func(int) bool { return true })
		}
		return n.Machines[from].Calls.Has(to) && !n.Machines[from].WANBlocked.Has(to)
	}
	for s, other := range n.Agents {
		switch {
		case !other.Server || n.Machines[s].Spare:
		case other.DC == self.DC && !(m.Gossips.Has(s) && n.Machines[s].Gossips.Has(a)):
			return false
		case other.DC != self.DC && self.Server && !(reaches(a, s) && reaches(s, a)):
			return false
		}
	}
	return true
}
