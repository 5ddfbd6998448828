package leader

import (
	"context"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"consul.internal/lan"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
)

// This file takes the vote and the service "consul" from a server that has restarted as a client agent.
//
// A gossip tag alone costs no vote, because a clone of a running server may start as a client agent with the same node ID. The server
// must also have been silent at its raft address for lan.FormerServerWait.

// formerServers holds the raft servers that the pool lists as client agents.
type formerServers struct {
	mu     sync.Mutex
	silent map[string]time.Time // since when each has not answered as a server, by node ID
}

// keepOnly forgets all other servers than ids.
func (f *formerServers) keepOnly(ids []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for id := range f.silent {
		if !slices.Contains(ids, id) {
			delete(f.silent, id)
		}
	}
}

// note records whether a server has answered, and returns for how long it has been silent.
func (f *formerServers) note(id string, answers bool) time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	if answers {
		delete(f.silent, id)
		return 0
	}
	if f.silent == nil {
		f.silent = map[string]time.Time{}
	}
	if _, known := f.silent[id]; !known {
		f.silent[id] = time.Now()
	}
	return time.Since(f.silent[id])
}

// asClient returns the member that shows a node ID as a client agent. One that has left counts too, because nothing else would remove
// its vote.
//
// The pool may also list the ID as a server under another name. The client agent then counts only if it runs at the address of that
// server, and the server does not. Any other one may be a clone, beside a server that reboots.
func asClient(id string, members []Member) (client Member, ok bool) {
	var servers []Member
	for _, m := range members {
		switch {
		case m.ID != id, m.Status == Absent:
		case m.Server != nil:
			servers = append(servers, m)
		case m.Status == Alive, m.Status == Left && !ok:
			client, ok = m, true
		}
	}
	mayRun := func(sv Member) bool {
		return sv.Status != Left && (sv.Status == Alive || client.Status != Alive || sv.Address != client.Address)
	}
	return client, ok && !slices.ContainsFunc(servers, mayRun)
}

// checkFormerServers removes the service of each former server that is not in raft any more, and returns a probe for each that is.
func (r *Reconciler) checkFormerServers(ctx context.Context, members []Member) (probes []func() error, err error) {
	inRaft := r.Cluster.ServerIDs()
	var former []string
	for _, id := range inRaft {
		if m, ok := asClient(id, members); ok && id != r.Self {
			former = append(former, id)
			probes = append(probes, func() error { return r.probeFormerServer(ctx, m) })
		}
	}
	r.former.keepOnly(former)
	out, err := rpc.Call(ctx, r.Caller, rpc.CatalogService, &rpc.ServiceRequest{ReadOptions: local(), Service: catalog.ServiceConsul})
	if err != nil {
		return probes, err
	}
	for _, in := range out.Instances {
		if !isOwnService(in.Service) || slices.Contains(inRaft, in.Node.ID) {
			continue
		}
		if _, ok := asClient(in.Node.ID, members); !ok {
			continue
		}
		gone := catalog.Deregistration{Node: in.Node.Name, ServiceID: in.Service.ID, If: in.Node.Unchanged()}
		_, err := rpc.Call(ctx, r.Caller, rpc.CatalogDeregister, &rpc.DeregisterRequest{Deregistration: gone})
		if err = r.recheckIfOvertaken(in.Node.Name, err); err != nil {
			return probes, err
		}
	}
	return probes, nil
}

// probeFormerServer removes a server from raft once it has been silent for long enough.
func (r *Reconciler) probeFormerServer(ctx context.Context, m Member) error {
	r.recheckSoon(m.Name)
	if r.former.note(m.ID, r.Cluster.Answers(ctx, m.ID)) < lan.FormerServerWait {
		return nil
	}
	err := r.Cluster.RemoveSilent(ctx, m.ID, lan.FormerServerWait)
	if err == nil {
		r.Log.Warn("a server has restarted as a client agent, and was removed from raft; "+
			"if that is a mistake, set server = true there and restart it", zap.String("member", m.Name))
	}
	return r.recheckIfOvertaken(m.Name, err)
}
