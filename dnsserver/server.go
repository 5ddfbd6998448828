package dnsserver

import (
	"context"
	"crypto/tls"
	"errors"
	"math/rand/v2"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/miekg/dns"
	"go.uber.org/zap"

	"consul.internal/agent/usage"
	"consul.internal/dnsserver/authdns"
	"consul.internal/dnsserver/failing"
	"consul.internal/dnsserver/limit"
	"consul.internal/dnsserver/observe"
	"consul.internal/dnsserver/recurse"
	"consul.internal/dnsserver/transfer"
	"consul.internal/internal/audit"
	"consul.internal/internal/boottime"
	"consul.internal/internal/connlimit"
	"consul.internal/internal/fault"
	"consul.internal/internal/fdstore"
	"consul.internal/internal/logx"
	"consul.internal/internal/metrics"
	"consul.internal/model/clientnet"
	"consul.internal/model/roster"
	"consul.internal/rpc"
	"consul.internal/view"
)

// Deps holds the dependencies of a Server. The caller owns and closes them.
type Deps struct {
	Source authdns.Source
	Logger *zap.Logger
	// Clock expires packed answers, and keeps counting while the machine is suspended. If nil, the system clock is used.
	Clock   boottime.Clock
	Shuffle authdns.Shuffle                                  // nil means math/rand
	Random  func() uint64                                    // seeds weighted picks; nil means math/rand
	Execute authdns.Execute                                  // runs prepared queries
	Hides   func(ctx context.Context, service string) bool   // reports whether ACLs hide a service; nil without ACLs
	Virtual func(datacenter string, endpoints *view.Service) // called when a virtual IP is answered; must not block
	Far     func() bool                                      // reports whether the servers are too far for QueryTimeout; nil on a server
	Agent   authdns.Agent
	// Datacenters lists the datacenters for names that span them.
	Datacenters roster.Source
	// Services lists the local datacenter's services for DNS-SD browsing (see authdns.Options).
	Services func(context.Context) (names []string, stale bool, err error)
	// Near supplies node distances when Config.Sort is "near"; see authdns.Options.Near.
	Near func() func(node string) (distance float64, known bool)
	// Dial connects to recursors. If nil, a udp.Dialer is used.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// Network has the addresses to listen on. If nil, the machine's network is used.
	Network Network
	// Transfer sends the zone to secondaries over the server's connections. It is nil on a client
	// agent, which does not have the whole zone.
	Transfer *transfer.Server
	// Caller forwards DNS updates and NOTIFY messages to the servers.
	Caller rpc.Caller
	// Lookups records the names that clients ask for. It is optional.
	Lookups *usage.Table
	// Audit records DNS updates. It is nil unless audit.enabled is set.
	Audit *audit.Log
	// Sockets keeps the sockets open across a restart. It is nil without systemd.
	Sockets *fdstore.Store
	// Loaded reports whether Source knows the local datacenter's names. It is required with Sockets.
	Loaded func() bool
	// PackedBytes is the memory for the answers of the fast path; 0 keeps the default.
	PackedBytes int
	// TLS is required if Config.TLSAddrs is not empty.
	TLS *tls.Config
	// Identity and Version identify the server in dnstap frames.
	Identity, Version string
	Metrics           *metrics.Registry
}

