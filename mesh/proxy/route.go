package proxy

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"maps"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"consul.internal/internal/connlimit"
	"consul.internal/model/catalog"
	"consul.internal/model/configentry"
	"consul.internal/model/definition"
	"consul.internal/steer"
)

const (
	// ejectionTime is how long an instance is avoided after a failure, unless PassiveHealthCheck
	// says otherwise.
	ejectionTime = 10 * time.Second
	// unusedTime is how long a route remembers an instance that lookups no longer return.
	unusedTime = time.Minute
	// maxRoutes is the number of routes per sidecar at which idle routes are discarded.
	maxRoutes = 1024
)

// route load-balances one sidecar's connections across a target's instances.
type route struct {
	open, pending atomic.Int64
	lastQuery     atomic.Pointer[Result]
	port          string // the target's named port, or ""
	source        uint64 // the steer.Key of the caller
	first         int    // random starting offset, so that machines do not all pick the same instance first

	mu        sync.Mutex // guards the fields below, and the endpoints
	state     *state     // the state that limits was derived from
	limits    limits
	endpoints map[instance]*endpoint
	pruned    time.Time
	ejected   time.Time // when the most recent ejection ends
}

// group is a set of instances among which connections are divided by traffic share. The next group is tried only when this group
// has no usable instance left.
type group = []steer.Share

// limits holds an upstream's connection limits and timeouts. A zero value means unset.
type limits struct {
	connections, pending int
	timeout              time.Duration
	failures             int
	ejection             time.Duration
	perSecond            int
	rate                 *connlimit.Rate // enforces perSecond
}

// instance is the address of an instance, and the identity that it must prove.
type instance struct {
	datacenter, service, host string
	port                      int
	native                    bool
}

// endpoint tracks an instance's failures, load-balancing credit and TLS session.
type endpoint struct {
	instance
	open     atomic.Int64 // open connections, including those still being set up
	offered  time.Time
	credit   float64 // current weight in the smooth weighted round-robin
	failures int     // consecutive failures
	ejected  time.Time

	state  *state // the state that config was built from
	config *tls.Config
}

// routeTo returns s's route to a target, creating it if needed.
func (p *Proxy) routeTo(s *sidecar, to target) *route {
	to.home = false // use the same route and limits whether or not the upstream names the local datacenter
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.routes[to]
	if r == nil {
		if len(s.routes) >= maxRoutes {
			maps.DeleteFunc(s.routes, func(_ target, r *route) bool { return r.open.Load() == 0 })
		}
		r = &route{port: to.port, source: p.sourceOf(s), first: rand.IntN(1 << 16), endpoints: map[instance]*endpoint{}}
		s.routes[to] = r
	}
	return r
}

// route returns s's route to a target, and the route's current limits.
func (p *Proxy) route(s *sidecar, to target, st *state) (*route, limits) {
	r := p.routeTo(s, to)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.state != st {
		to.home = false
		next := s.limitsOf(to, st.policy)
		if next.perSecond == r.limits.perSecond {
			next.rate = r.limits.rate // keep the limiter: a new one would allow another burst
		} else if next.perSecond > 0 {
			next.rate = connlimit.NewRate(float64(next.perSecond), 0)
		}
		r.state, r.limits = st, next
	}
	return r, r.limits
}

// sourceOf returns the sidecar's key for hash-based load balancing. Consul hashes the source IP instead, but here that address is
// 127.0.0.1 on every machine.
func (p *Proxy) sourceOf(s *sidecar) uint64 { return steer.Key(p.cfg.Datacenter, p.cfg.Node, s.name) }

// limitsOf merges the settings of an upstream with those in service-defaults.
func (s *sidecar) limitsOf(to target, policy *Policy) limits {
	svc := *s.service
	svc.Proxy.Upstreams = []any{map[string]any{"DestinationName": to.name}}
	for i, declared := range s.upstreams {
		if declared.home = false; declared == to {
			svc.Proxy.Upstreams[0] = map[string]any(catalog.Objects(s.service.Proxy.Upstreams)[i])
		}
	}
	config := catalog.Objects(configentry.Merge(&svc, policy.entry).Proxy.Upstreams)[0].Child("Config")
	most, health := config.Child("limits"), config.Child("passive_health_check")
	ejection, err := time.ParseDuration(health.Text("BaseEjectionTime"))
	if err != nil {
		ejection = cmp.Or(time.Duration(health.Int("BaseEjectionTime")), ejectionTime)
	}
	return limits{
		connections: most.Int("MaxConnections"), pending: most.Int("MaxPendingRequests"),
		timeout:  milliseconds(config, "connect_timeout_ms"),
		failures: health.Int("MaxFailures"), ejection: ejection,
		perSecond: policy.entry(configentry.KindServiceDefaults, s.name).UpstreamRate(to.name),
	}
}

// degraded reports whether any instance is ejected, in which case failover targets may be better.
func (r *route) degraded() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return time.Now().Before(r.ejected)
}

