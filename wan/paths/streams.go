package paths

import (
	"context"
	"io"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"consul.internal/gossip"
	"consul.internal/internal/fault"
	"consul.internal/internal/roundtrip"
	"consul.internal/rpc/link"
	"consul.internal/rpc/wire"
)

const (
	// openTimeout bounds the setup of an accepted connection, including finding the next hop.
	openTimeout = 5 * time.Second
	// hopDelay is how long to try one of several possible next hops before also trying the next.
	hopDelay = 2 * time.Second
	// routePause is how long Route fails fast after forwarding has failed. A membership change ends the pause early. The router
	// retries several times a second, and each attempt may cost a TLS handshake with every server of a hub.
	routePause = 2 * time.Second
)

var errNoPath = fault.Newf(fault.Unavailable, "no link leads to that server: see \"consul federation status\"")

// Route implements wire.Deps.Route. It connects to the server that federation.Router has chosen, over a link or through a hub. It
// returns nil, nil if the caller should dial addr directly.
func (p *Paths) Route(ctx context.Context, datacenter, addr string) (net.Conn, error) {
	m := p.table.Load().byPlace[place{datacenter, addr}]
	if m == nil || datacenter == p.cfg.Datacenter {
		return nil, nil
	}
	if l := p.linkTo(m); l != nil {
		return l.Open(ctx)
	}
	if p.mayDial(m) {
		return nil, nil
	}
	if p.inBranch() || p.deps.Links.IsBranch(datacenter) {
		return nil, errNoPath
	}
	p.mu.Lock()
	until := p.failed[m.gossip]
	p.mu.Unlock()
	if time.Now().Before(until) {
		return nil, errNoPath
	}
	ways, _ := p.hops(m.gossip)
	began := time.Now()
	c, err := p.open(ctx, ways, header{Kind: kindServer, To: encode(m.gossip)})
	if err == nil {
		roundtrip.Connected(ctx, time.Since(began))
	} else if len(ways) > 0 {
		p.mu.Lock()
		p.failed[m.gossip] = time.Now().Add(routePause)
		p.mu.Unlock()
	}
	return c, err
}

// open tries each next hop in ways until it reaches the server h.To. An attempt continues beside the later ones, because the path may
// be far, and so need longer than hopDelay.
func (p *Paths) open(ctx context.Context, ways []hop, h header) (net.Conn, error) {
	type attempt struct {
		c   net.Conn
		err error
	}
	ctx, cancel := context.WithCancel(ctx)
	ended, running := make(chan attempt), 0
	var attempts sync.WaitGroup
	defer attempts.Wait()
	defer func() {
		cancel()
		for range running {
			if late := <-ended; late.err == nil {
				_ = late.c.Close() // nothing was sent that could be lost
			}
		}
	}()
	err := errNoPath
	for len(ways) > 0 || running > 0 {
		var next <-chan time.Time
		if len(ways) > 0 {
			way := ways[0]
			attempts.Go(func() {
				c, err := p.begin(ctx, way, h)
				ended <- attempt{c, err}
			})
			ways, running, next = ways[1:], running+1, time.After(hopDelay)
		}
		select {
		case <-next:
		case a := <-ended:
			running, err = running-1, a.err
			if err == nil || ctx.Err() != nil {
				return a.c, err
			}
		}
	}
	return nil, err
}

// begin opens a connection to the next hop and sends the header. For every kind except kindPackets, it then waits for the one-byte
// reply.
func (p *Paths) begin(ctx context.Context, way hop, h header) (net.Conn, error) {
	if !p.carries(way.link, h.Kind) {
		return nil, errNoPath
	}
	var c net.Conn // not a named result: "return nil" would race with the AfterFunc that closes c
	var err error
	if way.link == nil {
		c, err = p.deps.Port.DialPaths(ctx, way.datacenter, way.addr)
	} else if c, err = way.link.Open(ctx); err == nil {
		_, _ = c.Write([]byte{wire.FirstPaths}) // on error, writing the header fails too
	}
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { _ = c.Close() })
	h.From = encode(p.cfg.Self)
	answer := []byte{reached}
	err = h.write(c, p.cfg.Datacenter)
	if h.Kind != kindServer {
		link.CountAsGossip(c)
	}
	if err == nil && h.Kind != kindPackets {
		_, err = io.ReadFull(c, answer)
	}
	if !stop() || err != nil || answer[0] != reached {
		_ = c.Close() // nothing was sent that could be lost
		return nil, errNoPath
	}
	if h.Kind == kindGossip && p.crosses(way.link) {
		return p.border.Load().Dialed(neighbor(way.link), c), nil
	}
	return c, nil
}

