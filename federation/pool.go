package federation

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/internal/memory"
	"consul.internal/internal/roundtrip"
	"consul.internal/rpc/push"
	"consul.internal/rpc/remote"
)

// pool caches one connection per server, until the server is removed or changes its address.
type pool struct {
	own    string // name of the agent's datacenter
	dial   func(context.Context, Server) (net.Conn, error)
	memory *memory.Replies
	shared *push.Pool // subscription connections, whose heartbeats make pings unnecessary

	listed atomic.Pointer[map[string]Server] // the current servers by node ID; set by retain

	mu      sync.Mutex
	conns   map[string]*remote.Conn        // by node ID
	trips   map[string]*roundtrip.Estimate // to remote servers, by Server.key
	retired []*remote.Conn                 // removed connections that may still have calls in progress
	closed  bool
}

// get returns the pooled connection to sv, creating it if necessary.
func (p *pool) get(sv Server) (*remote.Conn, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil, fault.Newf(fault.Unavailable, "server %s was not called, because this agent is shutting down", sv.Name)
	}
	if c := p.conns[sv.ID]; c != nil {
		if c.Addr() == sv.Addr {
			return c, nil
		}
		p.drop(sv.ID, true)
	}
	c, err := remote.NewConn(remote.ConnConfig{Addr: sv.Addr, Trip: p.tripLocked(sv), Memory: p.memory,
		LastHeard: func() time.Time { return p.shared.LastHeard(sv.key()) },
		Dial: func(ctx context.Context, _ string) (net.Conn, error) {
			return p.dial(ctx, p.latest(sv))
		}})
	if err != nil {
		return nil, fault.With(fault.Unavailable, err)
	}
	p.conns[sv.ID] = c
	return c, nil
}

// trip returns the round trip to sv, or nil if sv is in the local datacenter.
func (p *pool) trip(sv Server) *roundtrip.Estimate {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.tripLocked(sv)
}

func (p *pool) tripLocked(sv Server) *roundtrip.Estimate {
	if sv.Datacenter != p.own && p.trips[sv.key()] == nil {
		p.trips[sv.key()] = new(roundtrip.Estimate)
	}
	return p.trips[sv.key()]
}

// latest returns the current record of sv. A pooled connection needs it when redialing, because the server may have joined a
// cluster since the connection was created.
func (p *pool) latest(sv Server) Server {
	if listed := p.listed.Load(); listed != nil && (*listed)[sv.ID].Addr == sv.Addr {
		return (*listed)[sv.ID]
	}
	return sv
}

// retain removes the connections to all servers that are not in the list.
func (p *pool) retain(servers map[string]Server) {
	p.listed.Store(&servers)
	p.mu.Lock()
	defer p.mu.Unlock()
	for id, c := range p.conns {
		if sv, ok := servers[id]; !ok || sv.Addr != c.Addr() {
			p.drop(id, ok)
		}
	}
	trips := make(map[string]*roundtrip.Estimate, len(p.trips))
	for _, sv := range servers {
		if trip := p.trips[sv.key()]; trip != nil {
			trips[sv.key()] = trip
		}
	}
	p.trips = trips
	var still []*remote.Conn
	for _, c := range p.retired {
		if !c.Closed() {
			still = append(still, c)
		}
	}
	p.retired = still
}

// abort drops the connections to the given servers and aborts their calls in progress.
func (p *pool) abort(servers []Server) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, sv := range servers {
		if p.conns[sv.ID] != nil {
			p.drop(sv.ID, true)
		}
	}
}

// retire makes new calls to the server at an address use a new connection. Calls in progress finish.
func (p *pool) retire(addr string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for id, c := range p.conns {
		if c.Addr() == addr {
			p.drop(id, false)
		}
	}
}

// drop removes a connection from the pool. If the server has moved, the old address is dead and
// the connection is aborted; otherwise it is closed once its calls finish.
func (p *pool) drop(id string, moved bool) {
	c := p.conns[id]
	delete(p.conns, id)
	if moved {
		c.Abort()
	} else {
		c.Retire()
	}
	p.retired = append(p.retired, c)
}

func (p *pool) close() error {
	p.mu.Lock()
	p.closed = true
	all := p.retired
	for _, c := range p.conns {
		all = append(all, c)
	}
	p.retired, p.conns = nil, nil
	p.mu.Unlock()
	var errs []error
	for _, c := range all {
		errs = append(errs, c.Close())
	}
	return errors.Join(errs...)
}
