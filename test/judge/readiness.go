package judge

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"consul.internal/dnsserver/readiness"
	"consul.internal/test/judge/model"
)

// This file checks the state that routers go by (docs/reference/cluster.md).

const statePause = 2 * time.Second

func dnsState(ctx context.Context, agent *Agent) (status readiness.Status) {
	reply := request(ctx, agent, "", http.MethodGet, readiness.Path, nil)
	if err := json.Unmarshal(reply.Body.Bytes(), &status); err != nil {
		return readiness.Status{State: readiness.Down, Reason: reply.Body.String()}
	}
	return status
}

// stateChecker returns a function that checks a machine's state once. A running agent is never down, and it is not ready while
// two successive answers for its own datacenter are stale.
func (w *world) stateChecker(ctx context.Context, m *machine) func() {
	name := &model.Name{Text: model.PresenceService + ".service.consul."}
	suspect := false
	return func() {
		agent := w.running(m)
		if agent == nil {
			return
		}
		status, answer := dnsState(ctx, agent), model.Answer{Name: name}
		stale := status.State == readiness.Ready && dig(agent, &answer) == nil && answer.Stale
		w.mu.Lock()
		runs := m.agent == agent && !m.frozen && ctx.Err() == nil && !w.exempt(model.Leaving, m.departing)
		w.mu.Unlock()
		if runs && (status.State == readiness.Down || (stale && suspect)) {
			text := fmt.Sprintf("at %s %s is %s (%s); stale answers: %t\n", model.Clock(w.now()), m.Name, status.State, status.Reason, stale)
			w.fail(Failure{Readiness, text + w.timeline(nil, w.now()-timelineLength, w.now())})
		}
		suspect = runs && stale
	}
}

// allAreReady returns an error unless every agent with a valid DNS token is ready.
func (w *world) allAreReady() error {
	for _, m := range w.active() {
		if status := dnsState(w.t.Context(), m.agent); status.State != readiness.Ready && !w.exempt(model.TokenRefused, !w.isToken(m.token)) {
			return fmt.Errorf("%s is %s: %s", m, status.State, status.Reason)
		}
	}
	return nil
}
