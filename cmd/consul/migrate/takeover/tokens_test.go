package takeover

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"consul.internal/internal/client/consulhttp"
)

func TestTokensAreChecked(t *testing.T) {
	// cluster knows the token "known", and answers the route that Consul lacks with status.
	cluster := func(status int) *consulhttp.Client {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/v1/acl/token/self" {
				w.WriteHeader(status)
			} else if r.Header.Get("X-Consul-Token") != "known" {
				http.Error(w, "ACL not found", http.StatusForbidden)
			}
		}))
		t.Cleanup(s.Close)
		return &consulhttp.Client{URL: s.URL, Transport: s.Client().Transport}
	}
	const on, off = "acl { enabled = true }", "acl { enabled = false }"
	ours := cluster(http.StatusForbidden)
	for name, c := range map[string]struct {
		config, token string
		cluster       *consulhttp.Client
		force         bool
		want          string
		written       bool
	}{
		"known":         {on, "known", ours, false, "", true},
		"unknown":       {on, "s3cret", ours, false, `does not know the tokens of check "c", service "web": copy them`, false},
		"forced":        {on, "s3cret", ours, true, `service "web": what has an unknown token stays out of the catalog`, true},
		"in a file":     {on + "\n" + `service { name = "db", token = "s3cret" }`, "known", ours, false, `tokens of service "db":`, false},
		"of the agent":  {`acl { enabled = true, tokens { default = "s3cret" } }`, "", ours, false, `"acl.tokens.default"`, false},
		"no address":    {on, "known", nil, false, "with -new-http-addr", false},
		"no own tokens": {on, "", nil, false, "", true},
		"no ACLs":       {off, "s3cret", nil, false, "", true},
		"old cluster":   {on, "known", cluster(http.StatusNotFound), false, "is not an agent of the new cluster", false},
		"no leader":     {on, "known", cluster(http.StatusInternalServerError), false, "could not ask the new cluster", false},
	} {
		t.Run(name, func(t *testing.T) {
			got := convert(t, files{
				"etc/b.hcl":       c.config,
				"data/services/1": `{"Token":"` + c.token + `","Service":{"Service":"web"}}`,
				"data/checks/1":   `{"Token":"` + c.token + `","Check":{"CheckID":"c"},"ChkType":{"TTL":1000000000}}`,
			}, func(o *Options) { o.Cluster, o.Force = c.cluster, c.force })
			said, rest, _ := strings.Cut(got, "\nnew: ")
			if !strings.Contains(said, c.want) || strings.Contains(said, "s3cret") || strings.Contains(rest, "node-id") != c.written {
				t.Errorf("want %q, no secret, and written = %v: %s", c.want, c.written, got)
			}
		})
	}
}
