package judge

import (
	"fmt"
	"net/http"
	"time"

	"consul.internal/test/judge/model"
)

const (
	rootToken   = "00000000-0000-4000-9000-00000000aaaa"
	sharedToken = "00000000-0000-4000-9000-00000000bbbb" // DNS token of most agents
)

// object is a JSON object.
type object = map[string]any

// build starts the datacenters and stores the tokens, resolvers and prepared queries.
func (w *world) build() {
	if w.layout.TLS && !w.layout.Enrolled {
		w.issueCertificates()
	}
	w.raiseFirewalls()
	w.watchScenes()
	if w.layout.Enrolled {
		w.found()
	} else {
		for _, m := range w.servers(w.primary) {
			w.start(m)
		}
	}
	primary := w.servers(w.primary)[0]
	w.createToken(sharedToken)
	w.grantRights()
	for i := range blocks {
		w.createToken(blockable(fmt.Sprint(i)))
	}
	for _, entry := range w.resolvers() {
		w.must(primary, http.MethodPut, "/v1/config", entry)
	}
	if w.layout.Enrolled {
		w.enrolAll()
	}
	for _, m := range w.active() {
		if m.OwnToken {
			w.issueToken(m)
		}
		if m.agent == nil {
			w.start(m)
		}
	}
	for dc := range w.layout.datacenters() {
		server := w.servers(dc)[0]
		for _, q := range w.namer(dc).queries() {
			w.must(server, http.MethodPost, "/v1/query", q)
		}
		if w.layout.hasLocalReaders() {
			w.createLocalReader(dc)
		}
	}
	w.await(w.complete)
	w.awaitLinks()
	w.note("the datacenters are ready")
}

// complete returns an error until each datacenter has its agents and the resolvers.
func (w *world) complete() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	for dc := range w.layout.datacenters() {
		truth := w.truth[dc]
		if len(truth.catalog.Healthy[model.PresenceService]) < len(w.all(dc)) || truth.resolvers < len(w.resolvers()) {
			return fmt.Errorf("%s has the agents %v and %d resolvers", dc, truth.catalog.Healthy[model.PresenceService], truth.resolvers)
		}
	}
	return nil
}

// accessor returns the accessor ID of the token with a secret.
func accessor(secret string) string { return "1" + secret[1:] }

func (w *world) createToken(secret string) {
	w.await(func() error {
		if w.isToken(secret) { // an earlier attempt has succeeded without a reply
			return nil
		}
		_, err := w.operate(w.t.Context(), w.servers(w.primary)[0], http.MethodPut, "/v1/acl/token", object{
			"AccessorID": accessor(secret), "SecretID": secret, "TemplatedPolicies": []object{{"TemplateName": "builtin/dns"}},
		})
		return err
	})
}

// issueToken gives a machine a new DNS token of its own.
func (w *world) issueToken(m *machine) {
	w.tokens++
	secret := fmt.Sprintf("00000000-0000-4000-9000-%012d", w.tokens)
	w.createToken(secret)
	time.Sleep(time.Second) // the secondary datacenters copy it
	w.setToken(m, secret)
}

// setToken changes the DNS token of a machine, and of its agent if that runs.
func (w *world) setToken(m *machine, secret string) {
	// The agent is not asked while it has one token or the other.
	w.change(func() { m.token = "" })
	if m.agent != nil {
		w.must(m, http.MethodPut, "/v1/agent/token/dns", object{"Token": secret})
	}
	w.change(func() {
		m.token = secret
		m.resets++
	})
}
