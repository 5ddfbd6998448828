package judge

import (
	"slices"
	"time"

	"consul.internal/test/judge/model"
)

// This file has the episodes that chance would reach too seldom, because their faults must be long or come in a certain order.

// still is how long the workload pauses, so that R4 applies for some seconds.
const still = 25 * time.Second

// loseFailoverTarget takes away the first datacenter of the failover lists.
func (w *world) loseFailoverTarget() {
	end := w.outage(dc2)
	w.sleep(15, 20)
	end()
}

// loseBothTargets takes away dc2 and dc3, one after the other.
func (w *world) loseBothTargets() {
	first := pick(w.random, []model.Datacenter{dc2, dc3})
	endFirst := w.outage(first)
	w.sleep(11, 14)
	endSecond := w.outage(dc2 + dc3 - first)
	w.sleep(11, 14)
	endSecond()
	endFirst()
}

// isolateEachServer cuts each of three servers off from the other two in turn, but not from clients or the WAN.
// Every subscriber thus has a stale source at some time.
func (w *world) isolateEachServer() {
	servers := w.servers(w.anyLarge())
	for i := range servers {
		end := w.cutOff("server cut off from its peers", sides{servers[i : i+1], servers})
		w.sleep(10, 11)
		end()
		w.sleep(1, 2)
	}
}

// restartWithoutPrimary restarts the servers of the secondary datacenters while they cannot check tokens at
// the primary one.
func (w *world) restartWithoutPrimary() {
	end := w.outage(w.primary)
	w.sleep(1, 4)
	revive := w.killed("datacenter's servers", w.where(func(m *machine) bool { return m.Server && m.DC != w.primary })...)
	w.sleep(0, 1)
	revive()
	w.sleep(8, 12)
	end()
}

// cutPower crashes all machines of a datacenter. The client agents boot first, so they have only the names on their disks (G2).
func (w *world) cutPower() {
	dc := w.anyDatacenter()
	var boots []undo
	for _, m := range slices.Concat(w.clients(dc), w.servers(dc)) {
		boots = append(boots, w.crashed(m))
	}
	for _, boot := range boots {
		w.sleep(1, 4)
		boot()
	}
}

// flap lets the connections of a datacenter fail and return every few seconds.
func (w *world) flap() {
	ms := w.all(w.anyDatacenter())
	for _, seconds := range []time.Duration{9, 4, 4, 2} {
		end := w.cutOff("datacenter cut off", w.apart(ms))
		w.sleep(seconds, seconds+1)
		end()
		w.sleep(2, 6)
	}
}

// blockGossip drops the gossip of a datacenter at its servers. Its agents still reach them, and so stay in the answers.
func (w *world) blockGossip() {
	dc, since := w.anyDatacenter(), w.now()
	end := w.cutPort(sides{w.all(dc), w.servers(dc)}, lanPort)
	w.sleep(14, 18)
	w.checkStayed(dc, since)
	end()
}

// holdStill keeps one fault for so long that the agents must agree in spite of it.
func (w *world) holdStill() {
	end := w.anyFault()
	w.standStill()
	end()
}

// standStill pauses the workload.
func (w *world) standStill() {
	w.note("        the workload pauses")
	w.paused.Store(true)
	time.Sleep(still)
	w.paused.Store(false)
}

// forget kills the servers of a secondary datacenter and removes it. It then starts and joins them.
func (w *world) forget() {
	spare := slices.DeleteFunc(w.secondaries(), func(dc model.Datacenter) bool { return w.hasLinks() && dc == w.layout.Hub })
	if len(spare) == 0 {
		return
	}
	dc := pick(w.random, spare)
	servers, operator := w.servers(dc), pick(w.random, w.servers(w.primary))
	if w.hasLinks() { // only the hub can join a linked datacenter
		operator = pick(w.random, w.servers(w.layout.Hub))
	}
	revive := w.killed("datacenter's servers", servers...)
	w.sleep(8, 12)
	// The command is refused until the WAN pool has noticed the failure. It takes effect before it returns.
	w.await(func() error {
		w.change(func() { w.forgotten[dc] = true })
		_, err := w.order(w.t.Context(), "forget", operator, put(mayOperate, "/v1/operator/federation/forget/"+dc.String(), nil))
		w.change(func() { w.forgotten[dc] = err == nil })
		return err
	})
	w.sleep(8, 14)
	revive()
	w.insist("join", operator, put(mayControlAgents, "/v1/agent/join/"+w.wanAddress(servers[0])+"?wan=true", nil))
	w.change(func() { w.forgotten[dc] = false })
}
