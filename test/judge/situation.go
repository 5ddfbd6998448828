package judge

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"time"

	"consul.internal/httpapi/situation"
	"consul.internal/internal/sleep"
	"consul.internal/model/condition"
	"consul.internal/test/judge/model"
)

// This file checks what "consul status" says (docs/reference/diagnostics.md).

// lasting is how long answers must have been stale or failing before the status must show it. R3 allows 5 s with a current server.
const lasting = 15 * time.Second

// faults returns the findings that keep an agent from saying that all is well. It leaves out failing checks, because the workload
// nearly always has some, and they would hide a missing finding.
func faults(ctx context.Context, agent *Agent) []situation.Finding {
	var r situation.Report
	reply := request(ctx, agent, mayAll.secret(), http.MethodGet, situation.Path, nil)
	if err := json.Unmarshal(reply.Body.Bytes(), &r); err != nil {
		return []situation.Finding{{State: situation.Unknown, Topic: situation.TopicServers, Text: reply.Body.String()}}
	}
	return slices.DeleteFunc(r.Findings, func(f situation.Finding) bool {
		return f.State == situation.Note || f.Topic == situation.TopicChecks || f.Code == condition.NameFails.Code
	})
}

// lacksNames reports whether a machine still runs an agent, and that agent has no current names of a datacenter.
func (w *world) lacksNames(m *machine, agent *Agent, dc model.Datacenter) bool {
	a := model.Answer{Name: &model.Name{Text: fmt.Sprintf("%s.service.%s.consul.", model.PresenceService, dc)}}
	return agent != nil && w.running(m) == agent && dig(agent, &a) == nil && (a.Stale || a.Failed)
}

// watchStatus checks, until ctx is done, that an agent shows a fault while it has no current names of a datacenter.
func (w *world) watchStatus(ctx context.Context, m *machine, dc model.Datacenter) {
	broken := func(agent *Agent) bool { return w.lacksNames(m, agent, dc) }
	for since := w.now(); w.rest(ctx, statePause); {
		agent := w.running(m)
		if !broken(agent) {
			since = w.now()
		}
		if w.now()-since < lasting {
			continue
		}
		since = w.now()
		// A fault may just have ended, so the answers get time to follow.
		if len(faults(ctx, agent)) == 0 && sleep.For(ctx, lasting/3) && broken(agent) && len(faults(ctx, agent)) == 0 && broken(agent) {
			text := fmt.Sprintf("at %s the status of %s has no fault, but its names of %s are not current\n", model.Clock(w.now()), m.Name, dc)
			w.fail(Failure{Status, text + w.timeline(nil, w.now()-2*timelineLength, w.now())})
		}
	}
}

// lastingFaultsAreShown returns an error unless each datacenter's status shows the faults that outlast a round: deleted DNS tokens
// and failing replication. It must not accuse servers or agents without cause.
func (w *world) lastingFaultsAreShown() error {
	for dc := range w.layout.datacenters() {
		all := w.all(dc)
		at := all[len(all)-1]
		found := faults(w.t.Context(), at.agent)
		shows := func(topic string) bool {
			return slices.ContainsFunc(found, func(f situation.Finding) bool { return f.Topic == topic })
		}
		refused := slices.ContainsFunc(all, func(m *machine) bool { return !w.isToken(m.token) })
		problems := len(w.status(dc).Problems) > 0
		if (refused && !shows("agents")) || (problems && !shows(situation.TopicWAN)) {
			return fmt.Errorf("the status of %s is %v; a DNS token is refused: %t; the federation has problems: %t", at, found, refused, problems)
		}
		accuses := func(f situation.Finding) bool { return f.Topic == "agents" && !refused && !w.outlastsRound(f.Text) }
		if shows(situation.TopicServers) || slices.ContainsFunc(found, accuses) {
			return fmt.Errorf("the status of %s still shows %v", at, found)
		}
	}
	return nil
}