// pick returns the next instance to try, or nil, and reports whether more candidates remain. It
// uses weighted round-robin within the first group that has a candidate, and then the target's
// Balance. Failed instances are skipped, and ejected instances are a last resort. The caller must
// decrement the open count of the result when its connection ends.
func (r *route) pick(p *Proxy, found []group, failed map[*endpoint]bool) (best *endpoint, more bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now, left := time.Now(), 0
	var ejected *endpoint
	for _, g := range found {
		if best != nil {
			left += len(g)
			continue
		}
		total, drawn := 0.0, 0
		for offset := range g {
			n := (offset + r.first) % len(g)
			s := g[n]
			e := r.endpoint(r.instanceOf(p, s))
			e.offered = now
			if failed[e] {
				continue
			}
			left++
			if now.Before(e.ejected) {
				if ejected == nil || e.ejected.Before(ejected.ejected) {
					ejected = e
				}
				continue
			}
			total += s.Share
			if e.credit += s.Share; best == nil || e.credit > best.credit {
				best, drawn = e, n
			}
		}
		if best != nil {
			best.credit -= total
			n := steer.Balance(g, drawn, r.source, func(n int) (int64, bool) {
				e := r.endpoint(r.instanceOf(p, g[n]))
				return e.open.Load(), !failed[e] && !now.Before(e.ejected)
			})
			if n != drawn {
				best = r.endpoint(r.instanceOf(p, g[n]))
			}
		}
	}
	if now.Sub(r.pruned) > unusedTime {
		r.pruned = now
		maps.DeleteFunc(r.endpoints, func(_ instance, e *endpoint) bool { return now.Sub(e.offered) > unusedTime && e.open.Load() == 0 })
	}
	if best = cmp.Or(best, ejected); best != nil {
		best.open.Add(1)
	}
	return best, left > 1
}

func (r *route) endpoint(i instance) *endpoint {
	e := r.endpoints[i]
	if e == nil {
		e = &endpoint{instance: i}
		r.endpoints[i] = e
	}
	return e
}

func (p *Proxy) instanceOf(t *steer.Target, i *catalog.Instance) instance {
	svc := i.Service
	out := instance{cmp.Or(p.datacenter(t.Datacenter), p.cfg.Datacenter), t.Service,
		cmp.Or(svc.Address, i.Node.Address), svc.Port, svc.Kind != definition.KindProxy}
	if p.datacenter(t.Datacenter) != "" && p.cfg.TranslateWAN {
		wan := svc.TaggedAddresses[catalog.TaggedWAN]
		out.host, out.port = cmp.Or(wan.Address, svc.Address, i.Node.TaggedAddresses[catalog.TaggedWAN], out.host),
			cmp.Or(wan.Port, out.port)
	}
	return out
}

// report records the result of a connection attempt. An instance that rejects the caller is still healthy and is not ejected.
func (r *route) report(e *endpoint, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err == nil {
		e.failures, e.ejected = 0, time.Time{}
		return
	}
	if turnedAway(err) {
		return
	}
	e.failures++
	if e.failures >= r.limits.failures {
		e.ejected = time.Now().Add(r.limits.ejection)
		r.ejected = e.ejected
	}
}

// keyExchanges returns the TLS key exchanges that outbound connections offer. Inbound connections accept all of Go's defaults.
func (p *Proxy) keyExchanges() []tls.CurveID {
	if p.cfg.PostQuantum {
		return []tls.CurveID{tls.X25519MLKEM768, tls.X25519, tls.CurveP256}
	}
	return []tls.CurveID{tls.CurveP256} // supported by every peer, and the fastest curve in Go
}

// clientConfig returns the TLS config for an instance. It is cached to allow session resumption.
func (r *route) clientConfig(p *Proxy, e *endpoint, st *state) *tls.Config {
	r.mu.Lock()
	defer r.mu.Unlock()
	if e.state == st {
		return e.config
	}
	e.state, e.config = st, &tls.Config{
		ServerName:           fmt.Sprintf("%s.default.%s.internal.%s", e.service, e.datacenter, st.TrustDomain),
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return st.Leaf, nil },
		ClientSessionCache:   tls.NewLRUClientSessionCache(1),
		MinVersion:           st.policy.minVersion(Outbound),
		CurvePreferences:     p.keyExchanges(),

		DynamicRecordSizingDisabled: true,
		InsecureSkipVerify:          true, // the identity is a URI, which VerifyConnection checks
		VerifyConnection: func(cs tls.ConnectionState) error {
			id, err := p.verifier.verify(st.Identity, cs.PeerCertificates)
			if err == nil && !(catalog.EqualFold(id.Service, e.service) && catalog.EqualFold(id.Datacenter, e.datacenter)) {
				return refuse(reasonCertificate, "the peer is %q of %s, not %q of %s", id.Service, id.Datacenter, e.service, e.datacenter)
			}
			if err == nil && r.port != "" && !e.native && cs.NegotiatedProtocol != r.protocol() {
				return errNoPorts(r.port)
			}
			return err
		},
	}
	if !e.native { // a native HTTP server would refuse an unknown protocol
		e.config.NextProtos = []string{r.protocol()}
	}
	return e.config
}
