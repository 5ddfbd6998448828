package main

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"consul.internal/test/harness"
)

func save(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// drainStates discards the messages to the service manager, because a full socket would block the agent.
func (c *child) drainStates(n int) {
	for range n {
		c.state()
	}
}

// TestGatesFollowTheFiles checks that status and doctor pass only while the agent has loaded its files and would start again, and
// that "reload -pid" has the result of the reload.
func TestGatesFollowTheFiles(t *testing.T) {
	t.Chdir(t.TempDir())
	newCA := func() {
		if code, _, errs := execute(t, "tls", "ca", "create"); code != 0 {
			t.Fatal(errs)
		}
		if err := os.Rename("consul-agent-ca.pem", "ca.pem"); err != nil || os.Remove("consul-agent-ca-key.pem") != nil {
			t.Fatal(err)
		}
	}
	newCA()
	const tls = "\n" + `tls { https { ca_file = "ca.pem" } }`
	const one, two = `service { name = "one" }` + tls, `service { name = "two" }` + tls
	c, file := startDev(t, one)
	c.drainStates(1)
	at := "-http-addr=" + c.addr
	harness.Await(t, "a healthy status", func() bool { code, _, _ := execute(t, "status", at); return code == 0 })
	gates := func(step, want string) {
		t.Helper()
		_, doctor, _ := execute(t, "doctor", at)
		if got := strings.Contains(doctor, "fault   configuration: "); got != (want != "") || !strings.Contains(doctor, want) {
			t.Errorf("%s: doctor says\n%swant the fault %q", step, doctor, want)
		}
		for _, args := range [][]string{{"status", at}, {"status", at, "consul"}} {
			if code, out, _ := execute(t, args...); code != 2*min(len(want), 1) || !strings.Contains(out, want) {
				t.Errorf("%s: %v exits with %d and says\n%swant the fault %q", step, args, code, out, want)
			}
		}
	}
	reload := func(step, want string) {
		t.Helper()
		code, _, errs := execute(t, "reload", fmt.Sprint("-pid=", c.cmd.Process.Pid))
		if code != min(len(want), 1) || !strings.Contains(errs, want) {
			t.Errorf("%s: reload exits with %d and says %q, want the error %q", step, code, errs, want)
		}
		c.drainStates(2)
	}

	save(t, file, "# a comment\n"+one)
	gates("a new comment", "")
	save(t, file, two)
	gates("an edit", "has not loaded the changes to services")
	reload("an edit", "")
	gates("a reloaded edit", "")

	save(t, file, two+"\nlog_levle = \"info\"")
	gates("a mistyped key", "the agent would not start again")
	reload("a mistyped key", "agent.hcl:3:1")
	gates("a failed reload", "the last reload failed, and the agent would not start again")
	save(t, file, two)
	gates("the corrected file", "the last reload failed: ")
	reload("the corrected file", "")
	gates("a successful reload", "")

	newCA()
	gates("a replaced CA", "has not loaded the changes to ca.pem")
	save(t, "ca.pem", "nonsense")
	gates("a damaged CA", "would not start again")
	reload("a damaged CA", "could not reload the tls block")
	newCA()

	save(t, file, two+"\nretry_interval = \"7s\"")
	reload("a key that needs a restart", "")
	gates("a key that needs a restart", "the changes to retry_interval take effect only at a restart")
	save(t, file, two+"\nlog_file = \"none/c.log\"")
	gates("a log that cannot be written", "would not start again: log_file: cannot write to none")
	save(t, file, two)
	gates("the key taken back", "")
}

// TestReloadWithoutTheSocket reloads an agent that has no socket, like one of release 0.4.0, while a stranger has taken its name.
func TestReloadWithoutTheSocket(t *testing.T) {
	t.Chdir(t.TempDir())
	save(t, "a.hcl", "")
	p := freePorts(t, 4)
	c := startChildWith(t, nil, []string{"NOTIFY_SOCKET="}, "agent", "-dev", "-config-file=a.hcl", "-http-port="+p[0], "-dns-port=-1",
		"-server-port="+p[1], "-serf-lan-port="+p[2], "-serf-wan-port="+p[3], "-grpc-port=-1")
	c.addr = "127.0.0.1:" + p[0]
	harness.Await(t, "the start", func() bool { code, _, _ := execute(t, "status", "-http-addr="+c.addr); return code == 0 })
	pid := fmt.Sprint("-pid=", c.cmd.Process.Pid)
	save(t, "a.hcl", `service { name = "two" }`)
	if code, _, errs := execute(t, "reload", pid); code != 0 {
		t.Errorf("exit %d, %q", code, errs)
	}
	harness.Await(t, "the service", func() bool { return strings.Contains(c.get("/v1/agent/services"), `"two"`) })

	stranger, err := net.ListenUnix("unix", reloadSocket(c.cmd.Process.Pid))
	if err != nil {
		t.Fatal(err)
	}
	defer stranger.Close()
	save(t, "a.hcl", "nonsense = 1")
	if code, _, errs := execute(t, "reload", pid); code != 1 || !strings.Contains(errs, "a.hcl:1:1") {
		t.Errorf("an invalid file: exit %d, %q", code, errs)
	}
	if code, _, errs := execute(t, "reload", fmt.Sprint("-pid=", os.Getpid())); code != 1 || !strings.Contains(errs, "is not a running") {
		t.Errorf("a process that is no agent: exit %d, %q", code, errs)
	}
}

func TestReloadSocketRefusesOtherUsers(t *testing.T) {
	if os.Geteuid() != 0 {
		harness.Unavailable(t, "only root can act as another user")
	}
	c, _ := startDev(t, "")
	c.drainStates(1)
	cmd := exec.Command("/proc/self/exe", "reload", fmt.Sprint("-pid=", c.cmd.Process.Pid))
	cmd.Env, cmd.Dir = []string{asProgram + "=1"}, "/"
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 65534, Gid: 65534}}
	if out, err := cmd.CombinedOutput(); err == nil || !strings.Contains(string(out), "use sudo") {
		t.Errorf("got %v, %q, want a refusal", err, out)
	}
	if strings.Contains(c.stdout.String(), "Reloading") {
		t.Error("the agent has reloaded")
	}
}
