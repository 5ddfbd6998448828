package announce

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/hashicorp/consul/api"

	"consul.internal/dnsserver/readiness"
)

func TestCheckUp(t *testing.T) {
	for code, up := range map[int]bool{http.StatusOK: true, http.StatusServiceUnavailable: false} {
		agent := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != readiness.UpPath {
				code = http.StatusForbidden // as with ACLs, for a client that is not on loopback
			}
			w.WriteHeader(code)
		}))
		client, err := api.NewClient(&api.Config{Address: agent.URL})
		if err != nil {
			t.Fatal(err)
		}
		if err := checkUp(t.Context(), client); (err == nil) != up {
			t.Errorf("checkUp returned %v for the status %d", err, code)
		}
		agent.Close()
		if checkUp(t.Context(), client) == nil {
			t.Error("checkUp returned nil for an agent that has stopped")
		}
	}
}
