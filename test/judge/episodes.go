package judge

import (
	"slices"
	"time"

	"consul.internal/test/judge/model"
)

const (
	// warmUp is the time before the first fault, in which the agents learn the regular names.
	warmUp = 10 * time.Second
	// still is how long the workload pauses, so that R4 applies for some seconds.
	still = 25 * time.Second
)

// torture runs episodes until there were enough faults. An episode causes faults and repairs all of them.
func (w *world) torture() {
	time.Sleep(warmUp)
	w.backUp()
	for _, episode := range w.openings() {
		episode()
		w.rest()
	}
	if !w.replicates() { // a promotion needs the replication of tokens, so it comes later
		w.randomEpisodes(w.opts.Faults / 2)
	}
	w.promoting = true
	w.changePrimary(w.promotions()[w.opts.Seed/2%4])
	w.rest()
	w.randomEpisodes(w.opts.Faults)
	w.standStill()
}

// randomEpisodes runs episodes until the run has had a number of faults.
func (w *world) randomEpisodes(goal int) {
	for ; total(w.faults) < goal; w.rest() {
		w.randomEpisode()()
	}
}

// tortureWide adds a quarter of the faults while policies and drains also affect the services that are not steered.
func (w *world) tortureWide() {
	w.note("        policies and drains may now affect all services")
	w.wide.Store(true)
	(&changer{world: w, ctx: w.t.Context()}).writePolicy(w.random, model.AllServices)
	w.sleep(8, 9)
	w.randomEpisodes(total(w.faults) + w.opts.Faults/4)
	w.awaitLinks()
}

// openings returns the episodes that every seed has: situations that chance would reach too seldom.
func (w *world) openings() []func() {
	episodes := []func(){w.loseFailoverTarget, w.isolateServer, w.restartWithoutPrimary, w.disaster}
	if w.hasLinks() {
		episodes = append(episodes, w.breakLink, w.flapLink)
	}
	return episodes
}

func (w *world) randomEpisode() func() {
	if w.promoting && w.random.IntN(8) == 0 {
		return func() { w.changePrimary(pick(w.random, w.promotions())) }
	}
	if w.random.IntN(3) > 0 {
		return w.mixFaults
	}
	return pick(w.random, append(w.openings(), w.flap, w.loseBothTargets, w.blockGossip, w.holdStill))
}

// rest lets some time pass, and gives agents new tokens where a fault has removed theirs.
func (w *world) rest() {
	w.sleep(1, 8)
	for _, m := range w.machines {
		if !w.isToken(m.token) {
			w.note("        %s gets a new token", m.Name)
			w.issueToken(m)
		}
	}
}

// sleep waits for a random number of seconds.
func (w *world) sleep(least, most time.Duration) {
	time.Sleep(between(w.random, least*time.Second, most*time.Second))
}

// standStill pauses the workload.
func (w *world) standStill() {
	w.note("        the workload pauses")
	w.paused.Store(true)
	time.Sleep(still)
	w.paused.Store(false)
}

func (w *world) anyDatacenter() model.Datacenter {
	return model.Datacenter(w.random.IntN(int(model.Datacenters)))
}

// anyTarget returns one of the first two datacenters of the failover lists.
func (w *world) anyTarget() model.Datacenter { return pick(w.random, []model.Datacenter{dc2, dc3}) }

// anyForgettable returns a datacenter that is neither the primary nor a hub.
func (w *world) anyForgettable() model.Datacenter {
	return pick(w.random, slices.DeleteFunc(w.secondaries(), func(dc model.Datacenter) bool { return w.hasLinks() && dc == w.record.Hub }))
}

func (w *world) others(ms []*machine) []*machine {
	return w.where(func(m *machine) bool { return !slices.Contains(ms, m) })
}

// outage takes a datacenter away from the others.
func (w *world) outage(dc model.Datacenter) undo {
	switch w.random.IntN(4) {
	case 0:
		return w.killed("datacenter", w.all(dc)...)
	case 1:
		return w.killed("datacenter's servers", w.servers(dc)...)
	case 2:
		return w.frozen("datacenter", w.all(dc)...)
	}
	return w.cutOff("datacenter cut off", w.all(dc), w.others(w.all(dc)))
}

// loseFailoverTarget takes away the first datacenter of the failover lists.
func (w *world) loseFailoverTarget() {
	end := w.outage(dc2)
	w.sleep(15, 20)
	end()
}

