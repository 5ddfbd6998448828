package keyed

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"go.uber.org/zap"

	"consul.internal/internal/fault"
)

// Deps holds what a Guard needs from the agent.
type Deps struct {
	Logger *zap.Logger
	// Retire makes new calls to a server use a new connection. It must not block.
	Retire func(Place)
}

// Guard decides which connections must prove a key, and ends those that the rules no longer allow. An agent without a key has a nil
// Guard, on which only Track, Method and SetPolicy may be called.
type Guard struct {
	deps  Deps
	ready chan struct{} // closed by the first SetPeers; before it, the keyrings are not open
	once  sync.Once
	rules atomic.Pointer[rules]

	mu    sync.Mutex // held while the rules change
	conns map[*Conn]struct{}
}

// New returns the Guard of an agent in a datacenter. Connections wait for the first SetPeers.
func New(datacenter string, p Policy, deps Deps) *Guard {
	g := &Guard{deps: deps, ready: make(chan struct{}), conns: map[*Conn]struct{}{}}
	g.rules.Store(&rules{datacenter: datacenter, Policy: p})
	return g
}

// SetPolicy applies reloaded settings.
func (g *Guard) SetPolicy(p Policy) {
	if g != nil {
		g.change(func(r *rules) { r.Policy = p })
	}
}

// SetLANKeys replaces the keys of the LAN pool. The primary key comes first.
func (g *Guard) SetLANKeys(keys [][]byte) { g.change(func(r *rules) { r.lan = g.ringOf(keys) }) }

// SetWANKeys is SetLANKeys for the WAN pool.
func (g *Guard) SetWANKeys(keys [][]byte) { g.change(func(r *rules) { r.wan = g.ringOf(keys) }) }

func (g *Guard) ringOf(keys [][]byte) (out ring) {
	for _, key := range keys {
		if p, err := derive(key); err != nil {
			g.deps.Logger.Error("could not derive the server port's key from a gossip key; this is a bug", zap.Error(err))
		} else {
			out = append(out, p)
		}
	}
	return out
}

// SetPeers replaces what is known of the other agents. The caller must not modify p afterwards.
func (g *Guard) SetPeers(p Peers) {
	g.change(func(r *rules) {
		r.Peers, r.proven = p, maps.Clone(r.proven)
		maps.DeleteFunc(r.proven, func(to Place, _ bool) bool { return p.Servers[to] != Silent })
	})
	g.once.Do(func() { close(g.ready) })
}

// noteProof records that a server has proved a key, which is as good as its tag. An agent whose gossip is blocked has no other way to
// learn of an upgrade.
func (g *Guard) noteProof(to Place) {
	g.change(func(r *rules) {
		if r.Servers[to] == Silent {
			proven := map[Place]bool{to: true}
			maps.Copy(proven, r.proven)
			r.proven = proven
		}
	})
}

// DemandsProof reports whether a server refuses plain connections once all members can prove their key.
func (g *Guard) DemandsProof() bool { return g.rules.Load().demandsProof() }

// change edits a copy of the rules. If that differs, it is applied to all connections.
func (g *Guard) change(edit func(*rules)) {
	g.mu.Lock()
	before := g.rules.Load()
	r := new(*before)
	edit(r)
	var outdated []Place
	if !r.equals(before) {
		g.rules.Store(r)
		for c := range g.conns {
			if c.review(before, r) {
				outdated = append(outdated, c.to)
			}
		}
	}
	g.mu.Unlock()
	slices.SortFunc(outdated, func(a, b Place) int {
		return cmp.Or(cmp.Compare(a.Datacenter, b.Datacenter), cmp.Compare(a.Addr, b.Addr))
	})
	for _, to := range slices.Compact(outdated) {
		g.deps.Retire(to)
	}
}

// await returns the rules once the keyrings are open.
func (g *Guard) await(ctx context.Context) (*rules, error) {
	select {
	case <-g.ready:
		return g.rules.Load(), nil
	case <-ctx.Done():
		return nil, fault.Newf(fault.Unavailable, "this agent is starting, and has not read its gossip keys yet: %w", context.Cause(ctx))
	}
}

// Method returns how a connection to a server begins. hasTLS means that it uses TLS with certificates anyway.
func (g *Guard) Method(ctx context.Context, to Place, hasTLS bool) (Method, error) {
	if g == nil {
		return NoProof, nil
	}
	r, err := g.await(ctx)
	if err != nil {
		return NoProof, err
	}
	return r.method(to, hasTLS), nil
}
