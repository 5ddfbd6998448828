package lan

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"time"
)

// probeTime is the timeout for the leader's direct probe of a member that gossip reports as failed.
// It allows for one lost packet, and bounds how much longer a dead node stays in DNS answers.
const probeTime = 500 * time.Millisecond

// Reachable reports whether a node answers a direct ping. It also dials the node over TCP and gives up early if
// the connection is refused, which means that the process is dead. address is used if the pool lacks the node.
func (p *Pool) Reachable(ctx context.Context, name, address string) bool {
	ctx, cancel := context.WithTimeout(ctx, probeTime)
	defer cancel()
	known, ok := p.Member(name)
	if !ok {
		return p.absentReachable(ctx, name, address)
	}
	var wg sync.WaitGroup
	wg.Go(func() {
		conn, err := p.dial(ctx, known.AddrPort().String())
		switch {
		case err == nil:
			_ = conn.Close() // the connection was only a probe
		case errors.Is(err, syscall.ECONNREFUSED):
			cancel()
		}
	})
	_, err := p.PingAt(ctx, name, known.AddrPort())
	cancel()
	wg.Wait()
	return err == nil
}

// absentReachable pings a node that is not in the pool. The catalog stores no gossip ports, so the port is a guess. It tries this
// server's own gossip port, and any ports that the node's address used before this server restarted.
func (p *Pool) absentReachable(ctx context.Context, name, address string) bool {
	ip, err := netip.ParseAddr(address)
	if err != nil {
		return false
	}
	addrs := []netip.AddrPort{netip.AddrPortFrom(ip, p.Advertised().Port())}
	for _, r := range p.Previous() {
		if r.At.Addr() == ip && !slices.Contains(addrs, r.At) {
			addrs = append(addrs, r.At)
		}
	}
	if _, err = p.PingAt(ctx, name, addrs...); err == nil && len(addrs) == 1 {
		p.introduce(ctx, addrs[0])
	}
	return err == nil
}

// introducePause limits introduce, because a restored catalog may list thousands of absent nodes. They pass the news on by gossip.
const introducePause = time.Second

// introduce sends this pool's members to an agent that has answered a ping. A ping carries only recent gossip, so the agents of a lost
// cluster might otherwise never hear of its successor.
func (p *Pool) introduce(ctx context.Context, at netip.AddrPort) {
	last := p.introduced.Load()
	if (last == nil || time.Since(*last) >= introducePause) && p.introduced.CompareAndSwap(last, new(time.Now())) {
		_, _ = p.Pool.Join(ctx, []string{at.String()}, true) // the agent refuses until it has decided to follow
	}
}

func (p *Pool) dial(ctx context.Context, addr string) (net.Conn, error) {
	if p.network != nil {
		return p.network.Dial(ctx, addr)
	}
	var d net.Dialer
	return d.DialContext(ctx, "tcp", addr)
}
