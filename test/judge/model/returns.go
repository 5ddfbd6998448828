package model

import (
	"slices"
	"time"
)

// This file bounds the states in which an agent or a datacenter is outside a gossip pool. The run cannot see when such a state must
// end, so its scenes keep the state until the end of the round.

const (
	// rejoinLimit is how long agents that can reach each other may take to meet in a pool (G11). It is also the longest pause between
	// two attempts to join.
	rejoinLimit = 30 * time.Second
	// successionLimit is how long the WAN pool may take to list a server as failed, so that another one can have its name.
	successionLimit = time.Minute
)

// absence is a state of the scenes that must end when nothing has kept it up for a time.
type absence struct {
	limit time.Duration
	// lasts reports whether a scene has the state, and is not the beginning of another absence.
	lasts   func(network) bool
	canJoin func(network) bool
	end     func(*Scene)
}

// withReturns returns the scenes in which each absence ends at its limit.
func withReturns(r *Record) []Scene {
	scenes := r.Scenes
	for dc := range r.datacenters() {
		scenes = absence{
			limit:   rejoinLimit,
			lasts:   func(n network) bool { return n.MayReturn[dc] && !n.anyServer(dc, n.departing) },
			canJoin: func(n network) bool { return n.datacenterCanJoin(dc) },
			end:     func(s *Scene) { s.Forgotten[dc], s.MayReturn[dc] = false, false },
		}.bound(r, scenes)
	}
	for a := range r.Agents {
		ofAgent := func(limit time.Duration, flag func(*Machine) *bool) absence {
			return absence{
				limit:   limit,
				lasts:   func(n network) bool { return *flag(&n.Machines[a]) && n.Machines[a].Up },
				canJoin: func(n network) bool { return n.agentCanJoin(a) },
				end: func(s *Scene) {
					s.Machines = slices.Clone(s.Machines)
					*flag(&s.Machines[a]) = false
				},
			}
		}
		scenes = ofAgent(rejoinLimit, func(m *Machine) *bool { return &m.Entering }).bound(r, scenes)
		scenes = ofAgent(successionLimit, func(m *Machine) *bool { return &m.Replaced }).bound(r, scenes)
	}
	return scenes
}

// bound returns the scenes with a further one at each end of the absence.
func (a absence) bound(r *Record, scenes []Scene) (bounded []Scene) {
	due, ended := never, false
	for i, s := range scenes {
		n := network{Record: r, Scene: s}
		ended = ended && a.lasts(n)
		if !ended && a.lasts(n) && a.canJoin(n) {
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

// datacenterCanJoin reports whether nothing keeps the servers of a datacenter from the other agents.
func (n network) datacenterCanJoin(dc Datacenter) bool {
	return !n.anyServer(dc, func(s int) bool { return !n.Machines[s].Spare && !n.agentCanJoin(s) })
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
