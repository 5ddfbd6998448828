package httpapi

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"consul.internal/acl"
	"consul.internal/agent"
	"consul.internal/agent/sources"
	"consul.internal/agent/tokens"
	"consul.internal/dnsserver/readiness"
	"consul.internal/federation/setupcheck"
	"consul.internal/httpapi/connect"
	"consul.internal/httpapi/dns"
	"consul.internal/httpapi/edge"
	"consul.internal/httpapi/keys"
	"consul.internal/httpapi/records"
	"consul.internal/httpapi/steered"
	"consul.internal/internal/audit"
	"consul.internal/internal/connlimit"
	"consul.internal/internal/cpu"
	"consul.internal/internal/logx"
	"consul.internal/internal/memory"
	"consul.internal/internal/metrics"
	"consul.internal/mesh/proxy"
	"consul.internal/model/catalog"
	"consul.internal/model/condition"
	"consul.internal/model/lineage"
	"consul.internal/model/trust"
	"consul.internal/rpc"
	"consul.internal/steer"
	"consul.internal/view/datacenters"
)

type Deps struct {
	Caller  rpc.Caller
	Local   *agent.Local
	Process Process
	Pool    Pool
	Log     *zap.Logger
	Metrics *metrics.Registry
	CPU     *cpu.Limiter    // gives the requests their turns; nil limits nothing
	Memory  *memory.Replies // admits the large responses; optional
	Monitor Monitor         // nil if the host process does not offer its log
	// Audit logs every request. It is nil unless audit.enabled is set.
	Audit *audit.Log
	// TLS must be set if Config.SecureAddrs is not empty.
	TLS *tls.Config
	// Listen opens a TCP address. If nil, the machine's network is used.
	Listen func(ctx context.Context, addr string) (net.Listener, error)
	// Guard resolves tokens. It is nil unless acl.enabled is set.
	Guard edge.Guard
	// Tokens are the agent's own tokens.
	Tokens *tokens.Store
	// ReviewTokens checks the permissions of the agent's own tokens. It is nil unless acl.enabled is set.
	ReviewTokens func(context.Context) (*acl.Review, error)
	// Snapshots saves and restores the servers' state.
	Snapshots Snapshots
	// Backups is nil on a client agent.
	Backups Backups
	// Events are the user events that this agent has received.
	Events keys.Events
	// DNS backs the DNS-over-HTTPS and explain endpoints. It is nil if ports.dns turns DNS off.
	DNS dns.Server
	// FlushDNS removes a name and its subdomains from the cache of upstream DNS answers.
	FlushDNS func(name string) (removed int)
	// DNSState says whether the agent should attract DNS queries.
	DNSState func(context.Context) readiness.Status
	// OwnDNS lets a write to a DNS zone wait until this agent's DNS server serves the change.
	OwnDNS records.Own
	// Steered answers ?steered, and the discovery reads of the steered port.
	Steered *steered.Handler
	Lookups Lookups
	// FullCopies describes the agent's full copies, each of which holds all names of one datacenter for use during an outage.
	FullCopies func() []datacenters.FullCopy
	// Sources are the catalog sources that the agent runs, such as the container engine watcher.
	Sources *sources.Set
	// Proxy is the built-in proxy. It is nil unless connect.builtin_proxy or connect.proxy_socket is set.
	Proxy proxy.Reporter
	// Place is this agent's location. The traffic policies of prepared queries prefer instances near that location.
	Place steer.Client
	// Connect provides the agent's service mesh certificates.
	Connect connect.Deps
	// Configuration compares the agent's running configuration with its files. It is nil if the agent has no command line, as in tests.
	Configuration func() condition.Configuration
	// Setup returns the evidence on the agent's set-up. It is nil in some tests.
	Setup func(context.Context) setupcheck.Facts
	// Exposure reports a missing or ineffective gossip key. It may be nil.
	Exposure func() condition.List
	// Shortages reports what has not fitted into the agent's memory. It may be nil.
	Shortages func() condition.List
	// Registrations reports changes of the agent that are not sent or not saved. It may be nil.
	Registrations func() condition.List
	// GiveWay makes this server drop its raft history for another one. It is nil on a client agent.
	GiveWay func(ctx context.Context, dry bool) (*lineage.Handover, error)
	// Enrolment returns the machine's enrolment status. It is nil unless identity_dir is set.
	Enrolment func() trust.Status
	// Confirm ends what that status reports under a code. It is nil unless identity_dir is set.
	Confirm func(code string, discard bool) error
	// Finder is nil unless identity_dir is set.
	Finder Finder
	// Root is nil unless identity_dir is set.
	Root *Root
}