// loseBothTargets takes away dc2 and dc3, one after the other.
func (w *world) loseBothTargets() {
	first := w.anyTarget()
	endFirst := w.outage(first)
	w.sleep(11, 14)
	endSecond := w.outage(dc2 + dc3 - first)
	w.sleep(11, 14)
	endSecond()
	endFirst()
}

// isolateServer cuts each of three servers off from the other two in turn, but not from clients or the WAN.
// Every subscriber thus has a stale source at some time.
func (w *world) isolateServer() {
	servers := w.servers(w.large)
	for i := range servers {
		end := w.cutOff("server cut off from its peers", servers[i:i+1], servers)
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
	w.restarted("datacenter's servers", w.where(func(m *machine) bool { return m.Server && m.DC != w.primary })...)
	w.sleep(8, 12)
	end()
}

// flap lets the connections of a datacenter fail and return every few seconds.
func (w *world) flap() {
	ms := w.all(w.anyTarget())
	for _, seconds := range []time.Duration{9, 4, 4, 2} {
		end := w.cutOff("datacenter cut off", ms, w.others(ms))
		w.sleep(seconds, seconds+1)
		end()
		w.sleep(2, 6)
	}
}

// blockGossip drops the gossip of a datacenter at its servers.
func (w *world) blockGossip() {
	dc := w.anyDatacenter()
	end := w.cutPort(w.all(dc), w.servers(dc), lanPort)
	w.sleep(14, 18)
	end()
}

// holdStill keeps one fault for so long that the agents must agree in spite of it.
func (w *world) holdStill() {
	end := w.anyFault()
	w.standStill()
	end()
}

// disaster is a fault that needs an operator, and that no other fault overlaps.
func (w *world) disaster() {
	w.await(w.complete)
	var end undo
	switch w.random.IntN(4) {
	case 0:
		end = w.restored(w.anyDatacenter())
	case 1:
		end = w.rebuilt(w.anyDatacenter())
	case 2:
		end = w.forgot(w.anyForgettable())
	default:
		end = w.replaced(pick(w.random, w.servers(w.large)))
	}
	w.sleep(8, 14)
	end()
	w.await(w.complete)
	w.backUp()
}

// mixFaults causes two to six faults that overlap, and repairs them in random order.
func (w *world) mixFaults() {
	var ends []undo
	for range 2 + w.random.IntN(5) {
		ends = append(ends, w.anyFault())
		w.sleep(0, 3)
	}
	w.sleep(0, 10)
	for _, i := range w.random.Perm(len(ends)) {
		ends[i]()
		w.sleep(0, 1)
	}
}

// anyFault causes a fault that may overlap others.
func (w *world) anyFault() undo {
	for {
		dc := w.anyDatacenter()
		server := pick(w.random, w.where(func(m *machine) bool { return m.Server }))
		client := pick(w.random, w.clients(dc))
		group := w.anyGroup()
		rest := w.others(group)
		if w.random.IntN(2) == 0 {
			rest = slices.DeleteFunc(w.anyGroup(), func(m *machine) bool { return slices.Contains(group, m) })
		}
		if w.random.IntN(2) == 0 {
			group, rest = rest, group
		}
		end := pick(w.random, []func() undo{
			func() undo { return w.killed("server", server) },
			func() undo { return w.frozen("server", server) },
			func() undo { return w.restarted("server", server) },
			func() undo { return w.killed("client", client) },
			func() undo { return w.frozen("client", client) },
			func() undo { return w.restarted("client", client) },
			func() undo { return w.crashed(client) },
			func() undo { return w.outage(dc) },
			func() undo { return w.restarted("datacenter", w.all(dc)...) },
			func() undo { return w.cutOff("cut between two groups", group, rest) },
			func() undo { return w.cutOff("cut between two groups", group, rest) },
			func() undo { return w.cutOneWay(group, rest) },
			func() undo { return w.cutPort(group, rest, serverPort) },
			func() undo { return w.cutPort(group, rest, pick(w.random, []uint16{lanPort, wanPort})) },
			w.revoked,
			w.brokenSilently,
		})()
		if end != nil {
			return end
		}
	}
}

// anyGroup returns a machine, a datacenter, its servers or its clients, or a random set of machines.
func (w *world) anyGroup() []*machine {
	dc := w.anyDatacenter()
	return pick(w.random, [][]*machine{
		{pick(w.random, w.machines)}, w.all(dc), w.servers(dc), w.clients(dc),
		w.where(func(*machine) bool { return w.random.IntN(2) == 0 }),
	})
}
