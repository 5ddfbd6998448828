package proxy

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"os"
	"reflect"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/connlimit"
	"consul.internal/internal/notify"
	"consul.internal/mesh/caller"
	"consul.internal/model/catalog"
	"consul.internal/model/configentry"
	"consul.internal/model/definition"
)

// sidecar is one version of a sidecar's registration. Each call to Proxy.Set creates a new version.
type sidecar struct {
	definition.Sidecar
	*usage           // shared with earlier versions
	name      string // name of the proxied service
	service   *catalog.Service
	token     func() string
	local     address // address of the local application
	upstreams []target

	listeners []*listener
	exposed   []definition.ExposedPath // the paths that have listeners
	rule      caller.Rule
	ruleErr   error

	state   atomic.Pointer[state]
	problem atomic.Pointer[error] // error that prevents state from being brought up to date
}

// usage holds the connection counters against which a sidecar's limits are checked.
type usage struct {
	inbound atomic.Int64
	removed atomic.Bool

	// Proxy.setup guards these fields.
	removedAt    time.Time
	lackingSince time.Time // when the certificate or the intentions went missing; zero if both are present
	unfit        bool      // Proxy.assess has closed the inbound port

	mu     sync.Mutex
	routes map[target]*route
}

// departure identifies a removed sidecar.
type departure struct{ id, service string }

// state holds the sidecar settings derived from one Identity and Policy. TLS sessions cannot be
// resumed once it is replaced.
type state struct {
	Identity
	policy  *Policy
	server  *tls.Config
	exposed []definition.ExposedPath // from the registration, falling back to the defaults

	handshakeTimeout, localTimeout time.Duration
	maxInbound                     int
	rate                           *connlimit.Rate
}

// callers lists the sidecars that identify their callers; rules[i] belongs to sidecars[i].
type callers struct {
	rules    []caller.Rule
	sidecars []*sidecar
}

// Set adds or replaces a sidecar and opens its listeners before returning. Existing connections
// stay open if the proxied service is unchanged. The token function supplies the ACL token for
// certificate requests.
func (p *Proxy) Set(svc *catalog.Service, local definition.Sidecar, token func() string) {
	s := &sidecar{
		Sidecar: local, usage: &usage{routes: map[target]*route{}}, name: svc.Proxy.DestinationServiceName, service: svc, token: token,
	}
	s.local = hostPort(cmp.Or(svc.Proxy.LocalServiceAddress, definition.Loopback), svc.Proxy.LocalServicePort)
	if path := svc.Proxy.LocalServiceSocketPath; path != "" {
		s.local = address{"unix", path}
	}
	s.loadRule()
	if s.ruleErr != nil {
		p.deps.Log.Warn("the proxy cannot identify the programs of a service; check its connect.user and connect.unit",
			zap.String("service", s.name), zap.Error(s.ruleErr))
	}
	for _, u := range definition.Upstreams(&svc.Proxy) {
		s.upstreams = append(s.upstreams, p.targetOf(u))
	}
	s.exposed = definition.ExposedPaths(&svc.Proxy)
	p.setup.Lock()
	defer p.setup.Unlock()
	var previous []*listener
	if old := p.sidecars[svc.ID]; old != nil && old.name == s.name {
		s.usage = old.usage
		if reflect.DeepEqual(old.service.Proxy, svc.Proxy) {
			s.state.Store(old.state.Load()) // keep the state: some applications re-register every few seconds
			s.exposed = old.exposed
		}
		previous = old.listeners
	} else {
		p.remove(svc.ID)
		if back := (departure{svc.ID, s.name}); p.departed[back] != nil { // a re-registered sidecar keeps its open connections
			s.usage = p.departed[back]
			s.removed.Store(false)
			delete(p.departed, back)
		}
	}
	p.sidecars[svc.ID] = s
	p.publishCallers()
	p.replaceListeners(s, previous)
	notify.Signal(p.added)
}

// expose sets s's exposed paths. It does nothing if s has been replaced or removed.
func (p *Proxy) expose(s *sidecar, paths []definition.ExposedPath) {
	p.setup.Lock()
	defer p.setup.Unlock()
	if p.sidecars[s.service.ID] == s && !slices.Equal(s.exposed, paths) {
		s.exposed = paths
		p.replaceListeners(s, s.listeners)
	}
}

// replaceListeners opens s's listeners, reusing sockets from previous where the address matches
// and closing the rest. p.setup must be held.
func (p *Proxy) replaceListeners(s *sidecar, previous []*listener) {
	s.listeners = p.planListeners(s)
	for _, l := range previous {
		if !slices.ContainsFunc(s.listeners, l.handOver) {
			l.close()
		}
	}
	for _, l := range s.listeners {
		p.listen(l)
	}
}

// Remove removes a sidecar, if it exists. Its open connections are closed after one to two
// Config.Sweep intervals, unless it has been added again by then.
func (p *Proxy) Remove(id string) {
	p.setup.Lock()
	defer p.setup.Unlock()
	p.remove(id)
}

