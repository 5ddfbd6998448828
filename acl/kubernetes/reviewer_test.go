package kubernetes

import (
	"context"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/tlsx"
)

const (
	ownJWT = "e30.e30.b3du" // token of the auth method
	webJWT = "e30.e30.d2Vi" // token of a pod
)

// cluster is a Kubernetes API server that knows one token.
type cluster struct {
	*httptest.Server
	review, account func(w http.ResponseWriter) // optional; replaces the normal reply

	mu   sync.Mutex
	seen []string
}

const (
	goodReview  = `{"kind":"TokenReview","spec":{"token":"x"},"status":{"authenticated":true,"user":{"username":"system:serviceaccount:prod:web","uid":"u-1","groups":["system:serviceaccounts"]}}}`
	goodAccount = `{"kind":"ServiceAccount","metadata":{"name":"web","namespace":"prod","uid":"u-1","annotations":{"other":"x"}}}`
)

func says(status int, text string) func(http.ResponseWriter) {
	return func(w http.ResponseWriter) {
		w.WriteHeader(status)
		_, _ = w.Write([]byte(text)) // the client may close the connection early
	}
}

func newCluster(t *testing.T) *cluster {
	t.Helper()
	c := &cluster{review: says(201, goodReview), account: says(200, goodAccount)}
	c.Server = httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c.mu.Lock()
		c.seen = append(c.seen, r.Method+" "+r.URL.Path)
		c.mu.Unlock()
		if r.Header.Get("Authorization") != "Bearer "+ownJWT {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		switch r.Method + " " + r.URL.Path {
		case "POST /base/apis/authentication.k8s.io/v1/tokenreviews":
			var in struct {
				APIVersion, Kind string
				Spec             struct{ Token string }
			}
			if err := json.NewDecoder(r.Body).Decode(&in); err != nil || in.APIVersion != "authentication.k8s.io/v1" || in.Kind != "TokenReview" {
				w.WriteHeader(http.StatusBadRequest)
				return
			}
			if in.Spec.Token != webJWT {
				says(201, `{"status":{"error":"invalid bearer token"}}`)(w)
				return
			}
			c.review(w)
		case "GET /base/api/v1/namespaces/prod/serviceaccounts/web":
			c.account(w)
		default:
			w.WriteHeader(http.StatusNotFound)
		}
	}))
	t.Cleanup(c.Close)
	return c
}

func (c *cluster) config() map[string]any {
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Certificate().Raw})
	return map[string]any{"Host": c.URL + "/base", "CACert": string(ca), "ServiceAccountJWT": ownJWT}
}

