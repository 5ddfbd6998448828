package dnsserver

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"runtime"
	"slices"
	"syscall"
	"time"

	"consul.internal/dnsserver/udp"
	"consul.internal/internal/cpu"
	"consul.internal/internal/fault"
	"consul.internal/internal/fdstore"
	"consul.internal/internal/tlsx"
	"consul.internal/model/condition"
	"go.uber.org/zap"
)

// listener holds the sockets of one address.
type listener struct {
	addr netip.AddrPort
	udp  []*udp.Socket
	tcp  net.Listener
}

func (l *listener) closeUDP() (err error) {
	for _, c := range l.udp {
		err = errors.Join(err, c.Close())
	}
	return err
}

// Binding a port that is in use is attempted bindTries times if the system chose the port, or if systemd may not have closed it yet.
// So is binding an extra MachinePort, which "consul status" opens for a moment to see whether it is free.
const (
	bindTries = 100
	bindPause = 10 * time.Millisecond
)

// binder takes sockets from the descriptor store, or binds and stores them.
type binder struct {
	network   Network // nil for the machine's
	store     *fdstore.Store
	log       *zap.Logger
	unpolled  bool // see udp.NewSocket
	inherited bool // a socket has come from the store
}

// bindAll opens either all sockets or none, apart from those of an extra MachinePort. It reports whether queries may already be queued
// on them. The caller holds s.mu.
func (s *Server) bindAll(ctx context.Context, cfg *Config) (inherited bool, _ error) {
	endpoints := cfg.endpoints(cpu.Cores())
	names := socketNames(endpoints)
	b := binder{network: s.deps.Network, store: s.deps.Sockets, log: s.deps.Logger, unpolled: len(names)-len(endpoints) < runtime.GOMAXPROCS(0)}
	removed, err := b.store.Retain(names...)
	b.warn(err)
	var all []*listener
	for i, e := range endpoints {
		l, err := b.listen(ctx, e)
		mayBecomeFree := removed || e.addr.Port() == 0 || e.extra
		for try := 1; errors.Is(err, syscall.EADDRINUSE) && mayBecomeFree && try < bindTries; try++ {
			s.pause(bindPause)
			l, err = b.listen(ctx, e)
		}
		if err != nil && e.extra {
			b.giveUp(slices.Concat(endpoints[:i], endpoints[i+1:]), err)
			s.machine.err = err
			continue
		}
		if err != nil {
			for _, l := range all {
				_, _ = l.tcp.Close(), l.closeUDP() // the listen error takes precedence
			}
			return false, err
		}
		if e.machine {
			s.machine.listener = *l
		}
		all = append(all, l)
	}
	for _, l := range all {
		l.tcp = s.limited(l.tcp, cfg)
		if len(l.udp) > 0 {
			s.listeners = append(s.listeners, l)
		} else { // DNS over TLS (RFC 7858) is served like TCP, and its handshake counts towards the idle timeout
			s.tlsListeners = append(s.tlsListeners, tlsx.NewListener(l.tcp, s.deps.TLS))
		}
	}
	return b.inherited, nil
}

func socketNames(endpoints []endpoint) (names []string) {
	for _, e := range endpoints {
		for i := range e.udp + 1 {
			names = append(names, e.name(i))
		}
	}
	return names
}

// giveUp reports that the extra MachinePort stays closed. It removes the sockets of that port from the store, where they would accept
// queries that nobody answers.
func (b *binder) giveUp(others []endpoint, cause error) {
	b.log.Error("the agent runs without the port that resolv.conf names; "+condition.ResolverPortTaken.Next(), zap.Error(cause))
	_, err := b.store.Retain(socketNames(others)...)
	b.warn(err)
}

func (b *binder) warn(err error) {
	if err != nil {
		b.log.Warn("DNS queries may be refused during the next restart; check NotifyAccess in the unit", zap.Error(err))
	}
}

func (b *binder) listen(ctx context.Context, e endpoint) (*listener, error) {
	if b.network != nil {
		return e.listenOn(ctx, b.network)
	}
	tcp, err := storedOrNew(b, e.name(0), net.FileListener, func() (net.Listener, error) {
		return e.options(false).Listen(ctx, "tcp"+e.family, e.addr.String())
	})
	if err != nil && e.udp == 0 {
		return nil, e.bindError("TLS", err)
	} else if err != nil {
		return nil, e.bindError("TCP", err)
	}
	l := &listener{addr: tcp.Addr().(*net.TCPAddr).AddrPort(), tcp: tcp}
	for i := range e.udp {
		c, err := b.listenUDP(ctx, e, l.addr.Port(), i+1)
		if err != nil {
			_, _ = tcp.Close(), l.closeUDP() // the listen error takes precedence
			return nil, e.bindError("UDP", err)
		}
		l.udp = append(l.udp, c)
	}
	return l, nil
}

// listenUDP opens the nth socket of an address. SO_REUSEPORT is set on the first socket only after it is bound.
// Binding therefore fails if another process is using the port, even if that process allows sharing.
func (b *binder) listenUDP(ctx context.Context, e endpoint, port uint16, n int) (*udp.Socket, error) {
	packets, err := storedOrNew(b, e.name(n), net.FilePacketConn, func() (net.PacketConn, error) {
		return e.options(n > 1).ListenPacket(ctx, "udp"+e.family, netip.AddrPortFrom(e.addr.Addr(), port).String())
	})
	if err != nil {
		return nil, err
	}
	c := packets.(*net.UDPConn)
	_ = c.SetReadBuffer(udpReadBuffer)   // limited by net.core.rmem_max
	_ = c.SetWriteBuffer(udpWriteBuffer) // limited by net.core.wmem_max
	raw, err := c.SyscallConn()
	if err == nil && e.udp > 1 {
		err = udp.ReusePort(raw)
	}
	if err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return udp.NewSocket(c, b.unpolled)
}

func (e endpoint) options(reusePort bool) *net.ListenConfig {
	return &net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) (err error) {
		if e.shared {
			err = udp.FreeBind(c)
		}
		if reusePort && err == nil {
			err = udp.ReusePort(c)
		}
		return err
	}}
}

// storedOrNew returns the stored socket with the given name. If there is no such socket, it binds and stores a new one.
func storedOrNew[S io.Closer](b *binder, name string, fromFile func(*os.File) (S, error), bind func() (S, error)) (socket S, _ error) {
	f, err := b.store.Get(name)
	if err != nil {
		return socket, err
	}
	if f != nil {
		defer f.Close()
		b.inherited = true
		return fromFile(f)
	}
	if socket, err = bind(); err == nil {
		b.warn(b.store.Put(name, io.Closer(socket).(syscall.Conn)))
	}
	return socket, err
}

// bindError annotates a bind error with its likely cause and a suggested fix.
func (e endpoint) bindError(transport string, err error) error {
	if e.extra { // no key has asked for the port, so no key helps
		return err
	}
	hint, kind := "", fault.Unavailable
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		hint, kind = ": another process uses the port; stop it, or choose another port or address with ports.dns or addresses.dns", fault.Conflict
	case errors.Is(err, syscall.EACCES):
		hint, kind = ": ports below 1024 need the capability CAP_NET_BIND_SERVICE, or choose a higher port with ports.dns", fault.Denied
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		hint, kind = ": no interface of this machine has the address; see addresses.dns and client_addr", fault.Invalid
	}
	return fault.With(kind, fmt.Errorf("cannot serve DNS on %s over %s (ports.dns, addresses.dns): %w%s", e.addr, transport, err, hint))
}
