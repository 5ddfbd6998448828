package link

import (
	"context"
	"crypto/rand"
	"net"
	"net/netip"
	"net/url"
	"sync"
	"sync/atomic"

	"go.uber.org/zap"

	"consul.internal/internal/notify"
	"consul.internal/internal/tlsx"
)

// Peer is a server at one end of a link.
type Peer struct {
	Datacenter string
	ID         string
	Name       string
	Gossip     netip.AddrPort // its address in the WAN pool
}

type Config struct {
	Self Peer
	// Hubs holds the entries of federation.link, each as "host:port". If it is empty, the server only accepts links.
	Hubs []string
}

type Deps struct {
	TLS *tlsx.Protocol
	// Dial opens a TCP connection.
	Dial   func(ctx context.Context, addr string) (net.Conn, error)
	Lookup func(ctx context.Context, host string) ([]netip.Addr, error)
	// Proxy returns the HTTP proxy for a URL, or nil for a direct connection. The field is set only if Dial uses the real network.
	Proxy func(*url.URL) (*url.URL, error)
	// Serve takes a stream that the other end has opened. It may block for a few seconds.
	Serve  func(net.Conn)
	Logger *zap.Logger
	// IsBranch reports whether a datacenter, which may be the local one, is a branch. It is nil unless identity_dir is set.
	IsBranch func(datacenter string) bool
	// Learned returns the addresses of the hubs that were saved from Links.HubAddresses, the newest first. IsRevoked reports whether
	// a server is revoked. Both are nil unless identity_dir is set, and must not block.
	Learned   func() map[string][]string
	IsRevoked func(Server) bool
}

// Links holds the links that a server has dialed or accepted.
type Links struct {
	cfg     Config
	deps    Deps
	process string // random ID that distinguishes processes with the same node ID
	ctx     context.Context
	cancel  context.CancelFunc
	wg      sync.WaitGroup
	changed chan struct{}
	wake    chan struct{} // wakes the dial loop, keep
	index   atomic.Pointer[index]

	mu    sync.Mutex // guards the fields below
	links map[key]*Link
	dialer
	reports
}

// index is an immutable snapshot of the current links, for lock-free reads.
type index struct {
	all      []*Link
	byGossip map[netip.AddrPort][]*Link
}

// key identifies a link. Two servers that dial each other have two links.
type key struct {
	datacenter, id string
	incoming       bool
}

// New returns a Links that can accept links immediately. It does not dial until Open is called.
func New(cfg Config, deps Deps) *Links {
	s := &Links{
		cfg: cfg, deps: deps, process: rand.Text(), links: map[key]*Link{},
		changed: make(chan struct{}, 1), wake: make(chan struct{}, 1), dialer: newDialer(cfg.Hubs), reports: newReports(),
	}
	s.index.Store(new(index))
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s
}

// Open starts dialing the hubs.
func (s *Links) Open(context.Context) error {
	for _, e := range s.entries {
		s.wg.Go(func() { s.resolve(e) })
	}
	if s.Dials() {
		s.wg.Go(s.keep)
	}
	return nil
}

// Close closes all links.
func (s *Links) Close() error {
	s.mu.Lock()
	s.cancel()
	s.mu.Unlock()
	s.wg.Wait()
	return nil
}

// Dials reports whether federation.link is configured on this server.
func (s *Links) Dials() bool { return len(s.cfg.Hubs) > 0 }

// All returns the current links, including unresponsive ones. The slice must not be modified.
func (s *Links) All() []*Link { return s.index.Load().all }

// To returns a responsive link to the server with the given WAN gossip address, or nil.
func (s *Links) To(gossip netip.AddrPort) *Link {
	for _, l := range s.index.Load().byGossip[gossip] {
		if l.Up() {
			return l
		}
	}
	return nil
}

// Changed signals that a link was established or lost, became unresponsive, or recovered.
func (s *Links) Changed() <-chan struct{} { return s.changed }

func (s *Links) notify() {
	notify.Signal(s.changed)
	notify.Signal(s.wake)
}

// add starts a link on an established connection, in place of an earlier one to the same server. The caller holds s.mu.
func (s *Links) add(c net.Conn, l *Link) error {
	if err := s.ctx.Err(); err != nil {
		return err
	}
	if err := l.start(s.ctx, c); err != nil {
		return err
	}
	if old := s.links[l.key()]; old != nil {
		old.cancel(errReplaced)
		s.noteLoss(old, errReplaced)
	}
	s.links[l.key()] = l
	s.publish()
	s.logEstablished(l)
	s.wg.Go(func() {
		err := l.run(s.deps.Serve, s.notify)
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.links[l.key()] == l {
			delete(s.links, l.key())
			s.publish()
			s.noteLoss(l, err)
		}
	})
	return nil
}

// publish rebuilds s.index from s.links, and signals the change. The caller holds s.mu.
func (s *Links) publish() {
	x := &index{byGossip: make(map[netip.AddrPort][]*Link, len(s.links))}
	for _, l := range s.links {
		x.all, x.byGossip[l.Peer.Gossip] = append(x.all, l), append(x.byGossip[l.Peer.Gossip], l)
	}
	s.index.Store(x)
	s.notify()
}
