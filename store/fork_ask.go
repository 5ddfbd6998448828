package store

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"

	"consul.internal/internal/fault"
	"consul.internal/internal/notify"
	"consul.internal/model/lineage"
	"consul.internal/rpc"
)

// This file asks other servers which history they hold, and answers their questions.

func (s *Store) machine() lineage.Machine {
	return lineage.Machine{ID: s.cfg.NodeID, Address: string(s.deps.Transport.LocalAddr())}
}

func compareMachines(a, b lineage.Machine) int {
	return cmp.Or(cmp.Compare(a.ID, b.ID), cmp.Compare(a.Address, b.Address))
}

// server returns what the rules need to know about n's log. n is nil while raft is not running.
func (f *Forks) server(n *node) lineage.Server {
	self := f.s.machine()
	out := lineage.Server{ID: self.ID, Address: self.Address, Stopped: f.stop.waitsFor() != nil}
	if n == nil {
		out.Waiting = f.look.Load() != nil
		return out
	}
	out.HasLeader = n.hasLeader() // read first, so that the lineage has at least that leader's term
	out.Lineage = f.s.lineage.current(n)
	out.Untried = f.s.lineage.isUntried(n)
	out.GaveWay = out.Lineage.Tip.Index == 0 && f.dropped.Load() != nil
	return out
}

// describe returns this server's history, without its report. n is nil while raft is not running.
func (f *Forks) describe(n *node) *rpc.RaftHistoryReply {
	out := &rpc.RaftHistoryReply{
		ClusterID: f.s.bootstrapper.ClusterID(), Epoch: f.s.state.Cluster().Epoch, Server: f.server(n), Dismissed: f.stop.dismissedIDs(),
	}
	if n != nil {
		servers := n.servers()
		out.Server.Voters, out.Server.Addresses = voterIDs(servers), voterAddresses(servers)
	}
	if d := f.dropped.Load(); d != nil {
		out.Dropped = &d.History
	}
	return out
}

// Answer tells another server about this one's history. The request changes nothing; it can only start a round.
func (f *Forks) Answer(in *rpc.RaftHistoryRequest) (*rpc.RaftHistoryReply, error) {
	if f.yielding.Load() { // two servers must not give way to each other
		return nil, fault.Newf(fault.Unavailable, "server %s is about to drop its history; try again", f.s.cfg.NodeID)
	}
	n := f.s.node.Load()
	out := f.describe(n)
	out.Server.Collides = f.s.lineage.entry(n, in.Lineage.Tip.Index).Collides(in.Lineage.Tip)
	out.Report, out.Names, out.Datacenter = f.report(), map[string]string{}, f.s.cfg.Datacenter
	for _, id := range append(slices.Clone(out.Server.Voters), out.Server.ID) {
		if name := f.nameOf(id); name != "" {
			out.Names[id] = name
		}
	}
	caller := lineage.Server{Lineage: in.Lineage, HasLeader: in.HasLeader, Collides: out.Server.Collides}
	if !f.s.isForeign(in.ClusterID) && (in.HasRival || out.Server.Refuses(caller) || (in.Dropped && f.s.IsLeader())) {
		f.noteCaller(in.Caller)
		notify.Signal(f.wake)
	}
	return out, nil
}

// noteCaller makes the next round ask a server in return. A copy that has stopped sends no raft messages, and gossip may list its
// original, so nothing else would show its address.
func (f *Forks) noteCaller(m lineage.Machine) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if m.Address != "" && len(f.callers) < maxBootstrapServers && !slices.Contains(f.callers, m) {
		f.callers = append(f.callers, m)
	}
}

// takeCallers returns and forgets the servers of noteCaller.
func (f *Forks) takeCallers() (callers []lineage.Machine) {
	f.mu.Lock()
	defer f.mu.Unlock()
	callers, f.callers = f.callers, nil
	return callers
}

