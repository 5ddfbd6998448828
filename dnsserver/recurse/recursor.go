package recurse

import (
	"context"
	crand "crypto/rand"
	"encoding/binary"
	"errors"
	"hash/maphash"
	"math/rand/v2"
	"net"
	"net/netip"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/miekg/dns"
	"go.uber.org/zap"

	"consul.internal/dnsserver/udp"
	"consul.internal/internal/connlimit"
	"consul.internal/internal/fault"
	"consul.internal/internal/logx"
	"consul.internal/internal/tasks"
	"consul.internal/model/upstream"
)

// Deps holds the dependencies of a Recursor. The caller retains ownership of them.
type Deps struct {
	Logger *zap.Logger
	// Context cancels all lookups when it is done. Passing this same context to Ask saves a goroutine per lookup.
	Context context.Context
	Dial    func(ctx context.Context, network, address string) (net.Conn, error) // optional; defaults to a udp.Dialer
	// StillRouted reports whether a question would take the route of a zone again, so that a probe may repeat it; optional.
	StillRouted func(q dns.Question, zone string) bool
	// returns unpredictable message IDs; optional, the default is crypto/rand
	ID func() uint16
	// coin flip for case randomization; optional, defaults to math/rand
	RandomBool func() bool
	// returns the addresses of this machine; optional, defaults to net.InterfaceAddrs
	InterfaceAddrs func() ([]net.Addr, error)
	// returns how many files the lookups may open; optional, defaults to connlimit.FileShare
	FileShare func(parts, most int) int
}

// Recursor forwards queries to upstreams. It is safe for concurrent use.
type Recursor struct {
	deps      Deps
	dialer    *udp.Dialer // unused if the caller has given Deps.Dial
	limits    Limits
	settings  atomic.Pointer[settings]
	cache     *cache
	count     counters
	buffers   sync.Pool // of *[udpBuffer]byte
	admission admission
	seed      maphash.Seed
	remotes   remotes
	local     localAddrs
	listening atomic.Pointer[[]netip.AddrPort]

	loopLog     logx.Throttle
	selfLog     logx.Throttles[string] // by zone
	busyLog     logx.Throttles[share]
	strangerLog logx.Throttles[netip.Addr]

	reloading sync.Mutex
	probing   chan struct{} // held by Probe

	waiting atomic.Int32
	ctx     context.Context // canceled by Close
	cancel  context.CancelCauseFunc
	tasks   tasks.Group

	mu      sync.Mutex
	lookups map[lookupKey]*lookup
	sent    map[dns.Question]int // counts outstanding queries by randomized spelling, to detect loops
}

// settings holds the state that Reload replaces atomically.
type settings struct {
	cfg       Config
	upstreams []*remote
	trust     *trust
	limits    [shareKinds]int
	epoch     uint64 // cache epoch; advances whenever answers are removed by Reload or Flush
}

// Errors reported in Answer.Err.
var (
	ErrOff  = fault.Newf(fault.NotFound, "no recursors are configured: set recursors to resolve names outside this agent's domain")
	ErrLoop = fault.Newf(fault.Conflict,
		"loop: a recursor sent this agent's query back; remove resolvers that forward to this agent from recursors")
	ErrBusy = fault.Newf(fault.RateLimited, "too many DNS queries are waiting for recursors: check that they answer")

	errClosed = errors.New("the DNS query was not sent to a recursor: the agent is shutting down")
)

