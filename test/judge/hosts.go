package judge

import (
	"errors"
	"fmt"
	"net/netip"
	"time"

	"consul.internal/configs"
	"consul.internal/daemon"
	"consul.internal/test/judge/model"
)

// This file has the faults of a machine's address, name and clock.

// moveLimit is how long a client agent may take to move: the new address must last for four seconds (docs/reference/cluster.md).
const moveLimit = 10 * time.Second

// system returns the host name and the network interface that an agent finds.
func (m *machine) system() configs.Host {
	addrs := func() ([]netip.Addr, error) { return []netip.Addr{*m.nic.Load()}, nil }
	return configs.Host{
		Hostname: func() (string, error) { return m.Name, nil },
		Interfaces: func() ([]configs.Interface, error) {
			own, err := addrs()
			return []configs.Interface{{Name: "eth0", Addrs: own}}, err
		},
		Addrs: addrs, Expand: configs.SystemHost().Expand,
	}
}

// newAddress gives a machine's interface an address that none has had.
func (w *world) newAddress(m *machine) {
	w.addresses++
	m.nic.Store(new(netip.AddrFrom4([4]byte{10, 0, byte(m.DC + 1), byte(w.addresses)})))
}

// plugIn connects a machine at the address of its interface.
func (w *world) plugIn(m *machine) {
	w.change(func() {
		for _, other := range w.machines { // the former address resets connections, because memnet lacks TCP's timeout
			for _, ip := range other.addresses() {
				w.net.Heal(m.ip, ip)
				w.net.HealPort(m.ip, ip, serverPort)
				w.net.HealPort(ip, m.ip, serverPort)
			}
		}
		m.ip = m.nic.Load().String()
		m.host = w.net.Host(m.ip)
		w.wireAll(m)
	})
}

// mayMove lets one machine of a datacenter move in a round, because two may have only each other's old address. The manual lets
// the pools refuse an agent that has a new name and a new address at once.
func (w *world) mayMove(m *machine) bool {
	if m.busy || m.renamedIn == w.rounds || w.moved[m.DC] {
		return false
	}
	w.moved[m.DC], m.movedIn = true, w.rounds
	w.noteAstray(m.DC)
	return true
}

// movedServer restarts a server at another address.
func (w *world) movedServer() undo {
	m := w.anyServer()
	if !w.mayMove(m) {
		return nil
	}
	known := w.wanMembers(m.agent)
	return w.take("server moved", []*machine{m}, func(m *machine) { w.kill(m, false) }, func(m *machine) {
		m.closing.Wait()
		w.newAddress(m)
		w.plugIn(m)
		w.change(func() { m.unannounced = w.gossipIsCut(m) })
		w.noteStranded(m, known)
		w.start(m)
	})
}

// gossipIsCut reports whether a gossip port is blocked from or to a machine. The caller holds w.mu.
func (w *world) gossipIsCut(m *machine) bool {
	for c, n := range w.cuts {
		if n > 0 && (c.from == m || c.to == m) && (c.port == lanPort || c.port == wanPort) {
			return true
		}
	}
	return false
}

// movedClient gives a running client agent another address, as DHCP does. It can still dial out, but nobody reaches it at the old one.
func (w *world) movedClient() undo {
	m := w.anyClient()
	if m.awaitsRestart || !w.mayMove(m) { // such an agent does not move (docs/reference/cluster.md)
		return nil
	}
	lost, agent, moved := cutsOf(w.machines, []*machine{m}, lanPort), m.agent, make(chan *daemon.Move, 1)
	lose := func(m *machine) {
		w.change(func() { m.departing = true })
		w.newAddress(m)
		w.countCuts(lost, 1)
		w.commands.Go(func() {
			select {
			case <-agent.Done():
				move, _ := errors.AsType[*daemon.Move](agent.Err())
				w.kill(m, false)
				moved <- move
			case <-time.After(moveLimit):
				moved <- nil
			}
		})
	}
	return w.take("client's address changed", []*machine{m}, lose, func(m *machine) {
		move := <-moved
		if move == nil {
			w.abort(Addresses, "%s has not moved to %s within %v", m.Name, m.nic.Load(), moveLimit)
		}
		m.closing.Wait()
		w.countCuts(lost, -1)
		w.plugIn(m)
		w.open(m, move.Settings, move)
	})
}

// renamed restarts an agent with another node name.
func (w *world) renamed() undo {
	m := w.anyMachine()
	if m.movedIn == w.rounds { // see mayMove
		return nil
	}
	stop := func(m *machine) {
		m.renamedIn = w.rounds
		if w.random.IntN(2) == 0 {
			m.agent.AnnounceRestart(w.t.Context())
			w.change(func() { m.announced = w.now() })
		}
		w.kill(m, false)
	}
	return w.take("agent renamed", []*machine{m}, stop, func(m *machine) {
		w.change(func() { m.node, m.formerNodes = fmt.Sprintf("%s-%d", m.Name, m.starts), append(m.formerNodes, m.node) })
		w.start(m)
	})
}

// clearFormerNames removes the names of renamed agents from the gossip pools, where they would block a change of the key.
func (w *world) clearFormerNames() {
	for _, m := range w.machines {
		for _, node := range m.formerNodes {
			for _, at := range w.all(m.DC) { // an agent that has started since may not know the name
				_, _ = w.order(w.t.Context(), "force-leave", at, put(mayOperate, "/v1/agent/force-leave/"+node, nil))
			}
			if m.Server { // as the refusal of "keyring -remove" says
				_, _ = w.order(w.t.Context(), "force-leave", w.servers(w.primary)[0], put(mayOperate, "/v1/agent/force-leave/"+node+"."+m.DC.String(), nil))
			}
		}
	}
}

// asleep suspends a machine for an hour. Fake time is the same for all machines, so the hour passes at once for its clock,
// and the machine is then frozen. Nothing can have confirmed its names, so each answer must be stale (R3).
func (w *world) asleep() undo {
	m := w.anyMachine()
	end := w.frozen("sleeping machine", m)
	if end == nil {
		return nil
	}
	time.Sleep(100 * time.Millisecond) // what was under way has arrived
	m.slept.Add(int64(time.Hour))
	w.change(func() { m.asleep = true })
	if !m.Server || !m.votesAlone() { // a single voter needs nobody's confirmation
		a := model.Answer{Name: w.namer(m.DC).in(m.DC, "", model.PresenceService+".service", model.Target{})}
		if err := dig(m.agent, &a); err != nil || (len(a.Addrs) > 0 && !a.Stale) {
			w.abort(Promise(model.R3), "%s has slept for an hour, and answers %s with %v (%v)", m.Name, a.Name.Text, &a, err)
		}
	}
	return end
}
