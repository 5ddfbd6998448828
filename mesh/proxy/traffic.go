package proxy

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/metrics"
)

// Values of Pair.Side.
const (
	Inbound  = "inbound"
	Outbound = "outbound"
)

// unknown is the placeholder for a source or destination that has not been identified.
const unknown = "(unknown)"

// Pair identifies the traffic from one service to another, as seen by the inbound or outbound side.
type Pair struct{ Side, Source, Destination string }

func (p Pair) fields() []zap.Field {
	return []zap.Field{zap.String("side", p.Side), zap.String("source", p.Source), zap.String("destination", p.Destination)}
}

// Connection failure reasons, as they appear in metrics and logs.
const (
	reasonDenied      = "denied"
	reasonRevoked     = "revoked"
	reasonCaller      = "caller"
	reasonCertificate = "certificate"
	reasonHandshake   = "handshake"
	reasonNotReady    = "not_ready"
	reasonNoInstance  = "no_instance"
	reasonUnreachable = "unreachable"
	reasonProgram     = "program"
	reasonLimit       = "limit"
	reasonBroken      = "broken"
)

// refusal is an error tagged with one of the reason constants.
type refusal struct {
	error
	reason string
}

func (r refusal) Unwrap() error { return r.error }

func refuse(reason, format string, args ...any) error {
	return refusal{fmt.Errorf(format, args...), reason}
}

func reasonOf(err error) string {
	r, _ := errors.AsType[refusal](err)
	return r.reason
}

const (
	// maxPairs limits how many pairs get their own metrics. Each pair uses at least five of an
	// agent's 4,096 series.
	maxPairs = 400
	// Each distinct failure is logged once per logInterval, up to maxLogged failures per interval.
	logInterval = time.Minute
	maxLogged   = 256
)

// traffic counts connections and logs their failures.
type traffic struct {
	log     *zap.Logger
	metrics *metrics.Registry

	mu     sync.Mutex
	pairs  map[Pair]*counts
	logged map[failure]bool
	since  time.Time // when logged was last reset
}

// failure is the key used to deduplicate log lines.
type failure struct {
	Pair
	reason, detail string
}

// counts holds the statistics for one Pair. Sent and received are relative to this machine.
type counts struct {
	labels                        []metrics.Label
	destination                   string // value of the destination label
	setup                         *metrics.Timer
	open                          atomic.Int64
	total, failed, sent, received atomic.Uint64
	trial                         atomic.Uint64 // denied connections that an intention trial let through
	failing                       atomic.Bool   // the last connection was refused
	lastError                     atomic.Pointer[string]
}

func (c *counts) opened(setup time.Duration) {
	c.open.Add(1)
	c.total.Add(1)
	c.failing.Store(false)
	c.setup.Observe(setup)
}

func (t *traffic) of(p Pair) *counts {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.pairs[p] == nil && len(t.pairs) >= maxPairs {
		p.Source, p.Destination = "(other)", "(other)"
	}
	c := t.pairs[p]
	if c == nil {
		c = &counts{destination: p.Destination, labels: []metrics.Label{{Name: "side", Value: p.Side},
			{Name: "source", Value: p.Source}, {Name: "destination", Value: p.Destination}}}
		c.setup = t.metrics.Timer(metrics.MeshConnect, c.labels...)
		if t.pairs == nil {
			t.pairs = map[Pair]*counts{}
		}
		t.pairs[p] = c
	}
	return c
}

// fail counts and logs a connection that was refused or closed.
func (t *traffic) fail(p Pair, err error) {
	c, text, kind := t.of(p), err.Error(), failure{Pair: p, reason: reasonOf(err)}
	c.failed.Add(1)
	c.lastError.Store(&text)
	if kind.reason != reasonBroken {
		c.failing.Store(true)
	}
	t.metrics.Counter(metrics.MeshErrors, append(c.labels, metrics.Label{Name: "reason", Value: kind.reason})...).Inc()
	message := "refused a connection"
	switch kind.reason {
	case reasonRevoked, reasonBroken:
		message = "closed a connection"
	case reasonCaller, reasonDenied:
		kind.detail = text // one line for each caller and intention
	}
	if t.first(kind) {
		t.log.Warn(message, append(p.fields(), zap.String("reason", kind.reason), zap.String("error", text))...)
	}
}

// onLastResort counts a connection to a failing instance.
func (t *traffic) onLastResort(p Pair) {
	t.metrics.Counter(metrics.MeshLastResort, metrics.Label{Name: "service", Value: t.of(p).destination}).Inc()
}

// first reports whether a failure should be logged.
func (t *traffic) first(kind failure) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if now := time.Now(); now.Sub(t.since) >= logInterval {
		t.logged, t.since = map[failure]bool{}, now
	}
	if t.logged[kind] || len(t.logged) >= maxLogged {
		return false
	}
	t.logged[kind] = true
	return true
}

// publish copies the counters to the metrics registry, so the data path needs only atomic adds.
func (t *traffic) publish() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, c := range t.pairs {
		t.metrics.Counter(metrics.MeshConnections, c.labels...).Reach(c.total.Load())
		t.metrics.Counter(metrics.MeshSent, c.labels...).Reach(c.sent.Load())
		t.metrics.Counter(metrics.MeshReceived, c.labels...).Reach(c.received.Load())
		t.metrics.Gauge(metrics.MeshOpen, c.labels...).Set(float64(c.open.Load()))
	}
}
