// Package readiness decides whether an agent should attract DNS queries.
package readiness

import (
	"context"
	"fmt"
	"net/netip"
	"sync"
	"time"

	"consul.internal/internal/boottime"
	"consul.internal/internal/sleep"
	"consul.internal/steer"
)

// State tells routers and load balancers whether to send queries to an agent.
type State string

const (
	Ready State = "ready"
	// Stale makes an agent less preferred, but never takes it out of service: all agents become stale together when they lose their
	// servers.
	Stale State = "stale"
	Down  State = "down"
)

const (
	// Path is the HTTP route that returns the Status.
	Path = "/v1/agent/dns/state"
	// UpPath is the HTTP route that only tells whether the State is Down. It needs no token.
	UpPath = "/v1/agent/dns/up"
	// ReadyAfter is how long an agent must have been current before it becomes Ready. It keeps a flapping link from moving the routes.
	ReadyAfter = 10 * time.Second
	// WithdrawTime is how long routers get to move the queries to another machine.
	WithdrawTime = 3 * time.Second
)

// Status is an agent's State with its reason.
type Status struct {
	State           State
	Reason          string
	SharedAddresses []netip.Addr   `json:",omitempty"`
	Listener        netip.AddrPort `json:",omitzero"` // where the agent's own machine reaches its DNS server
	Settling        bool           `json:"-"`         // the state is Stale only because ReadyAfter has not passed
}

// Tracker tracks the State of an agent.
type Tracker struct {
	Alive    func(context.Context) error // returns an error if the DNS server hangs
	Current  func(context.Context) error // returns why the local datacenter's names are not current; must not block
	Clock    boottime.Clock
	Interval time.Duration // between the samples of Run

	mu       sync.Mutex
	since    time.Time // when the names became current; zero while they are not
	sampled  time.Time
	stopping bool
}

// Run detects outages that occur between calls to Status, until ctx is done.
func (t *Tracker) Run(ctx context.Context) {
	for sleep.For(ctx, t.Interval) {
		t.sample(ctx)
	}
}

// Stop permanently sets the agent's state to Down.
func (t *Tracker) Stop() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.stopping = true
}

// Status returns the current State and Reason.
func (t *Tracker) Status(ctx context.Context) Status {
	// A restart cancels all requests, and a cancelled probe would look like a hanging server.
	if err := t.Alive(context.WithoutCancel(ctx)); err != nil {
		return Status{State: Down, Reason: err.Error()}
	}
	return t.sample(ctx)
}

func (t *Tracker) sample(ctx context.Context) Status {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.stopping {
		return Status{State: Down, Reason: "the agent is about to stop"}
	}
	if err := t.Current(ctx); err != nil {
		t.since = time.Time{}
		return Status{State: Stale, Reason: err.Error()}
	}
	now := t.Clock.Now()
	wasFrozen := now.Sub(t.sampled) > t.Interval+steer.StaleAfter
	if t.since.IsZero() || wasFrozen {
		t.since = now
	}
	t.sampled = now
	if now.Sub(t.since) < ReadyAfter {
		return Status{State: Stale, Settling: true, Reason: fmt.Sprintf("the agent's names have been current for less than %v", ReadyAfter)}
	}
	return Status{State: Ready, Reason: "the agent's names are current"}
}
