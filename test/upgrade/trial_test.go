package upgrade_test

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"time"

	"consul.internal/model/intention"
	"consul.internal/test/harness"
)

// checkTrials checks that a trial passes through servers of both releases, also into the second datacenter, and that
// agents without trials go on denying.
func (m *upgradeMesh) checkTrials(when string) {
	t := m.u.t
	t.Helper()
	for _, a := range m.agents() {
		m.setIntention("gate-"+a.name, "deny")
	}
	harness.Eventually(t, "denials "+when, func(context.Context) error { return m.callAll(m.agents(), "gate-", false) })
	for _, a := range m.agents() {
		m.put(m.u.servers[0].Agent, "/v1/config", fmt.Sprintf(
			`{"Kind":"service-intentions","Name":"gate-%s","Sources":[{"Name":"caller","Action":"deny"}],"Meta":{%q:%q}}`,
			a.name, intention.TrialKey, intention.Trial{Until: time.Now().Add(time.Hour)}))
	}
	for _, a := range m.agents() {
		harness.Eventually(t, "the trial at "+a.name+" "+when, func(ctx context.Context) error {
			if entry, err := a.Call(ctx, http.MethodGet, "/v1/config/service-intentions/gate-"+a.name, ""); err != nil ||
				!strings.Contains(entry, intention.TrialKey) {
				return fmt.Errorf("the entry is %s, %v", entry, err)
			}
			_, err := a.Call(ctx, http.MethodGet, "/v1/internal/intentions/trial/gate", "")
			hasTrials := strings.Contains(fmt.Sprint(err), http.StatusText(http.StatusMethodNotAllowed))
			return m.callAll([]*meshAgent{a}, "gate-", hasTrials)
		})
	}
}
