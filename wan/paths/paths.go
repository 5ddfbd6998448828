package paths

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"consul.internal/gossip"
	"consul.internal/internal/tasks"
	"consul.internal/model/reach"
	"consul.internal/rpc/link"
)

// Config describes this server.
type Config struct {
	Datacenter string
	Self       netip.AddrPort // this server's address in the WAN pool
}

// Port is the server port; see wire.Mux.
type Port interface {
	Paths() net.Listener
	DialPaths(ctx context.Context, datacenter, addr string) (net.Conn, error)
	ServeForwarded(net.Conn)
	CheckSender(c net.Conn, datacenter string) (linked bool, err error)
	AdmitForwarding(context.Context, net.Conn) error
}

type Deps struct {
	Port   Port
	Links  *link.Links
	Logger *zap.Logger
}

const (
	// inboxSize limits the incoming packets queued for the pool, and queueSize the outgoing packets queued for one connection. Both
	// are large because all members answer a keyring query at once.
	inboxSize = 1024
	queueSize = 1024
	// maxResyncs is the capacity of the Resync channel.
	maxResyncs = 64
)

// Paths routes the traffic of one server.
type Paths struct {
	cfg     Config
	deps    Deps
	table   atomic.Pointer[table]
	border  atomic.Pointer[gossip.Border] // nil until SetPool
	plain   atomic.Pointer[network]       // nil until the pool has opened its port
	packets chan packet                   // incoming gossip packets for this server's pool
	streams chan net.Conn                 // incoming gossip streams for this server's pool
	resync  chan netip.AddrPort

	ctx    context.Context
	cancel context.CancelFunc
	tasks  tasks.Group

	udp reach.Table // fails for a member while its packets take the server port, because UDP does not pass

	mu      sync.Mutex // guards the fields below
	senders map[hop]*sender
	heard   map[netip.AddrPort]time.Time // when a member's last UDP packet arrived
	blocked map[netip.AddrPort]bool      // members that do not answer over UDP
	deaf    map[netip.AddrPort]time.Time // when a member last said that it gets no UDP packets from this server
	failed  map[netip.AddrPort]time.Time // when Route may retry a member after forwarding to it failed
}

// New returns Paths that know no members yet.
func New(cfg Config, deps Deps) *Paths {
	p := &Paths{
		cfg: cfg, deps: deps, packets: make(chan packet, inboxSize), streams: make(chan net.Conn),
		resync: make(chan netip.AddrPort, maxResyncs), senders: map[hop]*sender{}, heard: map[netip.AddrPort]time.Time{},
		blocked: map[netip.AddrPort]bool{}, deaf: map[netip.AddrPort]time.Time{}, failed: map[netip.AddrPort]time.Time{},
	}
	p.table.Store(new(table))
	p.ctx, p.cancel = context.WithCancel(context.Background())
	return p
}

// Open starts accepting connections from other servers.
func (p *Paths) Open(context.Context) error {
	p.tasks.Go(func() {
		for {
			c, err := p.deps.Port.Paths().Accept()
			if err != nil {
				return
			}
			if !p.tasks.Go(func() { p.serve(c) }) {
				_ = c.Close() // nothing was sent
			}
		}
	})
	return nil
}

// Close ends all connections.
func (p *Paths) Close() error {
	p.tasks.Stop()
	p.cancel()
	err := p.deps.Port.Paths().Close()
	p.tasks.Wait()
	return err
}

func (p *Paths) Links() *link.Links { return p.deps.Links }

// Resync returns a channel of members that have become reachable through their server port. These members have missed this server's
// gossip, so the pool exchanges state with them.
func (p *Paths) Resync() <-chan netip.AddrPort { return p.resync }