// New validates cfg and returns a Recursor with an empty cache.
func New(cfg Config, deps Deps) (*Recursor, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	if deps.Logger == nil || deps.Context == nil {
		return nil, fault.Newf(fault.Invalid, "bug: recurse: Deps.Logger and Deps.Context are required")
	}
	dialer := new(udp.Dialer)
	if deps.Dial == nil {
		deps.Dial = dialer.DialContext
	}
	if deps.ID == nil {
		deps.ID = randomID
	}
	if deps.RandomBool == nil {
		deps.RandomBool = func() bool { return rand.Uint32()&1 == 0 }
	}
	if deps.FileShare == nil {
		deps.FileShare = connlimit.FileShare
	}
	if deps.InterfaceAddrs == nil {
		deps.InterfaceAddrs = net.InterfaceAddrs
	}
	r := &Recursor{
		deps: deps, dialer: dialer, limits: cfg.Limits, cache: newCache(cfg.CacheConfig),
		lookups: map[lookupKey]*lookup{}, sent: map[dns.Question]int{}, probing: make(chan struct{}, 1),
	}
	r.remotes.byAddr, r.local.list = map[upstream.Address]*remote{}, deps.InterfaceAddrs
	r.buffers.New = func() any { return new([udpBuffer]byte) }
	r.admission.groups, r.seed = map[share]*group{}, maphash.MakeSeed()
	r.ctx, r.cancel = context.WithCancelCause(deps.Context)
	set, err := r.compile(cfg, &settings{})
	if err != nil {
		return nil, err
	}
	r.settings.Store(set)
	return r, nil
}

func randomID() uint16 {
	var b [2]byte
	_, _ = crand.Read(b[:]) // never fails
	return binary.BigEndian.Uint16(b[:])
}

// compile returns the settings for a configuration. Upstreams that were in use before keep
// their state.
func (r *Recursor) compile(cfg Config, old *settings) (*settings, error) {
	t, err := loadTrust(cfg.CAFile, old.trust)
	if err != nil {
		return nil, err
	}
	limits := cfg.Shares.within(r.deps.FileShare(fileParts, cfg.Shares.Total))
	return &settings{cfg: cfg, upstreams: r.remotes.setRecursors(cfg.Upstreams), trust: t, limits: limits, epoch: old.epoch}, nil
}

// Reload replaces the configuration, except for Limits. Queries in progress keep the old
// configuration. The cache is emptied if a setting or the CA file has changed. On error, the configuration is left unchanged.
func (r *Recursor) Reload(cfg Config) error {
	if err := cfg.Validate(); err != nil {
		return err
	}
	r.reloading.Lock()
	defer r.reloading.Unlock()
	old := r.settings.Load()
	cfg.Limits = r.limits
	next, err := r.compile(cfg, old)
	if err != nil {
		return err
	}
	if next.trust != old.trust || !reflect.DeepEqual(cfg, old.cfg) {
		next.epoch = r.cache.empty(cfg.CacheConfig)
	}
	r.settings.Store(next)
	return nil
}

// Close cancels all lookups and waits for them to finish.
func (r *Recursor) Close() error {
	r.tasks.Stop()
	r.cancel(errClosed)
	r.tasks.Wait()
	return r.dialer.Close()
}

// Serves reports whether upstreams are configured and the client may use them.
func (r *Recursor) Serves(asker netip.Addr) bool { return r.On() && r.Allows(asker) }

// Allows reports whether a client may use the recursors and the forwarded zones.
func (r *Recursor) Allows(asker netip.Addr) bool {
	s := r.settings.Load()
	asker = asker.Unmap().WithZone("")
	return slices.ContainsFunc(s.cfg.Allow, func(p netip.Prefix) bool { return p.Contains(asker) }) ||
		(s.cfg.AllowLocal && !asker.IsLoopback() && r.local.has(asker))
}

// ReportStranger logs that a client was refused because Allows returned false. It logs each client at most once an hour, and at
// most logx.MaxThrottled clients.
func (r *Recursor) ReportStranger(client netip.Addr) {
	if r.strangerLog.Allow(client, time.Hour) {
		r.deps.Logger.Warn("a client was refused resolution of names outside this agent's zones; "+
			"if it may use the recursors and the forwarded zones, add its network to dns_config.recursion_allow",
			zap.Stringer("client", client))
	}
}

// On reports whether upstreams are configured.
func (r *Recursor) On() bool { return len(r.settings.Load().upstreams) > 0 }
