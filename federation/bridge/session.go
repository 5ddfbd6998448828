package bridge

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"consul.internal/internal/client/consulhttp"
	"consul.internal/internal/sleep"
)

// session is a period of uninterrupted contact with one of the source's agents. Query indexes and
// connections are not reused across sessions.
type session struct {
	agent *consulhttp.Client
	ctx   context.Context
	end   context.CancelFunc
}

// Ping returns an error unless an agent answers and its datacenter has a leader.
func Ping(ctx context.Context, agent *consulhttp.Client) error {
	var leader string
	_, err := agent.Do(ctx, http.MethodGet, "/v1/status/leader", nil, &leader)
	if err == nil && leader == "" {
		return errors.New("the followed datacenter has no leader: check its servers")
	}
	return err
}

// ping probes the source until ctx is done, starting and ending sessions accordingly. It moves to
// the next agent after a failure, and doubles the timeout once every agent has failed.
func (f *follower) ping(ctx context.Context) {
	own := f.transport.Clone() // separate pool: a ping must not wait for a handshake because reads occupy every connection
	defer own.CloseIdleConnections()
	least := staleAfter
	if len(f.agents) > 1 {
		least = 750 * time.Millisecond // fail over to the next agent before entries become stale
	}
	for at, failures, limit := 0, 0, least; ; {
		began, agent := time.Now(), f.agents[at]
		bounded, cancel := context.WithTimeout(ctx, limit)
		pinged := *agent
		pinged.Transport = own
		err := Ping(bounded, &pinged)
		cancel()
		took := time.Since(began)
		switch {
		case ctx.Err() != nil:
			return
		case err == nil:
			failures, limit = 0, min(max(least, 2*took), requestTimeout)
			f.answered(ctx, agent, took)
		default:
			f.failed(agent, err)
			at, failures = (at+1)%len(f.agents), failures+1
			if failures < len(f.agents) {
				continue
			}
			if failures%len(f.agents) == 0 {
				limit = min(2*limit, requestTimeout)
			}
		}
		sleep.For(ctx, pingInterval-took)
	}
}

func (f *follower) answered(ctx context.Context, agent *consulhttp.Client, took time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if took >= staleAfter {
		f.problems.set(objectSource,
			fmt.Errorf("%s needs %v for an answer, so its names are stale: check the network and its load",
				agent.URL, took.Round(time.Second)))
	} else {
		f.problems.set(objectSource, nil)
		if f.alive.passed() {
			f.transport.CloseIdleConnections()
			f.endSession() // blocking queries may hang on dead connections
			f.changed()
		}
		f.alive.clear()
		f.alive.set(time.Now().Add(staleAfter), f.changed)
	}
	if f.session == nil {
		f.session = &session{agent: agent}
		f.session.ctx, f.session.end = context.WithCancel(ctx)
		close(f.connected)
		f.changed()
	}
}

func (f *follower) failed(agent *consulhttp.Client, err error) {
	f.problems.set(objectSource, fmt.Errorf("%s failed; names are answered as stale until an address works: %w", agent.URL, err))
	f.transport.CloseIdleConnections()
	f.mu.Lock()
	defer f.mu.Unlock()
	f.throttle(err)
	f.endSession()
}

// endSession cancels all requests. Their results become stale unless the next session confirms
// them. f.mu must be held.
func (f *follower) endSession() {
	if f.session == nil {
		return
	}
	f.session.end()
	f.session, f.connected = nil, make(chan struct{})
	for w := range f.watches() {
		w.due.set(f.alive.at, f.changed)
	}
}

// awaitSession returns the current session, waiting for one if necessary, or nil once ctx is done.
func (f *follower) awaitSession(ctx context.Context) *session {
	for ctx.Err() == nil {
		f.mu.Lock()
		s, connected := f.session, f.connected
		f.mu.Unlock()
		if s != nil {
			return s
		}
		select {
		case <-connected:
		case <-ctx.Done():
		}
	}
	return nil
}

// deadline is the time at which a result becomes stale. The zero value never expires.
type deadline struct {
	at    time.Time
	timer *time.Timer
}

// set sets the deadline unless there is an earlier one. notify is called when it passes.
func (d *deadline) set(at time.Time, notify func()) {
	if d.at.IsZero() || at.Before(d.at) {
		d.clear()
		d.at, d.timer = at, time.AfterFunc(time.Until(at), notify)
	}
}

func (d *deadline) clear() {
	if d.timer != nil {
		d.timer.Stop()
	}
	*d = deadline{}
}

func (d *deadline) passed() bool { return !d.at.IsZero() && !time.Now().Before(d.at) }