// Server answers DNS queries over UDP, TCP and TLS. Other transports can use it through Direct.
type Server struct {
	deps Deps
	live atomic.Pointer[live]
	// recursor resolves names outside the zone. It refuses all clients if no upstream is
	// configured.
	recursor *recurse.Recursor
	count    counters
	history  observe.History
	failing  *failing.Table
	timers   timers
	guards   guards
	cuts     cutCounts
	updates  updates
	notifies notifies
	fast     *fast // nil if the source does not report changes
	probe    probe
	panicLog logx.Throttle

	routeLog       logx.Throttles[uint64] // by route ID
	passThroughLog logx.Throttle
	transferLog    logx.Throttle

	ctx        context.Context // parent context of all queries
	cancel     context.CancelCauseFunc
	queue      *limit.Queue[udpQuery] // UDP queries for the slow path
	tcpWaiting chan struct{}          // semaphore for TCP queries waiting on the network; capacity maxTCPWaiting
	bufs       sync.Pool              // *[]byte of udpBuffer bytes
	largeBufs  sync.Pool              // *[]byte of dns.MaxMsgSize bytes, for replies over TCP

	mu           sync.RWMutex
	listeners    []*listener
	tlsListeners []net.Listener // DNS-over-TLS listeners
	machine      machinePort
	conns        map[net.Conn]struct{}
	closing      bool
	lastRead     time.Time // time at which a closing server stops reading

	readers sync.WaitGroup // goroutines reading UDP sockets or accepting connections
	queries sync.WaitGroup // goroutines serving UDP queries or TCP connections
	sampler sync.WaitGroup // the keepHistory and watchZones goroutines
}

// live is the part of a Server that Reload replaces.
type live struct {
	cfg    Config
	entry  *entryNetworks
	zone   *authdns.Zone
	packed *fastState // nil disables the fast path
	// observer is nil before Open, and if neither query log nor dnstap is configured.
	observer *observe.Observer
}

// New returns a Server that is not listening yet.
func New(cfg Config, deps Deps) (*Server, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	if deps.Source == nil || deps.Logger == nil {
		return nil, fault.Newf(fault.Invalid, "bug: dnsserver: Deps.Source and Deps.Logger are required")
	}
	if len(cfg.TLSAddrs) > 0 && deps.TLS == nil {
		return nil, fault.Newf(fault.Invalid,
			"ports.dns_tls is set, but there is no TLS certificate for it: set cert_file and key_file in tls.https or tls.defaults")
	}
	s := &Server{
		deps:       deps,
		guards:     newGuards(cfg.CookieSecret),
		updates:    newUpdates(),
		notifies:   newNotifies(),
		failing:    failing.NewTable(),
		fast:       newFast(deps.Source, deps.Clock),
		timers:     newTimers(deps.Metrics),
		queue:      limit.NewQueue[udpQuery](cfg.Limits.UDPInFlight, cfg.Limits.UDPBurst),
		tcpWaiting: make(chan struct{}, maxTCPWaiting),
		conns:      map[net.Conn]struct{}{},
	}
	s.bufs.New = func() any { b := make([]byte, udpBuffer); return &b }
	s.largeBufs.New = func() any { b := make([]byte, dns.MaxMsgSize); return &b }
	s.probe.query = newProbeQuery()
	s.count.top = observe.NewTop()
	s.ctx, s.cancel = context.WithCancelCause(context.Background())
	var err error
	s.recursor, err = recurse.New(cfg.Recursion, recurse.Deps{Logger: deps.Logger, Context: s.ctx, Dial: deps.Dial, StillRouted: s.stillRouted})
	if err != nil {
		return nil, err
	}
	s.live.Store(s.compile(cfg, nil))
	s.publish(deps.Metrics)
	return s, nil
}

func (s *Server) compile(cfg Config, networks []clientnet.Network) *live {
	opt := cfg.options()
	opt.EntryNetworks = networks
	opt.Execute, opt.Datacenters, opt.Services = s.deps.Execute, s.deps.Datacenters, s.deps.Services
	opt.Hides, opt.Far, opt.Agent = s.deps.Hides, s.deps.Far, s.deps.Agent
	opt.Random, opt.Virtual = s.deps.Random, s.deps.Virtual
	if s.fast != nil {
		opt.Datacenters = s.listDatacenters
	}
	if cfg.Sort == sortNear {
		opt.Near = s.deps.Near
	}
	shuffle := s.deps.Shuffle
	if shuffle == nil {
		shuffle = rand.Shuffle
	}
	entry := &entryNetworks{list: networks}
	return &live{cfg: cfg, entry: entry, zone: authdns.New(opt, s.deps.Source, shuffle), packed: s.newPacked(&cfg, opt)}
}

