package acl_test

import (
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/consul/api"

	"consul.internal/test/aclmatrix"
	"consul.internal/test/lab"
)

// blockable returns the rows whose requests can be blocking queries.
func (m *matrix) blockable(c *http.Client, rows []*httpRow) (reads []*httpRow) {
	m.t.Helper()
	for _, r := range rows {
		if r.method != http.MethodGet || r.stream || r.once || len(r.takes) == 0 {
			continue
		}
		a, err := m.request(c, r, &bearer{secret: lab.RootToken}, "")
		if err != nil {
			m.t.Fatal(err)
		}
		if a.header.Get("X-Consul-Index") != "" {
			reads = append(reads, r)
		}
	}
	if len(reads) < 50 {
		m.t.Fatalf("only %d reads can be blocking queries", len(reads))
	}
	return reads
}

// TestBlockingMatrix checks that a blocking query needs the same permissions as a plain
// read, whether it returns at once or after its wait time.
func TestBlockingMatrix(t *testing.T) {
	lab.Bubble(t, func(t *testing.T) {
		rows, m := readHTTPMatrix(t), newMatrix(t)
		c := m.newHTTPClient()
		reads := m.blockable(c, rows)
		bearers, asked := m.bearers(waysOf(reads)), 0
		for _, r := range reads {
			text := m.fill(r.text)
			for _, b := range relevantBearers(r, bearers) {
				for _, query := range []string{"index=1", ""} {
					if query == "" { // the current index, so that the query blocks, for the shortest time
						a, err := m.request(c, r, bearers[0], "")
						if err != nil {
							t.Fatal(err)
						}
						query = "wait=1ns&index=" + a.header.Get("X-Consul-Index")
					}
					a, err := m.request(c, r, b, query)
					if err != nil {
						t.Fatal(err)
					}
					asked++
					if what := r.judge(b, a, text); what != "" {
						t.Errorf("line %d: %s: %s %s: %d %.300s", r.line, query, b.name, what, a.status, a.body)
					}
				}
			}
		}
		t.Logf("%d requests", asked)
	})
}

// relevantBearers returns the bearers with permissions for a resource that the row
// needs, and those without any.
func relevantBearers(r *httpRow, bearers []*bearer) []*bearer {
	return slices.DeleteFunc(slices.Clone(bearers), func(b *bearer) bool {
		return len(b.Rights) > 0 && !slices.ContainsFunc(b.Rights, func(have aclmatrix.Right) bool {
			return slices.ContainsFunc(r.takes, func(way []aclmatrix.Right) bool {
				return slices.ContainsFunc(way, func(want aclmatrix.Right) bool { return have.Resource == want.Resource })
			})
		})
	})
}

var waitingQueries = regexp.MustCompile(`(?m)^consul_rpc_queries_blocking (\d+)$`)

// waiting returns the number of queries that are blocked at the server.
func (m *matrix) waiting(c *http.Client) int {
	m.t.Helper()
	a, err := m.request(c, &httpRow{method: "GET", path: "/v1/agent/metrics?format=prometheus"}, &bearer{secret: lab.RootToken}, "")
	if err != nil {
		m.t.Fatal(err)
	}
	found := waitingQueries.FindStringSubmatch(a.body)
	if len(found) != 2 {
		m.t.Fatalf("no number of blocked queries in %d %.200s", a.status, a.body)
	}
	n, err := strconv.Atoi(found[1])
	if err != nil {
		m.t.Fatal(err)
	}
	return n
}

// blocked is a blocking query whose token, or the token's permissions, the test
// removes.
type blocked struct {
	row   *httpRow
	how   string
	token *api.ACLToken
	gone  atomic.Bool
	ended chan *answer
}

// block starts a blocking query with a new token. It repeats the query if anything but
// the removal ends it.
func (m *matrix) block(c *http.Client, r *httpRow, how string) *blocked {
	m.t.Helper()
	w := &blocked{row: r, how: how, ended: make(chan *answer, 1)}
	w.token = m.NewToken(m.t, "revoked-"+strconv.FormatUint(m.made.Add(1), 10), aclmatrix.Both(r.takes[0]).Rules)
	b := &bearer{secret: w.token.SecretID}
	a, err := m.request(c, r, b, "")
	if err != nil || !strings.Contains(a.body, m.fill(r.text)) || a.lacks() {
		m.t.Fatalf("line %d: before: %v %+v", r.line, err, a)
	}
	go func() {
		// Other tokens change all the time. A list that still has this token was read before its deletion.
		early := func() bool {
			return w.how == "token" && r.path == "/v1/acl/tokens" && strings.Contains(a.body, w.token.AccessorID)
		}
		for ended := false; !ended; ended = (w.gone.Load() && !early()) || a.status == http.StatusForbidden {
			next, err := m.request(c, r, b, "wait=5m&index="+a.header.Get("X-Consul-Index"))
			if err != nil {
				next = &answer{body: err.Error(), status: http.StatusForbidden}
			}
			a = next
		}
		w.ended <- a
	}()
	return w
}