// ask returns the history of one server, and compares it with n's log. own is this server's history. The server has foreignTimeout
// to answer.
func (f *Forks) ask(ctx context.Context, n *node, own *rpc.RaftHistoryReply, m lineage.Machine) (*rpc.RaftHistoryReply, error) {
	ctx, cancel := context.WithTimeout(ctx, foreignTimeout)
	defer cancel()
	in := &rpc.RaftHistoryRequest{
		ClusterID: own.ClusterID, Lineage: own.Server.Lineage, HasLeader: own.Server.HasLeader, Dropped: own.Dropped != nil,
		HasRival: len(f.recentRivals()) > 0 || own.Server.Stopped, Caller: own.Server.Machine(),
	}
	r, err := f.s.deps.Peers.History(ctx, m, in)
	switch {
	case err != nil:
		return nil, err
	case r.Server.ID != m.ID:
		return nil, fault.Newf(fault.Unavailable, "server %s has answered at its address", r.Server.ID)
	case f.s.isForeign(r.ClusterID):
		return nil, fault.Newf(fault.Conflict, "it belongs to cluster %s", r.ClusterID)
	}
	if r.Server.Machine() == own.Server.Machine() {
		return nil, fault.Newf(fault.Unavailable, "the address %s leads to this server", m.Address)
	}
	tip := r.Server.Lineage.Tip
	r.Server.Collides = r.Server.Collides || f.s.lineage.entry(n, tip.Index).Collides(tip)
	return r, nil
}

// inPool returns the other live servers of the gossip pool.
func (f *Forks) inPool() (machines []lineage.Machine) {
	for _, c := range f.s.deps.Pool() {
		if c.Status == "alive" && c.ID != f.s.cfg.NodeID {
			machines = append(machines, lineage.Machine{ID: c.ID, Address: c.Address})
		}
	}
	return machines
}

// everyMachine returns further, the live servers of the pool, the voters of own and the recent rivals, at each address that gossip
// or either history lists for them. Gossip shows only one address for each ID, so it would hide a copy or its original.
func (f *Forks) everyMachine(own *rpc.RaftHistoryReply, further ...lineage.Machine) []lineage.Machine {
	machines := append(f.inPool(), further...)
	for id, address := range own.Server.Addresses {
		machines = append(machines, lineage.Machine{ID: id, Address: address})
	}
	var listings []map[string]string
	for m, r := range f.recentRivals() {
		machines = append(machines, m)
		if r.answer != nil {
			listings = append(listings, r.answer.Server.Addresses)
		}
	}
	for _, m := range append(slices.Clone(machines), own.Server.Machine()) {
		for _, addresses := range listings {
			if address := addresses[m.ID]; address != "" {
				machines = append(machines, lineage.Machine{ID: m.ID, Address: address})
			}
		}
	}
	slices.SortFunc(machines, compareMachines)
	return slices.DeleteFunc(slices.Compact(machines), func(m lineage.Machine) bool { return m == own.Server.Machine() })
}

// askEach asks all machines at once, and returns after foreignTimeout at most. It passes each result to note, one at a time.
func (f *Forks) askEach(ctx context.Context, n *node, own *rpc.RaftHistoryReply, machines []lineage.Machine,
	note func(id string, r *rpc.RaftHistoryReply, err error)) {
	var (
		wg sync.WaitGroup
		mu sync.Mutex
	)
	for _, m := range machines {
		wg.Go(func() {
			r, err := f.ask(ctx, n, own, m)
			mu.Lock()
			defer mu.Unlock()
			note(m.ID, r, err)
		})
	}
	wg.Wait()
}

// askAll returns the answers of those machines that belong to this cluster, ordered by ID, and the IDs of the servers whose release
// cannot answer.
func (f *Forks) askAll(ctx context.Context, n *node, own *rpc.RaftHistoryReply,
	machines []lineage.Machine) (answers []*rpc.RaftHistoryReply, outdated []string) {
	f.askEach(ctx, n, own, machines, func(id string, r *rpc.RaftHistoryReply, err error) {
		if err == nil {
			answers = append(answers, r)
		} else if isUnknownOperation(err) {
			outdated = append(outdated, id)
		}
	})
	order := func(a, b *rpc.RaftHistoryReply) int { return compareMachines(a.Server.Machine(), b.Server.Machine()) }
	slices.SortFunc(answers, order)
	// Two addresses may lead to one machine.
	return slices.CompactFunc(answers, func(a, b *rpc.RaftHistoryReply) bool { return order(a, b) == 0 }), outdated
}

// isUnknownOperation reports whether a server runs an unsupported release that cannot tell its history.
func isUnknownOperation(err error) bool { return errors.Is(err, fault.NotFound) }
