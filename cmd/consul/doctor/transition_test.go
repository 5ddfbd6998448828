package doctor

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
	"consul.internal/cmd/consul/commandtest"
	"consul.internal/configs"
)

func faultsOf(found []Finding) []Finding {
	return slices.DeleteFunc(slices.Clone(found), func(f Finding) bool { return f.Level != Fault })
}

func TestNewPortAwaitsRestart(t *testing.T) {
	w := newWard(t)
	w.running()
	w.write(w.dir+"/node-id", "id-1")
	w.etc("etc/consul.d/a.hcl", basics+`retry_join = ["10.0.0.6", "10.0.0.7"] ports { http = 1 }`)
	w.agent["/v1/agent/self"] = `{"Config":{"NodeName":"n1","Datacenter":"dc1","NodeID":"id-1"},"Stats":{` + goodBackups + `}}`
	w.agent["/v1/agent/configuration"] = `{"NeedRestart":["ports.http"]}`
	w.m.listen = func(_, addr string) error {
		if addr == "127.0.0.1:1" {
			return nil
		}
		return syscall.EADDRINUSE
	}

	// Only the local secret tells where the agent listens.
	commandtest.Answering(t, w.agent)
	t.Setenv(command.IdentityDirEnv, w.dir+"-identity")
	w.write(w.dir+"-identity/local-secret.json", fmt.Sprintf(`{"Secret":%q,"Node":"n1","Datacenter":"dc1","Addresses":[%q]}`,
		strings.Repeat("A", 26), strings.TrimPrefix(os.Getenv(api.HTTPAddrEnvName), "http://")))
	t.Setenv(api.HTTPAddrEnvName, "")

	in := &configs.Input{CheckOnly: true, Files: []string{w.m.etc(packageConfig)}, Fragments: []string{fmt.Sprintf("data_dir = %q", w.dir)}}
	found, err := runChecks(t.Context(), doctorCommand(new(command.App), w.m), w.m, in, true)
	w.must(err)
	if faults := faultsOf(findings(found)); len(faults) != 1 || !strings.Contains(faults[0].Text, "ports.http take effect only at a restart") {
		t.Errorf("got %+v, want only the pending restart", faults)
	}
}

func TestLeavingAgent(t *testing.T) {
	for _, status := range []int{2, 3} {
		w := newWard(t)
		w.running()
		w.agent["/v1/agent/self"] = fmt.Sprintf(`{"Config":{"NodeName":"n1","Datacenter":"dc1"},"Member":{"Status":%d},
			"Stats":{"serf_lan":{"members":"2","left":"1"}}}`, status)
		w.agent["/v1/status/leader"] = `""`
		code, found := w.run()
		if faults := faultsOf(found); code != 1 || len(faults) != 1 || !strings.Contains(faults[0].Text, "is leaving") {
			t.Errorf("status %d: exit %d with %+v, want only that the agent is leaving", status, code, faults)
		}
	}
}
