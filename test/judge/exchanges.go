package judge

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"time"
)

// This file restarts servers at each other's addresses, as a container runtime does (G6).

// exchange is the servers of a datacenter in which machines exchange their addresses.
type exchange struct {
	*world
	voters []*machine
}

// exchangeAddresses stops two or three servers, and starts each at the address of the next one. In some cases a client agent takes
// part, or the last server boots more than a minute late. No server may lose its vote meanwhile.
func exchangeAddresses(w *world) {
	w.commands.Wait()
	x := exchange{w, w.shuffledServers()}
	moving := slices.Clone(x.voters[:pick(w.random, []int{2, 3, 3})])
	if w.random.IntN(3) == 0 && !linked(w.layout) { // a link names the addresses of the hub's servers
		moving = slices.Insert(moving, 0, pick(w.random, w.clients(w.focus)))
	}
	var boots []undo
	for _, m := range moving {
		boots = append(boots, w.shutDown(m))
	}
	w.sleep(0, 8)
	x.rotate(moving)
	late, apart := w.random.IntN(4) == 0, pick(w.random, []time.Duration{time.Millisecond, 6 * time.Second})
	for i, boot := range boots {
		if late && i == len(boots)-1 {
			x.soon(func() error { return x.serves(x.voters[0]) })
			w.during(G6, between(w.random, time.Minute, 2*time.Minute), x.allKeepVotes)
		}
		w.during(G6, between(w.random, 0, apart), x.allKeepVotes)
		boot()
	}
	x.soon(func() error {
		for _, m := range x.voters {
			if err := x.serves(m); err != nil {
				return err
			}
		}
		return cmp.Or(x.raftHasAddresses(), x.answersHaveAddresses())
	})
}

// rotate gives each stopped machine the address of the next one.
func (x exchange) rotate(ms []*machine) {
	for _, m := range ms {
		m.closing.Wait()
		m.host.Down() // a crashed machine's connections end before another machine has its address
		x.moved[m.DC], m.movedIn = true, x.rounds
	}
	x.change(func() {
		for i, next := range ms[1:] {
			m := ms[i]
			m.nic.Store(next.nic.Swap(m.nic.Load()))
			m.ip, m.host, next.ip, next.host = next.ip, next.host, m.ip, m.host
		}
		for _, m := range ms {
			x.wireAll(m)
		}
	})
	x.begin(addressesExchanged, fmt.Sprint(ms), nil)
}

// soon repeats try until it succeeds, for recoveryLimit at most. All servers must keep their votes meanwhile.
func (x exchange) soon(try func() error) {
	x.by(G6, x.now()+recoveryLimit, func() error {
		x.during(G6, 0, x.allKeepVotes)
		return try()
	})
}

// serves returns an error unless a server takes a write, and answers a consistent read. A leader that has not taken office does only
// the former.
func (x exchange) serves(m *machine) error {
	if err := x.takesWrites(m); err != nil {
		return err
	}
	_, err := x.operate(x.t.Context(), m, http.MethodGet, "/v1/kv/probe?consistent", nil)
	return err
}

// answersHaveAddresses returns an error unless each agent of the datacenter gives the servers' present addresses as current answers.
func (x exchange) answersHaveAddresses() (err error) {
	for _, m := range x.all(x.focus) {
		for _, s := range x.voters {
			err = cmp.Or(err, resolves(m, s.node+".node", s))
		}
	}
	return err
}

// allKeepVotes returns an error if the raft configuration of a running server lacks a voter.
func (x exchange) allKeepVotes() error {
	for _, at := range x.voters {
		if x.running(at) == nil {
			continue
		}
		ids := at.voters() // none until its raft runs
		for _, m := range x.voters {
			if len(ids) > 0 && !slices.Contains(ids, m.id()) {
				return fmt.Errorf("%s has lost its vote at %s, although only addresses have changed", m, at)
			}
		}
	}
	return nil
}

// raftHasAddresses returns an error unless each server's raft configuration has exactly the servers, at their present addresses.
func (x exchange) raftHasAddresses() error {
	var want []string
	for _, m := range x.voters {
		want = append(want, fmt.Sprintf("%s at %s:%d", m.id(), m.ip, serverPort))
	}
	slices.Sort(want)
	for _, m := range x.voters {
		_, servers, err := m.agent.Store.Members().Servers(x.t.Context())
		var got []string
		for _, s := range servers {
			got = append(got, fmt.Sprintf("%s at %s", s.ID, s.Address))
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			return fmt.Errorf("%s has the raft servers %q (error: %v), want %q", m, got, err, want)
		}
	}
	return nil
}
