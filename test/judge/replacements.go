package judge

import (
	"fmt"
	"slices"
	"time"

	"consul.internal/gossip"
	"consul.internal/test/judge/model"
)

// This file starts empty servers before the last survivor of their cluster is recovered. They must found no cluster of their own (G6).

// meetingTime is how long an empty server may take to ask a server in its pool for its data.
const meetingTime = 2 * time.Second

// replacements is the empty servers that wait beside a survivor.
type replacements struct {
	*world
	kept    mark // the survivor has it
	waiting []*machine
}

// replaceBeforeRecovery loses two of three servers, and starts both with empty disks. Without enrolment, a third empty server
// completes bootstrap_expect, before or after the survivor stops. With enrolment there can be no third one, because an invitation needs
// a leader. The survivor is recovered after a long stop (docs/guides/recovery.md, "Most servers are lost").
func replaceBeforeRecovery(w *world) {
	servers, p := w.beginRecovery()
	survivor, lost := servers[0], servers[1:]
	r := &replacements{world: w, kept: w.writeMark("only", survivor)}
	w.by(Return, w.now()+followLimit, r.kept.isInAllAnswers)
	w.awaitWholeLog(survivor, lost...)
	revive := w.lose(lost...)
	w.sleep(0, 12)
	for i, m := range lost {
		w.erase(m)
		m.forked.Store(true)
		revive[i]()
		r.waiting = append(r.waiting, m)
	}
	r.meet(survivor)

	var third *machine
	if !w.layout.Enrolled && w.random.IntN(3) > 0 {
		third = r.add()
		r.meet(survivor)
	}
	start := w.killed("server", survivor)
	w.during(G6, between(w.random, 0, 15*time.Second), r.areEmpty)
	if !w.layout.Enrolled && third == nil {
		third = r.add()
	}
	w.during(G6, between(w.random, 20*time.Second, time.Minute), r.areEmpty)

	w.recoverAt(survivor, survivor)
	start()
	w.recoveredTakesWrites(survivor)
	w.by(G6, w.now()+recoveryLimit, func() error { return r.kept.isAt(r.waiting...) })
	if third != nil {
		r.remove(third)
	}
	w.endRecovery(p, r.kept)
}

// add starts an empty server on a new machine, with the configuration of the others.
func (r *replacements) add() *machine {
	like := r.waiting[0]
	m := r.newAside(fmt.Sprintf("%s-new%d", like.DC, r.rounds), like)
	m.Server, m.token = true, sharedToken
	m.args = r.argumentsLike(m, like)
	r.begin("empty server started", m.Name, nil)
	r.onDisk(r.startAside(m))
	r.waiting = append(r.waiting, m)
	return m
}

// remove lets the server of add leave, once the others can do without it.
func (r *replacements) remove(m *machine) {
	r.by(G11, r.now()+2*recoveryLimit, r.allVote)
	r.insist("leave", m, put(mayControlAgents, "/v1/agent/leave", nil))
	r.stopAside(m)
}

// meet waits until each replacement has had the survivor in its pool for meetingTime.
func (r *replacements) meet(survivor *machine) {
	isSurvivor := func(m gossip.AgentMember) bool { return m.Name == survivor.node && m.Status == gossip.StatusAlive }
	r.await(func() error {
		r.during(G6, 0, r.areEmpty)
		for _, m := range r.waiting {
			if !slices.ContainsFunc(m.agent.Pools.LAN().Members(), isSurvivor) {
				return fmt.Errorf("%s does not list %s as alive", m, survivor)
			}
		}
		return nil
	})
	r.during(G6, meetingTime, r.areEmpty)
	r.note("        %v have met %s", r.waiting, survivor)
}

// areEmpty returns an error if a replacement belongs to a cluster, or a client agent denies a name that the survivor has.
func (r *replacements) areEmpty() error {
	for _, m := range r.waiting {
		if voters := m.voters(); len(voters) > 0 {
			return fmt.Errorf("%s has founded a cluster with the voters %v, although %s has the data", m, voters, r.kept.server)
		}
	}
	for _, m := range r.clients(r.focus) {
		a := model.Answer{Name: &model.Name{Text: fmt.Sprintf("%s.node.%s.consul.", r.kept.node, m.DC)}}
		if err := dig(m.agent, &a); err != nil || (!a.Failed && len(a.Addrs) == 0) {
			return fmt.Errorf("%s answers %s with %v (error: %v), although %s has that node", m, a.Name.Text, &a, err, r.kept.server)
		}
	}
	return nil
}
