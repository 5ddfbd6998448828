package doctor

import (
	"encoding/json"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"consul.internal/cmd/consul/command"
	"consul.internal/cmd/consul/commandtest"
	"consul.internal/configs"
	"consul.internal/configs/debugconfig"
)

// runBare executes "consul doctor" without naming any files.
func (w *ward) runBare() (code int, found []Finding) {
	set := command.Set{"doctor": func(a *command.App) *command.Command { return doctorCommand(a, w.m) }}
	code, out, _ := commandtest.Run(w.t, set, "doctor", "-format=json")
	w.must(json.Unmarshal([]byte(out), &found))
	return code, found
}

func TestAgentStartedWithFlags(t *testing.T) {
	for _, packaged := range []bool{false, true} {
		w := newWard(t)
		if packaged {
			w.etc("etc/consul.d/agent.hcl", "")
		}
		t.Chdir(filepath.Dir(w.dir))
		s, _, err := configs.Load([]string{
			"-data-dir=data", "-retry-join=10.0.0.6", "-retry-join=10.0.0.7", "-hcl", basics,
			"-hcl", w.certificate("dc1", time.Now().Add(100*time.Hour)),
		}, w.m.host)
		w.must(err)
		self, err := json.Marshal(map[string]any{
			"Config": map[string]string{"NodeName": "n1", "Datacenter": "dc1"}, "DebugConfig": debugconfig.Of(s, "id"),
		})
		w.must(err)
		t.Chdir(t.TempDir())
		w.running()
		w.agent["/v1/agent/self"] = string(self)
		commandtest.Answering(t, w.agent)
		w.m.listen = func(string, string) error { return syscall.EADDRINUSE }
		w.must(os.Chmod(w.dir, 0o755))
		code, found := w.runBare()
		if code != 0 {
			t.Errorf("exit %d: %+v", code, found)
		}
		wantFinding(t, found, "ports", OK, "the agent listens on all 8")
		wantFinding(t, found, "joining", OK, "2 other addresses")
		wantFinding(t, found, "gossip", OK, "is encrypted")
		wantFinding(t, found, "acl", OK, "deny")
		wantFinding(t, found, "data", Advice, w.dir+" can be read by other users")
		wantFinding(t, found, "certificates", Advice, "in 4 days")
	}
}

func TestNeitherFilesNorAgent(t *testing.T) {
	t.Setenv("CONSUL_HTTP_ADDR", "127.0.0.1:1")
	_, found := newWard(t).runBare()
	wantFinding(t, found, "configuration", Fault, "/etc/consul.d does not exist, and no agent")
}

func TestSingleServerJoinsItself(t *testing.T) {
	for _, address := range []string{"10.0.0.5", "127.0.0.1"} {
		w := newWard(t)
		w.config = `bootstrap_expect = 1
			retry_join = ["` + address + `"]`
		code, found := w.run()
		if code != 0 {
			t.Errorf("exit %d: %+v", code, found)
		}
		wantFinding(t, found, "joining", OK, "a single server")
	}
}

func TestAuthorityExpires(t *testing.T) {
	w := newWard(t)
	w.config = w.certificate("dc1", time.Now().Add(9990*time.Hour)) // its authority lasts for 10,000 hours
	w.m.sleep(9900 * time.Hour)
	_, found := w.run()
	wantFinding(t, found, "certificates", Advice, "the CA of tls.internal_rpc expires on")
}