func reviewer(t *testing.T, config map[string]any) *Reviewer {
	t.Helper()
	r, err := New(config)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestProve(t *testing.T) {
	c := newCluster(t)
	r := reviewer(t, c.config())
	p, err := r.Prove(t.Context(), webJWT)
	if err != nil || *p.ServiceAccount != (acl.ServiceAccount{Namespace: "prod", Name: "web", UID: "u-1"}) {
		t.Fatalf("Prove = %+v, %v; want the service account prod/web with UID u-1", p, err)
	}
	c.account = says(200, strings.Replace(goodAccount, `"other":"x"`, `"consul.hashicorp.com/service-name":"shop"`, 1))
	if p, err = r.Prove(t.Context(), webJWT); err != nil || *p.ServiceAccount != (acl.ServiceAccount{Namespace: "prod", Name: "shop", UID: "u-1"}) {
		t.Errorf("with the annotation: %+v, %v", p, err)
	}
	if want := "POST /base/apis/authentication.k8s.io/v1/tokenreviews GET /base/api/v1/namespaces/prod/serviceaccounts/web"; strings.Join(c.seen[:2], " ") != want {
		t.Errorf("requests %q", c.seen)
	}
}

// TestRefusals checks that only tokens of service accounts which the cluster confirms
// are accepted.
func TestRefusals(t *testing.T) {
	c := newCluster(t)
	r := reviewer(t, c.config())
	user := func(name string) func(http.ResponseWriter) {
		return says(201, strings.Replace(goodReview, "system:serviceaccount:prod:web", name, 1))
	}
	other := httptest.NewTLSServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		t.Errorf("a redirect was followed with %q", r.Header.Get("Authorization"))
	}))
	defer other.Close()
	redirect := func(w http.ResponseWriter) {
		w.Header().Set("Location", other.URL)
		w.WriteHeader(http.StatusTemporaryRedirect)
	}
	huge := func(w http.ResponseWriter) {
		for _, err := w.Write([]byte(`{"status":{"error":"`)); err == nil; {
			_, err = w.Write([]byte(strings.Repeat("a", 64<<10)))
		}
	}
	for _, tt := range []struct {
		name            string
		token           string
		review, account func(http.ResponseWriter)
		wrong           string
	}{
		{"no token", "", nil, nil, "missing"},
		{"no JWT", "secret", nil, nil, "not a valid JWT"},
		{"a line end", "e30.e30.d2\nVi", nil, nil, "not a valid JWT"},
		{"a long token", "e30.e30." + strings.Repeat("a", maxToken), nil, nil, "longer than"},
		{"a token of another cluster", "e30.e30.AAAA", nil, nil, `"invalid bearer token"`},
		{"not authenticated", webJWT, says(201, strings.Replace(goodReview, "true", "false", 1)), nil, "rejected the service account token"},
		{"authenticated with an error", webJWT,
			says(201, strings.Replace(goodReview, `"authenticated"`,
				`"error":"\u001b[2J`+strings.Repeat("x", 999)+`","authenticated"`, 1)), nil, `"\x1b[2Jxxx`},
		{"an empty object", webJWT, says(201, `{}`), nil, "rejected"},
		{"null", webJWT, says(201, `null`), nil, "rejected"},
		{"no JSON", webJWT, says(201, `<html>`), nil, "invalid character"},
		{"a text for true", webJWT, says(201, strings.Replace(goodReview, "true", `"true"`, 1)), nil, "cannot unmarshal"},
		{"a person", webJWT, user("alice"), nil, "not a service account"},
		{"a node", webJWT, user("system:node:a"), nil, "not a service account"},
		{"no name", webJWT, user("system:serviceaccount:prod"), nil, "not a service account"},
		{"an empty namespace", webJWT, user("system:serviceaccount::web"), nil, "not a service account"},
		{"one part more", webJWT, user("system:serviceaccount:prod:web:x"), nil, "not a service account"},
		{"another path", webJWT, user("system:serviceaccount:prod:../../secrets/web"), nil, "not a service account"},
		{"another namespace's path", webJWT, user("system:serviceaccount:..:web"), nil, "not a service account"},
		{"a query", webJWT, user("system:serviceaccount:prod:web?x"), nil, "not a service account"},
		{"a long name", webJWT, user("system:serviceaccount:prod:" + strings.Repeat("a", 254)), nil, "not a service account"},
		{"a service account that is gone", webJWT, user("system:serviceaccount:prod:gone"), nil, "status 404"},
		{"no right to review", webJWT, says(403, ``), nil, "system:auth-delegator"},
		{"the method's token has expired", webJWT, says(401, ``), nil, "ServiceAccountJWT; it may have expired"},
		{"a failure", webJWT, says(500, goodReview), nil, "status 500"},
		{"a redirect", webJWT, redirect, nil, "status 307"},
		{"a reply without an end", webJWT, huge, nil, "longer than"},
		{"no right to read accounts", webJWT, nil, says(403, ``), "get service accounts"},
		{"another account", webJWT, nil, says(200, strings.Replace(goodAccount, `"web"`, `"db"`, 1)), "has changed"},
		{"an account that was made again", webJWT, nil, says(200, strings.Replace(goodAccount, "u-1", "u-2", 1)), "has changed"},
		{"an account without content", webJWT, nil, says(200, `{}`), "has changed"},
		{"an endless account", webJWT, nil, huge, "longer than"},
	} {
		c.review, c.account = says(201, goodReview), says(200, goodAccount)
		if tt.review != nil {
			c.review = tt.review
		}
		if tt.account != nil {
			c.account = tt.account
		}
		p, err := r.Prove(t.Context(), tt.token)
		if p != nil || err == nil || !strings.Contains(err.Error(), tt.wrong) {
			t.Errorf("%s: %+v, %v, want %q", tt.name, p, err, tt.wrong)
			continue
		}
		if text := err.Error(); strings.Contains(text, ownJWT) || strings.Contains(text, webJWT) || len(text) > 600 {
			t.Errorf("%s: the error has a token, or is long: %s", tt.name, text)
		}
	}
}

