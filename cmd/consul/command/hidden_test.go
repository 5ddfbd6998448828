package command

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"
)

func TestHiddenResultsAreReported(t *testing.T) {
	for name, tt := range map[string]struct {
		token, policy, filtered, body string
		status                        int
		writes                        bool
		want                          string
	}{
		"an empty list":         {"", "deny", "", "[]", 200, false, "with sudo"},
		"an empty map":          {"", "deny", "", "{}", 200, false, "with sudo"},
		"no keys":               {"", "deny", "", "", 404, false, "with sudo"},
		"a filtered list":       {"t", "deny", "true", `["web"]`, 200, false, "the token lacks the rights"},
		"a read before a write": {"t", "deny", "true", "[]", 200, true, ""},
		"nothing for a token":   {"t", "deny", "", "[]", 200, false, ""},
		"nothing without ACLs":  {"", "allow", "", "[]", 200, false, ""},
		"a public result":       {"", "deny", "", "[1]", 200, false, ""},
	} {
		agent := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("X-Consul-Default-Acl-Policy", tt.policy)
			w.Header().Set("X-Consul-Results-Filtered-By-Acls", tt.filtered)
			w.WriteHeader(tt.status)
			_, _ = io.WriteString(w, tt.body)
		}))
		var errs strings.Builder
		c := (&App{Out: io.Discard, Err: &errs}).New("consul list", "", "").WithClient(false)
		c.DoWithClient(func(client *api.Client) error {
			var body any
			if _, err := client.Raw().Query("/v1/list", &body, nil); tt.body != "" && (err != nil || body == nil) {
				return fmt.Errorf("the body is lost: %v", err)
			}
			if tt.writes {
				_, _ = client.Raw().Write("/v1/item", nil, nil, nil)
			}
			return nil
		})
		code := c.Run([]string{"-http-addr=" + agent.URL, "-token=" + tt.token})
		agent.Close()
		if got := errs.String(); code != 0 || (got == "") != (tt.want == "") || !strings.Contains(got, tt.want) {
			t.Errorf("%s: exit %d and %q, want %q", name, code, got, tt.want)
		}
	}
}