func (p *Proxy) remove(id string) {
	if s := p.sidecars[id]; s != nil {
		s.closeListeners(nil)
		s.removed.Store(true)
		s.removedAt, s.lackingSince, s.unfit = time.Now(), time.Time{}, false
		p.departed[departure{id, s.name}] = s.usage
		delete(p.sidecars, id)
		p.publishCallers()
	}
}

// closeListeners closes the listeners for which keep returns false, or all of them if keep is nil.
func (s *sidecar) closeListeners(keep func(*listener) bool) {
	for _, l := range s.listeners {
		if keep == nil || !keep(l) {
			l.close()
		}
	}
}

func (s *sidecar) identifies() bool { return s.Unit != "" || s.User != "" }

func (s *sidecar) loadRule() { s.rule, s.ruleErr = caller.NewRule(s.name, s.Unit, s.User) }

// publishCallers rebuilds the rules that identify callers. p.setup must be held.
func (p *Proxy) publishCallers() {
	next := new(callers)
	for _, id := range slices.Sorted(maps.Keys(p.sidecars)) {
		if s := p.sidecars[id]; s.identifies() {
			next.rules, next.sidecars = append(next.rules, s.rule), append(next.sidecars, s)
		}
	}
	p.callers.Store(next)
}

// planListeners returns the listeners that s needs, without opening them.
func (p *Proxy) planListeners(s *sidecar) (all []*listener) {
	svc := s.service
	host, port := definition.ProxyAddress(svc.Address, svc.Port, &svc.Proxy)
	public := func(role string, port int, serve func(*link)) {
		l := &listener{address: hostPort(host, port), service: s.name, role: role, serve: serve, usage: s.usage}
		if host == svc.Address { // the service address may be a hostname or a NAT address
			l.fallback = hostPort(p.cfg.Bind, port).at
			if _, err := netip.ParseAddr(host); err != nil {
				l.at = l.fallback
			}
		}
		all = append(all, l)
	}
	if port != 0 {
		public(Inbound, port, func(l *link) { p.serveInbound(l, s) })
	}
	for _, e := range slices.Concat(s.exposed, s.Checks) {
		public("path "+e.Path, e.ListenerPort, func(l *link) { p.serveExposed(l, s, e) })
	}
	for _, u := range definition.Upstreams(&svc.Proxy) {
		to := p.targetOf(u)
		l := &listener{
			address: address{u.Network, u.Address}, service: s.name,
			role: "upstream " + u.Name, serve: func(l *link) { p.serveUpstream(l, s, to) },
		}
		if mode, err := strconv.ParseUint(u.Mode, 8, 9); err == nil {
			l.mode = os.FileMode(mode)
		} else if s.identifies() {
			l.mode = 0o666 // the proxy checks the caller
		}
		all = append(all, l)
	}
	return all
}

// address is a TCP address or the path of a Unix socket.
type address struct{ network, at string }

func hostPort(host string, port int) address {
	return address{"tcp", net.JoinHostPort(host, strconv.Itoa(port))}
}

// current returns s's state, rebuilding it if the Source's Identity or Policy has changed. side is the direction of the connection
// that needs the state: Inbound or Outbound.
func (p *Proxy) current(ctx context.Context, s *sidecar, side string) (*state, error) {
	id, err := p.deps.Source.Identity(ctx, s.name, s.token())
	if err != nil {
		return nil, fmt.Errorf("service %s has no certificate of the mesh: %w", s.name, err)
	}
	policy, err := p.deps.Source.Policy(ctx, s.name)
	old := s.state.Load()
	if err != nil && old != nil && (p.draining.Load() || (side == Outbound && errors.Is(err, errNoPolicy))) {
		// Keep the old policy, so that the application can still reach its upstreams. Servers send no policy while the service has
		// no instance in the catalog, for example during a leave. This is safe, because the upstreams' proxies enforce the
		// intentions.
		policy, err = old.policy, nil
	}
	if err != nil {
		return nil, fmt.Errorf("the intentions of %s are not known, so its connections are refused until a server sends them: %w",
			s.name, err)
	}
	if old != nil && old.Identity == id && old.policy == policy {
		return old, nil
	}
	merged := &configentry.Merge(s.service, policy.entry).Proxy
	config := catalog.Object(merged.Config)
	st := &state{
		Identity: id, policy: policy, exposed: definition.ExposedPaths(merged), maxInbound: config.Int("max_inbound_connections"),
		handshakeTimeout: cmp.Or(milliseconds(config, "handshake_timeout_ms"), 10*time.Second),
		localTimeout:     cmp.Or(milliseconds(config, "local_connect_timeout_ms"), time.Second),
	}
	if limit := config.Child("rateLimits").Child("InstanceLevel"); limit.Int("RequestsPerSecond") > 0 {
		st.rate = connlimit.NewRate(float64(limit.Int("RequestsPerSecond")), limit.Int("RequestsMaxBurst"))
	}
	st.server = p.serverConfig(st)
	s.state.CompareAndSwap(old, st)
	s.problem.Store(nil)
	return st, nil
}

func milliseconds(o catalog.Object, key string) time.Duration {
	const day = 24 * 3600 * 1000
	return time.Duration(min(max(o.Int(key), 0), day)) * time.Millisecond
}
