package transfer

import (
	"context"
	"maps"
	"net"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/miekg/dns"
	"go.uber.org/zap"

	"consul.internal/dnsserver/authdns"
	"consul.internal/internal/fault"
	"consul.internal/internal/logx"
	"consul.internal/model/changefeed"
	"consul.internal/model/dnszone"
	"consul.internal/view"
)

// Deps holds the dependencies of a Server. The caller retains ownership of them.
type Deps struct {
	Logger *zap.Logger
	// Snapshot returns the entire catalog as a list of changes.
	Snapshot func() []changefeed.Change
	// Ready blocks until the catalog is fully loaded.
	Ready func(context.Context) error
	// Index returns the index of the latest batch visible in DNS answers. Both Index and Snapshot
	// must reflect a batch before it is passed to Apply.
	Index func() uint64
	// Zones is the unfiltered view of user-defined zones, with the same versions that DNS answers use.
	Zones *view.Local
	// Key returns the stored TSIG key with the given canonical name, or nil.
	Key func(name string) *dnszone.TSIGKey
	// Datacenters lists the known datacenters. Their names are reserved below the agent's domain, and hide user-defined records.
	Datacenters func() []string
	// Guarded enables access control. Transfers are not allowed until SetRights is called, and then
	// include only the names that the rights allow.
	Guarded bool
	// Dial connects to a secondary over UDP, binding the source address if it is valid. If nil, a
	// net.Dialer is used.
	Dial func(ctx context.Context, from netip.Addr, to netip.AddrPort) (net.Conn, error)
}

// Counts is a snapshot of a Server's cumulative counters.
type Counts struct {
	Full, Incremental      uint64 // completed transfers
	Refused                uint64 // queries without permission or with an invalid signature
	Broken                 uint64 // failed transfers
	Notified, NotifyFailed uint64 // NOTIFY messages with and without a successful reply
}

// Server transfers the agent's domain and the user-defined DNS zones to secondaries.
type Server struct {
	deps   Deps
	limits limits
	slots  chan struct{} // semaphore limiting concurrent transfers
	wake   chan struct{} // signals that the inbox is not empty
	count  struct{ full, incremental, refused, broken, told, untold atomic.Uint64 }
	log    logx.Throttle

	announcer *announcer
	wg        sync.WaitGroup // waits for the announcer

	ctx    context.Context
	cancel context.CancelFunc

	configuring sync.Mutex // held by Configure and Close

	cfg atomic.Pointer[Config] // atomic because every slow-path query reads it

	mu          sync.Mutex // guards the fields below
	run         *run       // nil if transfers of the agent's domain are disabled
	domain      string     // the agent's domain in canonical form; "" until Configure is called
	histories   map[string]*history
	inbox       inbox
	rights      *rights
	version     *version
	newVersion  chan struct{} // closed and replaced when a version is published
	secondaries []*secondary
	closed      bool
}

// run tracks the goroutines started for one configuration.
type run struct {
	opt    authdns.Options
	cancel context.CancelFunc
	wg     sync.WaitGroup
}

// New returns a Server that does nothing until Configure is called.
func New(deps Deps) (*Server, error) {
	if deps.Logger == nil || deps.Snapshot == nil || deps.Ready == nil || deps.Index == nil {
		return nil, fault.Newf(fault.Invalid, "bug: transfer: Deps.Logger, Snapshot, Ready and Index are required")
	}
	if deps.Dial == nil {
		deps.Dial = dial
	}
	s := &Server{deps: deps, limits: defaultLimits(), wake: make(chan struct{}, 1), newVersion: make(chan struct{})}
	s.slots = make(chan struct{}, s.limits.transfers)
	s.histories, s.announcer = map[string]*history{}, newAnnouncer(s)
	s.cfg.Store(new(Config))
	s.rights = newRights(view.Filter{}, nil)
	if deps.Guarded {
		s.rights.err = view.ErrNoRights
	}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s, nil
}

// Configure sets or replaces the transfer configuration and zone options. On error, the previous
// settings stay in effect.
func (s *Server) Configure(cfg Config, opt authdns.Options) error {
	if err := cfg.Validate(); err != nil {
		return err
	}
	s.configuring.Lock()
	defer s.configuring.Unlock()
	s.mu.Lock()
	same := s.config().equal(&cfg) && (s.run == nil || sameRules(s.run.opt, opt))
	closed, first := s.closed, s.domain == ""
	s.domain = domainOf(opt)
	s.mu.Unlock()
	if closed {
		return fault.Newf(fault.Conflict, "the settings of zone transfers were not applied: the agent is shutting down")
	}
	if first {
		s.wg.Go(func() { s.announcer.run(s.ctx) })
	}
	if same && (s.running() || !cfg.On()) {
		return nil
	}
	s.stop()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cfg.Store(&cfg)
	if !cfg.On() {
		return nil
	}
	ctx, cancel := context.WithCancel(s.ctx)
	r := &run{opt: opt, cancel: cancel}
	s.run, s.inbox = r, inbox{rebuild: true}
	r.wg.Go(func() { s.update(ctx, opt) })
	for _, to := range cfg.Notify {
		t := newSecondary(s, to, &cfg)
		s.secondaries = append(s.secondaries, t)
		r.wg.Go(func() { t.run(ctx) })
	}
	return nil
}

func (s *Server) running() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.run != nil
}

// stop shuts down the current configuration's goroutines. The caller holds s.configuring.
func (s *Server) stop() {
	s.mu.Lock()
	r := s.run
	s.run, s.inbox, s.version, s.secondaries = nil, inbox{}, nil, nil
	s.mu.Unlock()
	if r != nil {
		r.cancel()
		r.wg.Wait()
	}
	s.mu.Lock() // the updater may have published a version before exiting
	s.version = nil
	s.mu.Unlock()
}

// Close stops the background goroutines. Transfers in progress continue until their connections
// are closed.
func (s *Server) Close() error {
	s.configuring.Lock()
	defer s.configuring.Unlock()
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	s.cancel()
	s.stop()
	s.wg.Wait()
	return nil
}

// Counts returns a snapshot of the transfer and NOTIFY counters.
func (s *Server) Counts() Counts {
	c := &s.count
	return Counts{c.full.Load(), c.incremental.Load(), c.refused.Load(), c.broken.Load(), c.told.Load(), c.untold.Load()}
}

// config returns the configuration, which must not be modified.
func (s *Server) config() *Config { return s.cfg.Load() }

func domainOf(opt authdns.Options) string {
	return dns.CanonicalName(strings.TrimPrefix(opt.Domain, "."))
}

// sameRules reports whether options a and b produce the same records from the same catalog.
func sameRules(a, b authdns.Options) bool {
	return a.Domain == b.Domain && a.Datacenter == b.Datacenter && a.NodeTTL == b.NodeTTL && a.SOA == b.SOA &&
		a.OnlyPassing == b.OnlyPassing && maps.Equal(a.ServiceTTL, b.ServiceTTL)
}