// Server serves the HTTP API of an agent.
type Server struct {
	*edge.Base
	cfg       atomic.Pointer[Config]
	deps      Deps
	log       *zap.Logger
	http      []*http.Server
	wg        sync.WaitGroup
	listeners []Listener
	reserved  []io.Closer // see reserveIPv6
	// closing is canceled when the server closes.
	closing    context.Context
	cancel     context.CancelFunc
	refusalLog logx.Throttle
	warningLog *connlimit.Rate
	lingering  lingeringConns
	newConns   newConns
	conns      connTracker
	limiter    *connlimit.Limiter
	bodies     bodies
	headers    largeHeaders
	scraping   chan struct{} // held while the metrics are collected for a request

	encodedInstances edge.ResponseCache[catalog.Instance]
	encodedFlat      edge.ResponseCache[catalog.Instance]
	encodedChecks    edge.ResponseCache[catalog.Check]
	encodedNodes     edge.ResponseCache[catalog.Node]
	encodedServices  edge.SharedMap[[]string]
}

// refusalLogInterval is the minimum interval between log messages about refused connections.
const refusalLogInterval = 10 * time.Second

// errClosing is the cause with which blocking queries are canceled when the server closes.
var errClosing = errors.New("the HTTP request was stopped, because the agent is shutting down")

// New validates cfg and returns a Server. Call Open to start listening.
func New(cfg Config, deps Deps) (*Server, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	s := &Server{deps: deps, log: deps.Log, warningLog: connlimit.NewRate(warningRate, warningBurst), scraping: make(chan struct{}, 1)}
	s.Base = &edge.Base{
		Caller: deps.Caller, Guard: deps.Guard, ReviewTokens: deps.ReviewTokens, Settings: func() edge.Settings { return s.config().Settings },
		Memory: deps.Memory.OrDefault(),
	}
	s.closing, s.cancel = context.WithCancel(context.Background())
	s.cfg.Store(&cfg)
	s.limiter = connlimit.New(connLimits(&cfg), s.refuse)
	return s, nil
}

// newHTTP returns an http.Server that gives clients the specified time to complete any TLS
// handshake and send the request headers.
func (s *Server) newHTTP(ctx context.Context, handler http.Handler, begin time.Duration) *http.Server {
	return &http.Server{
		Handler:           handler,
		ReadHeaderTimeout: begin,
		IdleTimeout:       cmp.Or(s.config().IdleTimeout, idleTimeout),
		MaxHeaderBytes:    cmp.Or(s.config().MaxHeaderBytes, maxHeader),
		ErrorLog: log.New(connlimit.LimitWriter(logx.Std(s.log).Writer(),
			connlimit.NewRate(connErrorRate, connErrorBurst)), "", 0),
		ConnState:   s.track,
		ConnContext: s.withConn,
		BaseContext: func(net.Listener) context.Context { return context.WithoutCancel(ctx) },
	}
}

// track is the http.Server.ConnState hook.
func (s *Server) track(c net.Conn, state http.ConnState) {
	s.newConns.stateChanged(c, state)
	s.conns.stateChanged(c, state)
	if state == http.StateIdle {
		connlimit.ConnOf(c).Idle()
	}
}

// Reload applies a new configuration. It does not change the routes. Of the ACL settings, it applies only the default policy.
func (s *Server) Reload(cfg Config) error {
	if err := cfg.Validate(); err != nil {
		return err
	}
	start := s.config()
	cfg.UI, cfg.Pages, cfg.Metrics, cfg.EnableDebug = start.UI, start.Pages, start.Metrics, start.EnableDebug
	if cfg.ACLs != start.ACLs {
		cfg.ACLDefaultPolicy = start.ACLDefaultPolicy
	}
	cfg.ACLs, cfg.ACLDownPolicy = start.ACLs, start.ACLDownPolicy
	s.cfg.Store(&cfg)
	s.limiter.SetLimits(connLimits(&cfg))
	return nil
}

// Close cancels blocking queries, waits until the other requests finish or ctx is done, and
// closes all connections.
func (s *Server) Close(ctx context.Context) error {
	if s.http == nil {
		return nil
	}
	s.cancel()
	s.conns.close()
	s.newConns.close()
	var errs []error
	for _, one := range s.http {
		err := one.Shutdown(ctx)
		if errors.Is(err, context.DeadlineExceeded) {
			s.log.Warn("some HTTP requests were still running when the agent shut down, and were aborted")
			err = one.Close()
		}
		errs = append(errs, err)
	}
	for _, port := range s.reserved {
		errs = append(errs, port.Close())
	}
	s.reserved = nil
	s.wg.Wait()
	return errors.Join(errs...)
}

func (s *Server) config() *Config { return s.cfg.Load() }