func otherCA(t *testing.T) string {
	t.Helper()
	pair, err := tlsx.MintAuthority(tlsx.AuthorityRequest{NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour)})
	if err != nil {
		t.Fatal(err)
	}
	return string(pair.Cert)
}

// TestForeignServer checks that a server with a certificate of another authority gets
// no token.
func TestForeignServer(t *testing.T) {
	c := newCluster(t)
	for name, ca := range map[string]string{"the system's authorities": "", "another authority": otherCA(t)} {
		config := c.config()
		config["CACert"] = ca
		if p, err := reviewer(t, config).Prove(t.Context(), webJWT); err == nil || !strings.Contains(err.Error(), "certificate") {
			t.Errorf("%s: Prove = %+v, %v; want a certificate error", name, p, err)
		}
	}
	if len(c.seen) != 0 {
		t.Errorf("it was asked %q", c.seen)
	}
}

// hanging is an API server that never replies. It counts the waiting requests.
type hanging struct {
	mu        sync.Mutex
	now, most int
}

func (h *hanging) wait(n int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.now += n
	h.most = max(h.most, h.now)
}

func (h *hanging) RoundTrip(r *http.Request) (*http.Response, error) {
	h.wait(1)
	defer h.wait(-1)
	<-r.Context().Done()
	return nil, r.Context().Err()
}

// TestHangingServer checks that logins end while the API server does not reply: those
// that ask it and those that wait for a slot.
func TestHangingServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := reviewer(t, map[string]any{"Host": "kubernetes.invalid", "ServiceAccountJWT": ownJWT})
		server := new(hanging)
		r.client.Transport = server
		start := time.Now()
		var all sync.WaitGroup
		for range 2 * maxReviews {
			all.Go(func() {
				if _, err := r.Prove(t.Context(), webJWT); !errors.Is(err, context.DeadlineExceeded) {
					t.Errorf("a login ended with %v", err)
				}
			})
		}
		all.Wait()
		if took := time.Since(start); took != reviewTimeout || server.most != maxReviews {
			t.Errorf("it took %s, with %d requests at a time", took, server.most)
		}
	})
}

func TestConfig(t *testing.T) {
	for host, want := range map[string]string{
		"kubernetes.invalid": "https://kubernetes.invalid", "192.0.2.42:8443": "https://192.0.2.42:8443",
		"https://[2001:db8::1]:6443/k8s/clusters/c-1": "https://[2001:db8::1]:6443/k8s/clusters/c-1",
	} {
		if r := reviewer(t,
			map[string]any{"Host": host, "ServiceAccountJWT": ownJWT, "MapNamespaces": false,
				"ConsulNamespacePrefix": "", "ConsulNamespaceOverrides": nil}); r.host.String() != want {
			t.Errorf("%s becomes %s", host, r.host)
		}
	}
	for _, tt := range []struct {
		change map[string]any
		wrong  string
	}{
		{map[string]any{"Host": ""}, "Config.Host is required"},
		{map[string]any{"Host": "http://a"}, "use https"},
		{map[string]any{"Host": "https://"}, "must be a host"},
		{map[string]any{"Host": "https://u:p@a"}, "must be a host"},
		{map[string]any{"Host": "https://a?b"}, "must be a host"},
		{map[string]any{"Host": "a b"}, "Config.Host: "},
		{map[string]any{"Host": 7}, "cannot unmarshal"},
		{map[string]any{"ServiceAccountJWT": ""}, "ServiceAccountJWT is required"},
		{map[string]any{"ServiceAccountJWT": "a\nb"}, "ServiceAccountJWT is not a valid JWT"},
		{map[string]any{"CACert": "x"}, "Config.CACert: "},
		{map[string]any{"MapNamespaces": true}, "Enterprise"},
		{map[string]any{"ConsulNamespacePrefix": "k8s-"}, "Enterprise"},
		{map[string]any{"ConsulNamespaceOverrides": map[string]any{"a": "b"}}, "Enterprise"},
		{map[string]any{"Hots": "a"}, `unknown field "Hots"`},
	} {
		config := map[string]any{"Host": "a", "ServiceAccountJWT": ownJWT}
		for k, v := range tt.change {
			config[k] = v
		}
		if _, err := New(config); err == nil || !strings.Contains(err.Error(), tt.wrong) {
			t.Errorf("%s: %v, want %q", fmt.Sprint(tt.change), err, tt.wrong)
		}
	}
}