// serve handles an incoming connection from another server.
func (p *Paths) serve(c net.Conn) {
	ctx, cancel := context.WithTimeout(p.ctx, openTimeout)
	defer cancel()
	stop := context.AfterFunc(ctx, func() { _ = c.Close() })
	h, datacenter, err := readHeader(c)
	linked := false
	if err == nil {
		linked, err = p.deps.Port.CheckSender(c, datacenter)
	}
	if isGossip := h.Kind == kindPackets || h.Kind == kindGossip; err == nil && !isGossip {
		err = p.deps.Port.AdmitForwarding(ctx, c)
	}
	if !stop() || err != nil {
		p.deps.Logger.Debug("refused a connection for gossip or forwarding", zap.Stringer("from", c.RemoteAddr()), zap.Error(err))
		_ = c.Close() // the peer reports the failure
		return
	}
	if h.Kind != kindServer {
		link.CountAsGossip(c)
	}
	switch {
	case !p.carries(link.Carrying(c), h.Kind):
		_ = c.Close() // the peer reports the failure
	case h.Kind == kindPackets:
		p.receive(c, h.From.decode(), linked)
	case h.To.decode() == p.cfg.Self:
		p.deliver(ctx, c, h.Kind)
	default:
		p.forward(ctx, c, h, linked)
	}
}

// confirm tells the sender of an incoming connection that it has reached its target. It returns the connection to use from then on.
func (p *Paths) confirm(c net.Conn) net.Conn {
	_, _ = c.Write([]byte{reached}) // on error, the next read fails too
	if l := link.Carrying(c); p.crosses(l) {
		return p.border.Load().Accepted(neighbor(l), c)
	}
	return c
}

// deliver hands a connection to this server's pool or server port.
func (p *Paths) deliver(ctx context.Context, c net.Conn, k kind) {
	c = p.confirm(c)
	if k == kindServer {
		p.deps.Port.ServeForwarded(c)
		return
	}
	select {
	case p.streams <- c:
	case <-ctx.Done():
		_ = c.Close() // the pool is not open
	}
}

// onward is like Paths.hops, but for a packet or connection that this server forwards. linked says whether the traffic arrived over
// a federation link. Forwarded traffic must arrive or leave over a link. A branch forwards nothing.
func (p *Paths) onward(to netip.AddrPort, hops uint8, linked bool) (ways []hop, plain bool) {
	if hops >= maxHops || p.inBranch() || (!linked && !gossip.IsPlaceholder(to.Addr())) {
		return nil, false
	}
	ways, plain = p.hops(to)
	if !linked {
		return slices.DeleteFunc(ways, func(way hop) bool { return way.link == nil }), false
	}
	return ways, plain && p.table.Load().byGossip[to] != nil
}

// forward connects c to the server h.To, and copies data in both directions until either side closes.
func (p *Paths) forward(ctx context.Context, c net.Conn, h header, linked bool) {
	defer c.Close() // nothing is left to send
	to := h.To.decode()
	ways, plain := p.onward(to, h.Hops, linked)
	h.Hops++
	var next net.Conn
	var err error
	switch n, m := p.plain.Load(), p.table.Load().byGossip[to]; {
	case plain && h.Kind == kindGossip && n != nil:
		next, err = n.Network.Dial(ctx, to.String())
	case plain && m != nil: // Send a forwarding header, so that the original sender does not gain the rights of this server's certificate.
		next, err = p.open(ctx, []hop{m.hop()}, h)
	default:
		next, err = p.open(ctx, ways, h)
	}
	if err != nil {
		_, _ = c.Write([]byte{unreached}) // on error, closing c also signals the failure
		return
	}
	c = p.confirm(c)
	end := func() {
		_ = c.Close() // each Close ends one direction of the copy
		_ = next.Close()
	}
	defer context.AfterFunc(p.ctx, end)()
	var wg sync.WaitGroup
	for _, ends := range [][2]net.Conn{{c, next}, {next, c}} {
		wg.Go(func() {
			defer end()
			_, _ = io.Copy(ends[0], ends[1]) // the two ends notice the error
		})
	}
	wg.Wait()
}
