package gossip

import (
	"context"
	"net/netip"
	"slices"
	"strings"
	"sync"
)

// AgentPool is a Pool that retries joining until it succeeds and parses its members' tags.
// Packages lan and wan embed it.
type AgentPool struct {
	*Pool
	joiner *Joiner

	ctx       context.Context
	cancel    context.CancelFunc
	joining   context.Context // canceled by Leave
	stopJoin  context.CancelFunc
	wg        sync.WaitGroup
	closeOnce sync.Once
	closeErr  error
}

// NewAgentPool returns a pool that does nothing until Open is called.
func NewAgentPool(cfg Config, deps Deps, find Resolver, s Search) (*AgentPool, error) {
	if find.Lookup == nil {
		find.Lookup = SystemLookup
	}
	pool, err := New(cfg, deps)
	if err != nil {
		return nil, err
	}
	return &AgentPool{Pool: pool, joiner: NewJoiner(pool, find, s, deps.Logger)}, nil
}

// Open binds the ports and starts joining the pool in the background.
func (p *AgentPool) Open(ctx context.Context) error {
	if err := p.Pool.Open(ctx); err != nil {
		return err
	}
	p.ctx, p.cancel = context.WithCancel(context.WithoutCancel(ctx))
	p.joining, p.stopJoin = context.WithCancel(p.ctx)
	p.GoUntilLeave(p.joiner.Run)
	return nil
}

// Go runs f in a goroutine. Close cancels its context and waits for it. Call Go after Open.
func (p *AgentPool) Go(f func(context.Context)) { p.wg.Go(func() { f(p.ctx) }) }

// GoUntilLeave is like Go, but Leave cancels the context too.
func (p *AgentPool) GoUntilLeave(f func(context.Context)) { p.wg.Go(func() { f(p.joining) }) }

// Close shuts down without announcing a leave, so other members see this agent as failed.
func (p *AgentPool) Close() error {
	p.closeOnce.Do(func() {
		if p.cancel != nil {
			p.stopJoin()
			p.cancel()
		}
		p.closeErr = p.Pool.Close()
		p.wg.Wait()
	})
	return p.closeErr
}

// Join exchanges state with the agents named by items, which use retry_join syntax. It returns
// how many answered, and an error only if none did.
func (p *AgentPool) Join(ctx context.Context, items []string) (int, error) {
	return p.joiner.Join(ctx, items)
}

// GaveUp returns a channel that receives an error once the join attempts are exhausted.
func (p *AgentPool) GaveUp() <-chan error { return p.joiner.GaveUp() }

// Leave stops any join attempts and announces that this agent is leaving.
func (p *AgentPool) Leave(ctx context.Context) error {
	if p.stopJoin != nil {
		p.stopJoin()
	}
	return p.Pool.Leave(ctx)
}

// Members returns all members regardless of status, sorted by name.
func (p *AgentPool) Members() []AgentMember {
	known := p.Pool.Members()
	out := make([]AgentMember, len(known))
	for i, m := range known {
		out[i] = ReadAgent(m)
	}
	return out
}

// Servers returns all server members regardless of status, sorted by name. It scans all members, but
// avoids copying the tags of client agents.
func (p *AgentPool) Servers() []ServerMember {
	var out []ServerMember
	for _, m := range p.serfMembers() {
		if m.Tags["role"] != RoleServer {
			continue
		}
		if s, err := ParseServer(fromSerf(m)); err == nil {
			out = append(out, s)
		}
	}
	slices.SortFunc(out, func(a, b ServerMember) int { return strings.Compare(a.Name, b.Name) })
	return out
}

// ClientsWithoutKeyProof returns the sorted names of the client agents for which LacksKeyProof holds.
func (p *AgentPool) ClientsWithoutKeyProof() (names []string) {
	for _, m := range p.serfMembers() {
		if m.Tags[TagKey] == "" && m.Tags["role"] != RoleServer && LacksKeyProof(NoKeyProof, m.Tags["build"], fromSerf(m).Status) {
			names = append(names, m.Name)
		}
	}
	slices.Sort(names)
	return names
}

// Local returns this agent's own member record.
func (p *AgentPool) Local() AgentMember { return ReadAgent(p.Pool.Local()) }

// Searching reports whether the initial retry_join is still in progress; Joiner.Searching has the details.
func (p *AgentPool) Searching() bool { return p.joiner.Searching() }

// JoinAddresses returns the addresses that retry_join resolved to in the last join attempt.
func (p *AgentPool) JoinAddresses() []netip.AddrPort {
	if targets := p.joiner.targets.Load(); targets != nil {
		return addressesOf(*targets)
	}
	return nil
}
