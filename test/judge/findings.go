package judge

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"consul.internal/httpapi/situation"
	"consul.internal/model/condition"
)

// This file checks that a healed federation has no finding about its set-up (G19).

const (
	// findingLimit is the time after the last repair from which no agent may have a finding.
	findingLimit = 30 * time.Second
	// findingWatch is how long the agents are then watched.
	findingWatch = 2 * time.Second
)

// watchFindings checks the set-up of all agents, findingLimit after the last repair. It makes the agents call their peers, which
// would change the schedule of kept plans. It is therefore the last step of a run.
func (w *world) watchFindings(repaired time.Duration) {
	time.Sleep(repaired + findingLimit - w.now())
	w.during(G19, findingWatch, w.noFindings)
	if w.layout.Encrypted && !w.layout.TLS {
		w.by(G20, w.now(), w.portsAreClosed)
	}
}

// noFindings returns an error if an agent has a finding about its set-up.
func (w *world) noFindings() (all error) {
	for _, m := range w.active() {
		setup, err := setupOf(w.t.Context(), m)
		if err != nil {
			return err
		}
		for _, f := range setup.Findings {
			all = errors.Join(all, fmt.Errorf("%s has the finding %s of %v: %s", m, f.Code, f.Servers, f.Text))
		}
	}
	return all
}

// setupOf returns what a running agent has found out about its set-up.
func setupOf(ctx context.Context, m *machine) (setup condition.Setup, _ error) {
	reply := request(ctx, m.agent, mayAll.secret(), http.MethodGet, situation.SetupPath, nil)
	if err := json.Unmarshal(reply.Body.Bytes(), &setup); reply.Code != http.StatusOK || err != nil {
		return setup, fmt.Errorf("%s answers %d for its set-up: %.200s", m, reply.Code, reply.Body)
	}
	return setup, nil
}

// hasFinding returns an error unless a running agent has a finding about its set-up with a code.
func hasFinding(ctx context.Context, m *machine, code condition.Code) error {
	setup, err := setupOf(ctx, m)
	for _, f := range setup.Findings {
		if f.Code == code {
			return nil
		}
	}
	return cmp.Or(err, fmt.Errorf("%s has the findings %+v, want %s", m, setup.Findings, code))
}