// Open binds all addresses and serves them in the background. If an address other than an extra MachinePort cannot be bound,
// it closes the sockets opened so far and returns the error.
func (s *Server) Open(ctx context.Context) error {
	cfg := &s.live.Load().cfg
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closing || len(s.listeners) > 0 {
		return fault.Newf(fault.Conflict, "bug: the DNS server cannot be opened, because it is already open or closed")
	}
	if err := s.configureTransfers(cfg); err != nil {
		return err
	}
	observer, err := s.openObserver(cfg)
	if err != nil {
		return err
	}
	inherited, err := s.bindAll(ctx, cfg)
	if err != nil {
		_ = observer.Close() // the original error takes precedence
		return err
	}
	live := *s.live.Load()
	live.observer = observer
	s.live.Store(&live)
	s.recursor.Listening(s.ownAddrs())
	s.count.listeners.Store(new(s.listeners))
	first := s.sample()
	first.Restarted = inherited
	s.history.Add(first)
	s.sampler.Go(s.keepHistory)
	if s.fast != nil {
		s.sampler.Go(s.watchZones)
	}
	s.readers.Go(func() {
		if inherited {
			s.awaitLoaded()
		}
		s.startReaders()
	})
	return nil
}

func (s *Server) startReaders() {
	for _, p := range s.listeners {
		for _, c := range p.udp {
			s.readers.Go(func() { s.serveUDP(c) })
		}
		s.readers.Go(func() { s.serveTCP(p.tcp) })
	}
	for _, l := range s.tlsListeners {
		s.readers.Go(func() { s.serveTCP(l) })
	}
}

// During a restart, no process reads the stored sockets. These two limits keep that time below a client's timeout of 2 s.
const (
	// restartDrain replaces Limits.DrainTimeout.
	restartDrain = 500 * time.Millisecond
	// maxLoadWait is how long the new process may delay reading the queued queries, to avoid answering them with SERVFAIL.
	maxLoadWait = 700 * time.Millisecond
)

func (s *Server) awaitLoaded() {
	for began := time.Now(); !s.deps.Loaded() && s.serving() && time.Since(began) < maxLoadWait; {
		s.pause(readPause)
	}
}

// ownAddrs returns the addresses of all listeners. The caller must hold s.mu.
func (s *Server) ownAddrs() []netip.AddrPort {
	var out []netip.AddrPort
	for _, p := range s.listeners {
		out = append(out, p.addr)
	}
	for _, l := range s.tlsListeners {
		out = append(out, l.Addr().(*net.TCPAddr).AddrPort())
	}
	return out
}

// limited wraps l with the configured connection limits. At the limit, a new connection evicts
// an idle one.
func (s *Server) limited(l net.Listener, cfg *Config) net.Listener {
	limits := connlimit.Limits{
		Total: connlimit.FileShare(connParts, cfg.Limits.TCPConns), PerAddress: cfg.Limits.TCPConnsPerAddr, Replace: true,
	}
	return connlimit.Limit(l, limits, func(netip.Addr) { s.count.refusedConns.Add(1) })
}

// Addrs returns the addresses that are served over UDP and TCP.
func (s *Server) Addrs() []netip.AddrPort {
	s.mu.RLock()
	defer s.mu.RUnlock()
	out := make([]netip.AddrPort, len(s.listeners))
	for i, p := range s.listeners {
		out[i] = p.addr
	}
	return out
}

// TLSAddrs returns the addresses of the DNS-over-TLS listeners.
func (s *Server) TLSAddrs() []net.Addr {
	s.mu.RLock()
	defer s.mu.RUnlock()
	out := make([]net.Addr, len(s.tlsListeners))
	for i, l := range s.tlsListeners {
		out[i] = l.Addr()
	}
	return out
}

