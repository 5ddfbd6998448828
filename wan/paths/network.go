package paths

import (
	"bytes"
	"context"
	"errors"
	"net"
	"net/netip"
	"sync"
	"time"

	"consul.internal/gossip"
	"consul.internal/internal/sleep"
)

// acceptPause is the delay after an error of the gossip listener, such as too many open files.
const acceptPause = 50 * time.Millisecond

// network is the WAN pool's gossip.Network. It extends the plain network with tunneling over links and server ports.
type network struct {
	gossip.Network
	p   *Paths
	udp net.PacketConn
}

// Wrap returns the network that the WAN pool uses in place of plain.
func (p *Paths) Wrap(plain gossip.Network) gossip.Network { return &network{Network: plain, p: p} }

func (n *network) Dial(ctx context.Context, addr string) (net.Conn, error) {
	if to, err := netip.ParseAddrPort(addr); err == nil {
		if ways, plain := n.p.hops(to); !plain {
			c, err := n.p.open(ctx, ways, header{Kind: kindGossip, To: encode(to)})
			if err != nil { // return a net.OpError, so that the gossip library does not log a local fault
				return nil, &net.OpError{Op: "dial", Net: "tcp", Addr: net.TCPAddrFromAddrPort(to), Err: err}
			}
			return c, nil
		}
	}
	return n.Network.Dial(ctx, addr)
}

// socketReader runs the goroutine that reads from the underlying socket. Both listener and packetConn embed it.
type socketReader struct {
	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup
}

func (m *socketReader) start(read func() error) {
	m.ctx, m.cancel = context.WithCancel(context.Background())
	m.wg.Go(func() {
		for m.ctx.Err() == nil && !errors.Is(read(), net.ErrClosed) {
		}
	})
}

func (m *socketReader) stop(closePlain func() error) error {
	m.cancel()
	defer m.wg.Wait()
	return closePlain()
}

type listener struct {
	net.Listener
	socketReader
	streams chan net.Conn
}

func (n *network) Listen(ctx context.Context, addr string) (net.Listener, error) {
	plain, err := n.Network.Listen(ctx, addr)
	if err != nil {
		return nil, err
	}
	l := &listener{Listener: plain, streams: n.p.streams}
	l.start(func() error {
		c, err := plain.Accept()
		if err != nil {
			sleep.For(l.ctx, acceptPause)
			return err
		}
		select {
		case l.streams <- c:
			return nil
		case <-l.ctx.Done():
			return c.Close()
		}
	})
	return l, nil
}

func (l *listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.streams:
		return c, nil
	case <-l.ctx.Done():
		return nil, net.ErrClosed
	}
}

func (l *listener) Close() error { return l.stop(l.Listener.Close) }

// packetConn implements the part of net.PacketConn that the pool uses. It does not support deadlines.
type packetConn struct {
	net.PacketConn
	socketReader
	p *Paths
}

func (n *network) ListenPacket(ctx context.Context, addr string) (net.PacketConn, error) {
	plain, err := n.Network.ListenPacket(ctx, addr)
	if err != nil {
		return nil, err
	}
	n.p.plain.Store(&network{n.Network, n.p, plain})
	c, buf := &packetConn{PacketConn: plain, p: n.p}, make([]byte, maxPacket+1)
	c.start(func() error {
		size, from, err := plain.ReadFrom(buf)
		if udp, ok := from.(*net.UDPAddr); ok && err == nil {
			at := netip.AddrPortFrom(udp.AddrPort().Addr().Unmap(), udp.AddrPort().Port())
			n.p.heardFrom(at)
			select {
			case n.p.packets <- packet{peer: at, data: bytes.Clone(buf[:size])}:
			case <-c.ctx.Done():
			}
		}
		return err
	})
	return c, nil
}

func (c *packetConn) ReadFrom(b []byte) (int, net.Addr, error) {
	select {
	case pk := <-c.p.packets:
		return copy(b, pk.data), net.UDPAddrFromAddrPort(pk.peer), nil
	case <-c.ctx.Done():
		return 0, nil, net.ErrClosed
	}
}

func (c *packetConn) WriteTo(b []byte, addr net.Addr) (int, error) {
	udp, ok := addr.(*net.UDPAddr)
	if !ok || len(b) > maxPacket {
		return c.PacketConn.WriteTo(b, addr)
	}
	pk := packet{peer: encode(udp.AddrPort()).decode(), data: bytes.Clone(b)}
	if pk.peer == c.p.cfg.Self && gossip.IsPlaceholder(pk.peer.Addr()) { // the pool answers its own queries
		c.p.put(pk)
		return len(b), nil
	}
	ways, plain := c.p.hops(pk.peer)
	c.p.spread(pk, ways)
	return len(b), c.p.send(pk, ways, plain)
}

func (c *packetConn) Close() error { return c.stop(c.PacketConn.Close) }
