package judge

import (
	"fmt"
	"slices"
	"time"
)

// This file has the episodes in which a cluster meets its neighbour (G6). They stay within the stated limits: the neighbour is old, and
// an address changes hands only after its former owner is marked as failed, unless both owners are client agents with data.

// anyNeighbour founds a neighbour, which has the same gossip key in most cases.
func anyNeighbour(w *world) *neighbour { return foundNeighbour(w, w.random.IntN(4) > 0) }

// anyMovable returns a machine of the cluster that may get another address, and notes the move. A link names the hub's servers.
func (n *neighbour) anyMovable() *machine {
	w := n.w
	m := pick(w.random, w.clients(n.dc))
	if w.random.IntN(2) == 0 && unlinked(w.layout) {
		m = pick(w.random, w.servers(n.dc))
	}
	w.mayMove(m) // true in an episode
	return m
}

// awaitFailure waits until no agent of either cluster lists one of some stopped machines as alive.
func (n *neighbour) awaitFailure(stopped ...*machine) {
	n.w.await(func() error {
		for _, at := range slices.Concat(n.w.machines, n.w.beside) {
			if n.w.running(at) == nil {
				continue
			}
			alive := liveMembers(at.agent)
			for _, m := range stopped {
				if slices.Contains(alive, m.node) || slices.Contains(alive, m.node+"."+m.DC.String()) {
					return fmt.Errorf("%s still lists %s as alive", at, m)
				}
			}
		}
		return nil
	})
}

// mayRebootServers takes the running servers of the datacenter away for some time, in half of the cases. No client agent may then take
// the neighbour for their successor.
func (n *neighbour) mayRebootServers() {
	w := n.w
	servers := w.where(func(m *machine) bool { return m.DC == n.dc && m.Server && !m.busy })
	if w.random.IntN(2) == 0 || len(servers) == 0 {
		return
	}
	boot := w.killed("datacenter's servers", servers...)
	n.watch(between(w.random, 5*time.Second, exposure))
	boot()
}

// reuseAddress gives the address of a dead machine to a new machine of the neighbour. That is a client agent, or a further server in half
// of the cases in which a server has died. The dead machine later returns with another address.
func reuseAddress(w *world) {
	n := anyNeighbour(w)
	dead := n.anyMovable()
	boot := w.shutDown(dead)
	n.awaitFailure(dead)
	dead.closing.Wait()
	dead.host.Down() // a crashed machine's connections end before another machine has its address
	heir := n.add(n.dc, dead.Server && w.random.IntN(2) == 0)
	heir.nic.Store(dead.nic.Load())
	w.newAddress(dead)
	w.plugIn(dead)
	w.begin(addressReused, fmt.Sprint(dead, " > ", heir), nil)
	n.start(heir)
	n.watch(exposure)
	n.mayRebootServers()
	boot()
	n.end()
}

// exchangeWithNeighbour restarts a machine of each cluster at the address of the other one. In most cases they have the same role.
func exchangeWithNeighbour(w *world) {
	n := anyNeighbour(w)
	ours, theirs := n.anyMovable(), n.client
	if sameRole := w.random.IntN(4) > 0; ours.Server == sameRole {
		theirs = n.server
	}
	boots := []undo{w.shutDown(ours), func() { n.start(theirs) }}
	w.kill(theirs, false)
	if ours.Server || theirs.Server || w.random.IntN(2) == 0 {
		n.awaitFailure(ours, theirs)
	}
	exchange{world: w}.rotate([]*machine{ours, theirs})
	first := w.random.IntN(len(boots))
	boots[first]()
	n.watch(between(w.random, 0, pick(w.random, []time.Duration{time.Second, exposure})))
	boots[1-first]()
	n.watch(exposure)
	n.end()
}

// repointClient restarts a client agent whose retry_join has only the neighbour's server. The agent must stay, and its status must say so.
func repointClient(w *world) {
	n := anyNeighbour(w)
	m := pick(w.random, w.clients(n.dc))
	restart := func(join string) {
		boot := w.shutDown(m)
		w.change(func() { m.repointed = join })
		boot()
	}
	w.begin(clientRepointed, m.Name, nil)
	restart(n.server.ip)
	n.watch(exposure)
	n.soon(0, func() error { return resolves(m, m.node+".node", m) })
	if n.sameKey {
		w.during(G19, 0, func() error { return hasFinding(w.t.Context(), m, "joins-other-cluster") })
	}
	n.mayRebootServers()
	n.soon(followLimit, func() error { return w.takesWrites(m) })
	restart("")
	n.end()
}

// moveToNeighbour starts a client agent with the neighbour's files, after a leave or with an empty disk. It keeps its name and its address.
// It must move, and take nobody along. It later leaves the neighbour, and returns with an empty disk.
func moveToNeighbour(w *world) {
	n := foundNeighbour(w, true) // a disk keeps its keyring
	m := pick(w.random, w.clients(n.dc))
	w.take(clientChangesCluster, []*machine{m}, n.receive, n.giveBack)()
	n.end()
}

func (n *neighbour) receive(m *machine) {
	w := n.w
	if w.random.IntN(2) == 0 {
		w.change(func() { m.departing = true })
		w.insist("leave", m, put(mayControlAgents, "/v1/agent/leave", nil))
		w.kill(m, false)
		m.closing.Wait()
	} else {
		w.wipe(m)
	}
	n.awaitFailure(m)
	n.migrant = &machine{Agent: m.Agent, index: m.index, disks: m.disks, node: m.node, home: m.home}
	n.migrant.Name += " at the neighbour"
	n.migrant.nic.Store(m.nic.Load())
	n.adopt(n.migrant)
	n.start(n.migrant)
	w.by(G6, w.now()+followLimit, n.works) // until then it may give the names on its disk as stale answers
	n.watch(exposure)
}

func (n *neighbour) giveBack(m *machine) {
	_ = n.migrant.agent.Leave(n.w.t.Context()) // fails only if the context ends
	n.w.stopAside(n.migrant)
	n.awaitFailure(n.migrant)
	n.machines = slices.DeleteFunc(n.machines, func(m *machine) bool { return m == n.migrant })
	n.w.erase(m)
	n.w.start(m)
}
