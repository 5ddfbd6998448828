package tls

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"consul.internal/cmd/consul/commandtest"
)

func TestReplaceWarnsOfRelease5(t *testing.T) {
	server := func(name, release, status string) string {
		return fmt.Sprintf(`[{"Node": {"Node": %q}, "Service": {"Meta": {"version": "1.21.0+%s"}},
			"Checks": [{"CheckID": "serfHealth", "Status": %q}]}]`, name, release, status)
	}
	for name, tt := range map[string]struct {
		release, ams string // the release of fra1, and the servers of ams
		warns        bool
	}{
		"a site is off":              {"0.5.0", "", true},
		"a server is off":            {"0.5.0", server("ams1", "0.6.0", "critical"), true},
		"a server has left":          {"0.5.0", server("ams2", "0.6.0", "passing"), true},
		"all run":                    {"0.5.0", server("AMS1", "0.6.0", "passing"), false},
		"all are upgraded":           {"0.6.0", "", false},
		"only the old server is off": {"0.6.0", server("ams1", "0.5.0", "critical"), false},
	} {
		replies := map[string]string{
			"/v1/machines ": `[{"Value": {"Name": "fra1", "Server": true, "Site": {"Datacenter": "fra"}}},
				{"Value": {"Name": "app1", "Site": {"Datacenter": "fra"}}},
				{"Value": {"Name": "ams1", "Server": true, "Site": {"Datacenter": "ams"}}}]`,
			"/v1/health/service/consul fra": server("fra1", tt.release, "passing"),
			"/v1/health/service/consul ams": tt.ams,
			"/v1/enrolment/replace-root ":   `{"Root": "new"}`,
		}
		agent := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			reply := replies[r.URL.Path+" "+r.URL.Query().Get("dc")]
			if reply == "" {
				http.Error(w, "No path to datacenter", http.StatusInternalServerError)
			}
			fmt.Fprint(w, reply)
		}))
		code, out, errs := commandtest.Run(t, Commands(), "tls", "ca", "replace", "-http-addr="+agent.URL, "-token=t")
		agent.Close()
		namesBoth := strings.Contains(out, "(fra1 of fra)") && strings.Contains(out, "(ams1 of ams)")
		if code != 0 || strings.Contains(out, "Warning") != tt.warns || namesBoth != tt.warns {
			t.Errorf("%s: exit %d, want 0 and a warning: %t\n%s%s", name, code, tt.warns, out, errs)
		}
	}
}
