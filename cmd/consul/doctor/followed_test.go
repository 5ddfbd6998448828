package doctor

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"consul.internal/configs"
	"consul.internal/federation/bridge"
)

func TestFollowed(t *testing.T) {
	old := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch token := r.Header.Get("X-Consul-Token"); {
		case r.URL.Path == "/v1/status/leader":
			fmt.Fprint(w, `"10.0.0.9:8300"`)
		case token == "ended":
			http.Error(w, "ACL not found", http.StatusForbidden)
		case token == "ending":
			fmt.Fprint(w, `{"ExpirationTime":"2001-01-01T00:00:00Z"}`)
		case token == "good":
			fmt.Fprint(w, `{"consul":[],"web":[]}`)
		default:
			fmt.Fprint(w, `{}`)
		}
	}))
	defer old.Close()
	for token, want := range map[string]string{"good": "answers with 2 services", "ended": "has expired", "ending": "expires at 2001", "": "ACLs hide"} {
		p := &checker{Settings: &configs.Settings{}, machine: machine{now: time.Now}}
		p.Federation.Followed = []bridge.Config{{Datacenter: "dc1", Source: bridge.Source{Addresses: []string{old.URL}, Token: token}}}
		p.followed(t.Context())
		if last := findings(p.found)[len(p.found)-1]; !strings.Contains(last.Text, want) || (last.Level == OK) != (token == "good") {
			t.Errorf("token %q: %v", token, findings(p.found))
		}
	}
}