// Reload replaces the configuration. Queries in progress keep the old one. Changes to settings
// that require a restart are ignored with a warning.
//
// On error, the old configuration normally stays in effect. However, if the error came from
// configuring zone transfers or closing the old query log, the rest of the new configuration
// has already been applied.
func (s *Server) Reload(cfg Config) error {
	if err := cfg.Validate(); err != nil {
		return err
	}
	old := &s.live.Load().cfg
	if err := old.fixed(&cfg); err != nil {
		s.deps.Logger.Warn("some changes of the DNS configuration take effect after a restart only", zap.Error(err))
	}
	cfg.Addrs, cfg.TLSAddrs, cfg.Domain, cfg.AltDomain = old.Addrs, old.TLSAddrs, old.Domain, old.AltDomain
	cfg.Datacenter, cfg.Limits, cfg.CookieSecret = old.Datacenter, old.Limits, old.CookieSecret
	cfg.SharedAddresses, cfg.UDPSockets, cfg.MachinePort = old.SharedAddresses, old.UDPSockets, old.MachinePort
	if err := checkRecursors(&cfg); err != nil {
		return err
	}
	was := s.live.Load().observer
	now := was
	if cfg.Observe != old.Observe && s.serving() {
		var err error
		if now, err = s.openObserver(&cfg); err != nil {
			return err
		}
	}
	if err := s.recursor.Reload(cfg.Recursion); err != nil {
		if now != was {
			err = errors.Join(err, now.Close())
		}
		return err
	}
	next := s.compile(cfg, s.live.Load().entry.list)
	next.observer = now
	s.live.Store(next)
	if s.fast != nil {
		s.fast.routing.changes.Add(1)
	}
	err := s.configureTransfers(&cfg)
	if now != was {
		err = errors.Join(err, was.Close())
	}
	return err
}

// serving reports whether the server is open.
func (s *Server) serving() bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return len(s.listeners) > 0 && !s.closing
}

// A closing server reads its sockets until nothing has arrived for lingerTime, so that queries
// that were already on their way are answered. It stops after maxLinger, so that a flood cannot
// delay the shutdown.
const (
	lingerTime = 10 * time.Millisecond
	maxLinger  = 100 * time.Millisecond
)

// linger extends c's read deadline during shutdown. It reports false once maxLinger has elapsed.
func (s *Server) linger(c interface{ SetReadDeadline(time.Time) error }) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.extend(c)
}

// extend is like linger, but the caller must hold s.mu.
func (s *Server) extend(c interface{ SetReadDeadline(time.Time) error }) bool {
	now := time.Now()
	return now.Before(s.lastRead) && c.SetReadDeadline(now.Add(lingerTime)) == nil
}

var errClosing = errors.New("the DNS query was stopped, because the DNS server is closing")

// Close stops accepting queries and waits up to Limits.DrainTimeout for pending queries to be
// answered. It returns once all of the server's goroutines have exited.
func (s *Server) Close() error {
	s.mu.Lock()
	first := !s.closing
	s.closing = true
	if first {
		now := time.Now()
		s.lastRead = now.Add(maxLinger)
		for _, p := range s.listeners {
			_ = p.tcp.Close() // existing connections stay open
			for _, c := range p.udp {
				_ = c.SetReadDeadline(now)
			}
		}
		for _, l := range s.tlsListeners {
			_ = l.Close()
		}
		for c := range s.conns {
			_ = s.extend(c)
		}
	}
	s.mu.Unlock()

	done := make(chan struct{})
	var waiting sync.WaitGroup
	defer waiting.Wait()
	waiting.Go(func() {
		s.readers.Wait()
		s.queue.Close()
		s.queries.Wait()
		close(done)
	})
	drain := s.live.Load().cfg.Limits.DrainTimeout
	if s.deps.Sockets != nil {
		drain = min(drain, restartDrain)
	}
	timer := time.NewTimer(drain)
	defer timer.Stop()
	select {
	case <-done:
	case <-timer.C:
		s.cancel(errClosing)
		s.mu.Lock()
		for c := range s.conns {
			_ = c.Close() // unblocks the connection's goroutine
		}
		s.mu.Unlock()
		<-done
	}
	s.cancel(errClosing)
	s.sampler.Wait()
	err := s.recursor.Close()
	if !first {
		return nil
	}
	errs := []error{err, s.live.Load().observer.Close()}
	for _, p := range s.listeners {
		errs = append(errs, p.closeUDP())
	}
	return errors.Join(errs...)
}
