package judge

import (
	"net/http"
	"net/http/httptest"
	"strings"

	"consul.internal/model/trust"
)

// controls reports whether a local secret gives agent:write at an agent. The request sets a kind of token that does not exist, so
// it changes nothing, and gets the status 404 once it is authorized.
func (w *world) controls(secret string, agent *Agent) bool {
	r := httptest.NewRequestWithContext(w.t.Context(), http.MethodPut, "http://127.0.0.1/v1/agent/token/none", strings.NewReader("{}"))
	r.Header.Set(trust.LocalSecretHeader, secret)
	r.Header.Set("X-Consul-Token", agent.Identity().Secrets().ReadOnly)
	reply := httptest.NewRecorder()
	agent.handler.ServeHTTP(reply, r)
	return reply.Code == http.StatusNotFound
}

// checkRootAtHome checks that root controls each running enrolled agent at once, whatever faults there are.
func (w *world) checkRootAtHome() {
	for _, m := range w.active() {
		agent, began := w.running(m), w.now()
		if agent != nil && agent.LocalSecret != "" && (!w.controls(agent.LocalSecret, agent) || w.now() > began) {
			w.abort(Root, "%s refuses its own local secret, or waits for a server", m)
		}
	}
}

// checkRootAway checks that no agent accepts the local secret of the machine before it.
func (w *world) checkRootAway() {
	secret := ""
	for _, m := range w.active() {
		if w.controls(secret, m.agent) {
			w.abort(Root, "%s grants agent:write without its own local secret", m)
		}
		secret = m.agent.LocalSecret
	}
}