// revoke removes the token or the permissions of a blocked query, and checks that the
// query ends with a refusal.
func (m *matrix) revoke(t *testing.T, w *blocked) {
	synctest.Wait() // until the query blocks again after the last change
	w.gone.Store(true)
	var err error
	want := "ACL not found"
	if w.how == "token" {
		_, err = m.Client.ACL().TokenDelete(w.token.AccessorID, nil)
	} else {
		want = "lacks permission"
		p := w.token.Policies[0]
		_, _, err = m.Client.ACL().PolicyUpdate(&api.ACLPolicy{ID: p.ID, Name: p.Name}, nil)
	}
	if err != nil {
		t.Fatal(err)
	}
	if w.row.path == "/v1/event/list" { // this query ends only at the next event
		if _, _, err := m.Client.Event().Fire(&api.UserEvent{Name: "e"}, nil); err != nil {
			t.Fatal(err)
		}
	}
	within := lab.Freshness
	if w.row.path == leafPath { // this one only at the next certificate
		within += 5 * time.Second // agents spread their renewals after a rotation
		rotate := &api.CAConfig{Provider: "consul", Config: map[string]any{"PrivateKeyType": "ec", "PrivateKeyBits": 384}}
		if _, err := m.Client.Connect().CASetConfig(rotate, nil); err != nil {
			t.Fatal(err)
		}
	}
	m.cluster.Eventually(within, w.row.name(), func() error {
		return lab.Unless(len(w.ended) > 0, "the query still blocks without its %s", w.how)
	})
	if a := <-w.ended; a.status != http.StatusForbidden || !strings.Contains(a.body, want) {
		t.Errorf("line %d: after the %s was removed: %d %.300s", w.row.line, w.how, a.status, a.body)
	}
}

const leafPath = "/v1/agent/connect/ca/leaf/app"

// TestRevokedWhileBlocked starts a blocking query for each read, with a token that has
// only the permissions for it, and removes the token or its permissions. The query must
// end at once with a refusal.
func TestRevokedWhileBlocked(t *testing.T) {
	lab.Bubble(t, func(t *testing.T) {
		rows, m := readHTTPMatrix(t), newMatrix(t)
		c := m.newHTTPClient()
		reads, idle := m.blockable(c, rows), m.waiting(c)
		var waiting []*blocked
		var soon []*httpRow // every change of a token wakes these reads, so they come after all others
		seen := map[string]bool{}
		for _, r := range slices.Backward(reads) { // the last row of a path needs the most permissions
			switch {
			case seen[r.path], strings.HasSuffix(r.path, "/execute"), strings.HasSuffix(r.path, "/explain"): // these never block
				continue
			case strings.HasPrefix(r.path, "/v1/acl/"):
				soon = append(soon, r)
			default:
				waiting = append(waiting, m.block(c, r, "token"))
				if r.otherwise == "refused" && r.path != leafPath {
					waiting = append(waiting, m.block(c, r, "rights"))
				}
			}
			seen[r.path] = true
		}
		want := idle + len(waiting) - 2 // the queries for events and for the leaf block in the agent, not at the server
		m.cluster.Eventually(lab.Freshness, "the queries to wait", func() error {
			got := m.waiting(c)
			return lab.Unless(got >= want, "%d queries block, want %d", got, want)
		})
		for _, w := range waiting {
			m.revoke(t, w)
		}
		for _, r := range soon {
			for _, how := range []string{"token", "rights"} {
				m.revoke(t, m.block(c, r, how))
			}
		}
		t.Logf("%d queries", len(waiting)+2*len(soon))
	})
}

// TestRevokedWhileServiceIsAwaited checks that a blocking query for one service of the
// agent does not return a change after its token was deleted.
func TestRevokedWhileServiceIsAwaited(t *testing.T) {
	lab.Bubble(t, func(t *testing.T) {
		m := newMatrix(t)
		c := m.newHTTPClient()
		token := m.NewToken(t, "awaits", `service "app" { policy = "read" }`)
		r, b := &httpRow{method: "GET", path: "/v1/agent/service/app1"}, &bearer{secret: token.SecretID}
		a, err := m.request(c, r, b, "")
		if err != nil || a.status != http.StatusOK {
			t.Fatal(err, a)
		}
		ended := make(chan *answer, 1)
		go func() {
			a, err := m.request(c, r, b, "wait=5m&hash="+a.header.Get("X-Consul-Contenthash"))
			if err != nil {
				a = &answer{body: err.Error()}
			}
			ended <- a
		}()
		synctest.Wait()
		if _, err := m.Client.ACL().TokenDelete(token.AccessorID, nil); err != nil {
			t.Fatal(err)
		}
		if err := m.Client.Agent().ServiceRegister(&api.AgentServiceRegistration{ID: "app1", Name: "app", Port: 99}); err != nil {
			t.Fatal(err)
		}
		if a := lab.Receive(t, ended); a.status != http.StatusForbidden {
			t.Errorf("the blocking query ended with %d %s, want 403", a.status, a.body)
		}
	})
}
