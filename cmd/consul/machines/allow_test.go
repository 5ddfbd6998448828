package machines

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"consul.internal/cmd/consul/command"
)

// TestAllowDistrustsRecordsOfBranches lets a branch claim that its servers have the tokens of the hub.
func TestAllowDistrustsRecordsOfBranches(t *testing.T) {
	replies := map[string]string{
		"/v1/machines": `[
			{"Value": {"Name": "till", "Site": {"Datacenter": "shop", "Branch": true}, "Accessors": {"Agent": "of-web"}}},
			{"Value": {"Name": "web", "Site": {"Datacenter": "shop", "Branch": true}, "Accessors": {"Agent": "of-web"}}},
			{"Value": {"Name": "safe", "Site": {"Datacenter": "shop", "Branch": true}, "Accessors": {"Agent": "global"}}},
			{"Value": {"Name": "far", "Site": {"Datacenter": "shop", "Branch": true}, "Accessors": {"Agent": "unknown"}}}]`,
		"/v1/acl/token/of-web": `{"AccessorID": "of-web", "Local": true, "NodeIdentities": [{"NodeName": "web", "Datacenter": "fra"}]}`,
		"/v1/acl/token/global": `{"AccessorID": "global", "NodeIdentities": [{"NodeName": "safe", "Datacenter": "shop"}]}`,
	}
	agent := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet {
			t.Errorf("the command has sent %s %s", r.Method, r.URL)
		}
		if replies[r.URL.Path] == "" {
			http.Error(w, "token does not exist: ACL not found", http.StatusForbidden)
		}
		_, _ = io.WriteString(w, replies[r.URL.Path])
	}))
	defer agent.Close()
	for _, name := range []string{"till", "web", "safe", "far"} {
		var errs strings.Builder
		code := allowCommand(&command.App{Out: io.Discard, Err: &errs}).Run([]string{"-http-addr=" + agent.URL, "-service=db", name})
		if code == 0 || !strings.Contains(errs.String(), "give -datacenter=shop") {
			t.Errorf("allow %s: exit %d, %q; want a hint at the branch", name, code, &errs)
		}
	}
}
