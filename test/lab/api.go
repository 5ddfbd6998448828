package lab

import (
	"bytes"
	"io"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"consul.internal/test/harness"
)

// API uses an agent through the official client, on any network.
type API struct {
	Client    *api.Client
	URL       string
	Transport *http.Transport
}

func newAPI(t testing.TB, url string, transport *http.Transport, token string) *API {
	a := &API{URL: url, Transport: transport}
	a.Client = a.With(t, token)
	return a
}

// realAPI returns the API at the default port of one of the machine's addresses.
func realAPI(t testing.TB, addr, token string) *API {
	transport := api.DefaultConfig().Transport
	t.Cleanup(transport.CloseIdleConnections)
	return newAPI(t, "http://"+addr+":8500", transport, token)
}

// API returns the agent's API, whose Client sends a token.
func (n *Node) API(token string) *API { return newAPI(n.cluster.T, URL, n.Transport(), token) }

// With returns an API client for the agent that sends token; "" sends none.
func (a *API) With(t testing.TB, token string) *api.Client {
	t.Helper()
	c, err := api.NewClient(&api.Config{Address: a.URL, Token: token, Transport: a.Transport})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// NewToken creates a policy from rules and a token with this policy.
func (a *API) NewToken(t *testing.T, name, rules string) *api.ACLToken {
	t.Helper()
	p, _, err := a.Client.ACL().PolicyCreate(&api.ACLPolicy{Name: name, Rules: rules}, nil)
	if err != nil {
		t.Fatal(err)
	}
	token, _, err := a.Client.ACL().TokenCreate(&api.ACLToken{Description: name, Policies: []*api.ACLLink{{ID: p.ID}}}, nil)
	if err != nil {
		t.Fatal(err)
	}
	return token
}

// External registers an instance of a service on a node without an agent.
func (a *API) External(t *testing.T, node, service, status string, tags ...string) {
	t.Helper()
	_, err := a.Client.Catalog().Register(&api.CatalogRegistration{
		Node: node, Address: "10.0.0.9", NodeMeta: map[string]string{"kind": strings.TrimRight(node, "-0123456789")},
		Service: &api.AgentService{Service: service, Port: 80, Tags: tags},
		Checks:  api.HealthChecks{{CheckID: service, Name: service, ServiceID: service, Status: status}},
	}, nil)
	if err != nil {
		t.Fatal(err)
	}
}

// Request sends a request that the official client cannot send.
func (a *API) Request(t *testing.T, method, path string, body []byte) (int, string) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, a.URL+path, bytes.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	resp, err := a.Transport.RoundTrip(r)
	if err != nil {
		t.Fatal(err)
	}
	text, err := io.ReadAll(resp.Body)
	if err := resp.Body.Close(); err != nil {
		t.Error(err)
	}
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(text)
}

// Leader returns the address of the leader, or "".
func (a *API) Leader() string {
	leader, err := a.Client.Status().Leader()
	if err != nil {
		return ""
	}
	return leader
}

// Refused checks that err has the given status and text.
func Refused(t *testing.T, err error, status int, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), strconv.Itoa(status)) || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v, want status %d and %q", err, status, text)
	}
}

// Good2 is harness.Good for methods that also return query metadata.
func Good2[T any](v T, _ *api.QueryMeta, err error) func(*testing.T) T { return harness.Good(v, err) }
