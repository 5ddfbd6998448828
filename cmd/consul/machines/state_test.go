package machines

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"consul.internal/cmd/consul/commandtest"
)

func TestMachinesShowsStates(t *testing.T) {
	want := map[string]string{
		"A fra": "up", "b fra": "down", "c fra": "maintenance", "d fra": "absent", "A lost": "unknown", "d hidden": "unknown",
	}
	var machines []string
	for key := range want {
		name, dc, _ := strings.Cut(key, " ")
		machines = append(machines, fmt.Sprintf(`{"Value": {"Name": %q, "Site": {"Datacenter": %q}, "Accessors": {"Agent": "id"}}}`, name, dc))
	}
	agent := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch dc := r.URL.Query().Get("dc"); {
		case r.URL.Path == "/v1/machines":
			fmt.Fprintf(w, "[%s]", strings.Join(machines, ","))
		case dc == "lost":
			http.Error(w, "No cluster leader", http.StatusInternalServerError)
		default:
			w.Header().Set("X-Consul-LastContact", "0")
			w.Header().Set("X-Consul-Results-Filtered-By-Acls", fmt.Sprint(dc == "hidden"))
			fmt.Fprint(w, `[{"Node": "a", "CheckID": "serfHealth", "Status": "passing"},
				{"Node": "b", "CheckID": "_node_maintenance"}, {"Node": "b", "CheckID": "serfHealth", "Status": "critical"},
				{"Node": "c", "CheckID": "_node_maintenance"}, {"Node": "c", "CheckID": "serfHealth", "Status": "passing"}]`)
		}
	}))
	defer agent.Close()
	code, out, errs := commandtest.Run(t, Commands(), "machines", "-http-addr="+agent.URL, "-token=t")
	if !strings.Contains(errs, "client agents of only one datacenter") {
		t.Errorf("consul machines printed the errors %q, want a note on the client agents that it omits", errs)
	}
	for key, state := range want {
		row := key + " client 0001-01-01 - id " + state
		if code != 0 || !strings.Contains(strings.Join(strings.Fields(out), " "), row) {
			t.Errorf("consul machines: exit %d, want the row %q in:\n%s%s", code, row, out, errs)
		}
	}
}
