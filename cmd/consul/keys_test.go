package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"consul.internal/test/harness"
	"github.com/hashicorp/consul/api"
)

// watching returns a configuration with watches of a key and of events, which write to
// file. It also enables remote execution.
func watching(key, file string) string {
	return `disable_remote_exec = false
watches {
  type = "key"
  key  = "` + key + `"
  args = ["sh", "-c", "cat >> ` + file + `"]
}
watches {
  type = "event"
  args = ["sh", "-c", "cat >> ` + file + `.events"]
}`
}

// keysAgent starts an agent that watches a key. told is the file that the watch writes.
func keysAgent(t *testing.T) (agent *child, config, told string) {
	t.Helper()
	told = filepath.Join(t.TempDir(), "told")
	agent, config = startDev(t, watching("watched", told))
	if got := agent.state(); got != stateReady {
		t.Fatalf("first state %q", got)
	}
	t.Setenv("CONSUL_HTTP_ADDR", agent.addr)
	t.Setenv("SHELL", "/bin/sh")
	until(t, "Success!", "kv", "put", "ready") // needs a leader
	client, err := api.NewClient(&api.Config{Address: agent.addr})
	if err != nil {
		t.Fatal(err)
	}
	harness.Await(t, "the node's own check, which sessions need", func() bool {
		checks, _, err := client.Health().Node("n", nil)
		return err == nil && slices.ContainsFunc(checks, func(c *api.HealthCheck) bool { return c.CheckID == "serfHealth" })
	})
	return agent, config, told
}

// until repeats a command line until its output contains want.
func until(t *testing.T, want string, args ...string) {
	t.Helper()
	harness.Eventually(t, fmt.Sprintf("%q from %q", want, args), func(context.Context) error {
		if _, out, errs := execute(t, args...); !strings.Contains(out, want) {
			return fmt.Errorf("the output is %q, %q", out, errs)
		}
		return nil
	})
}

// awaitText waits until the text that read returns contains want.
func awaitText(t *testing.T, want string, read func() string) {
	t.Helper()
	harness.Eventually(t, strconv.Quote(want), func(context.Context) error {
		if text := read(); !strings.Contains(text, want) {
			return fmt.Errorf("the text is %q", text)
		}
		return nil
	})
}

// awaitOutput waits until the process has printed want.
func (c *child) awaitOutput(t *testing.T, want string) {
	t.Helper()
	harness.Eventually(t, strconv.Quote(want), func(context.Context) error {
		if out := c.stdout.String(); !strings.Contains(out, want) {
			return fmt.Errorf("the output is %q, %q", out, c.stderr.String())
		}
		return nil
	})
}

// TestWatches checks the watch command and the agent's own watches.
func TestWatches(t *testing.T) {
	agent, config, file := keysAgent(t)
	for _, tt := range []struct {
		args      string
		code      int
		out, errs string // part
	}{
		{"-type=key -key=nothing", 0, "null\n", ""},
		{"-type=key -key=ready", 0, "    \"Key\": \"ready\",\n", ""},
		{"-type=keyprefix -prefix=rea", 0, "        \"Key\": \"ready\",\n", ""},
		{"-type=services", 0, "{\n    \"consul\": []\n}\n", ""},
		{"-type=service -service=consul -tag=x", 0, "[]\n", ""},
		{"-type=checks -service=consul", 0, "[]\n", ""},
		{"-type=event", 0, "[]\n", ""},
		{"", 1, "", "Watch type must be specified\nUsage: consul watch [options] [child...]\n"},
		{"-type=zzz", 1, "", "Unsupported watch type: zzz; it must be one of key, keyprefix, services, "},
		{"-type=key", 1, "", "Must specify a single key to watch\n"},
		{"-type=nodes -http-addr=127.0.0.1:1", 1, "", "Error querying Consul agent: No agent answers at "},
		{"-type=nodes -http-addr=127.0.0.1:1 cat", 1, "", "Error querying Consul agent: No agent answers at "},
		{"-type=key -key=ready exit 7", 1, "", "Error executing handler: exit status 7\n"},
		{"-type=key -key=ready -shell=false false", 1, "", "Error executing handler: exit status 1\n"},
	} {
		code, out, errs := execute(t, append([]string{"watch"}, strings.Fields(tt.args)...)...)
		if code != tt.code || !strings.Contains(out, tt.out) || !strings.Contains(errs, tt.errs) || (errs == "") != (tt.errs == "") {
			t.Errorf("%s: exit %d, %q, %q", tt.args, code, out, errs)
		}
	}
	// The program runs at every change.
	w := startChild(t, "watch", "-http-addr="+agent.addr, "-type=key", "-key=watched", "cat; echo index=$CONSUL_INDEX")
	said := func(of func() string, want string) {
		t.Helper()
		awaitText(t, want, of)
	}
	told := func() string {
		text, err := os.ReadFile(file)
		if err != nil && !os.IsNotExist(err) {
			t.Fatal(err)
		}
		return string(text)
	}
	said(w.stdout.String, "null\nindex=")
	said(told, "null\n")
	execute(t, "kv", "put", "-flags=1", "watched", "x")
	said(w.stdout.String, `{"Key":"watched",`)
	said(told, `{"Key":"watched",`)
	w.signal(os.Interrupt)
	if code := w.wait(); code != 0 {
		t.Errorf("interrupted: exit %d, %q", code, w.stderr.String())
	}

	// A watch of events does not run the program before the first event.
	w = startChild(t, "watch", "-http-addr="+agent.addr, "-type=event", "-name=deploy", "cat")
	event := func() string {
		text, err := os.ReadFile(file + ".events")
		if err != nil && !os.IsNotExist(err) {
			t.Fatal(err)
		}
		return string(text)
	}
	execute(t, "event", "-name=deploy")
	said(w.stdout.String, `"Name":"deploy"`)
	said(event, `"Name":"deploy"`)
	if strings.HasPrefix(w.stdout.String(), "[]") || strings.HasPrefix(event(), "[]") {
		t.Errorf("handlers of events were called without one: %q, %q", w.stdout.String(), event())
	}
	w.signal(os.Interrupt)
	if code := w.wait(); code != 0 {
		t.Errorf("interrupted: exit %d, %q", code, w.stderr.String())
	}

	// A reload changes what is watched.
	if err := os.WriteFile(config, []byte(watching("second", file)), 0o600); err != nil {
		t.Fatal(err)
	}
	if code, _, errs := execute(t, "reload"); code != 0 {
		t.Fatal(errs)
	}
	execute(t, "kv", "put", "-flags=2", "watched", "x")
	execute(t, "kv", "put", "second", "x")
	said(told, `{"Key":"second",`)
	if strings.Contains(told(), `"Flags":2`) {
		t.Errorf("the previous watch still runs: %q", told())
	}
}

func TestLockCommand(t *testing.T) {
	agent, _, _ := keysAgent(t)
	for _, tt := range []struct {
		args      []string
		code      int
		out, errs string
	}{
		{[]string{"-verbose", "l", "echo held=$CONSUL_LOCK_HELD"}, 0, "Attempting acquisition of lock at l/.lock\nLock acquired\nheld=true\n", ""},
		{[]string{"-n=2", "s", "echo semaphore"}, 0, "semaphore\n", ""},
		{[]string{"-shell=false", "l", "echo", "a  b"}, 0, "a  b\n", ""},
		{[]string{"l", "exit 9"}, 0, "", ""},
		{[]string{"-child-exit-code", "l", "exit 9"}, 2, "", ""},
		{[]string{"-child-exit-code", "l", "true"}, 0, "", ""},
		{[]string{"-shell=false", "l", "/nothing/here"}, 2, "",
			"Error starting the program under the lock: fork/exec /nothing/here: no such file or directory\n"},
		{[]string{"l"}, 1, "", "Key prefix and child command must be specified\nUsage: consul lock [options] prefix child...\n"},
		{[]string{"-n=0", "l", "true"}, 1, "", "Lock holder limit must be positive: set -n to 1 or more\n"},
		{[]string{"-timeout=-1s", "l", "true"}, 1, "", "-timeout and -try must not be negative; 0 waits for the lock without a limit\n"},
		{[]string{"-monitor-retry=-1", "l", "true"}, 1, "", "-monitor-retry must not be negative\n"},
		{[]string{"-http-addr=127.0.0.1:1", "l", "true"}, 1, "", "Lock acquisition failed: "},
	} {
		code, out, errs := execute(t, append([]string{"lock"}, tt.args...)...)
		if code != tt.code || out != tt.out || !strings.HasPrefix(errs, tt.errs) || (errs == "") != (tt.errs == "") {
			t.Errorf("%q: exit %d, %q, %q", tt.args, code, out, errs)
		}
	}
	if _, out, _ := execute(t, "kv", "get", "-keys"); out != "ready\n" {
		t.Errorf("keys are left: %q", out)
	}

	// Only one holder gets the lock. When it is lost, the holder's program ends.
	holder := startChild(t, "lock", "-http-addr="+agent.addr, "held", "trap 'echo ending; exit' TERM; echo holding; sleep 600 & wait")
	until(t, "held/.lock", "kv", "get", "-keys", "held/")
	if code, out, errs := execute(t, "lock", "-timeout=200ms", "held", "echo no"); code != 1 || out != "" ||
		errs != "Timed out while waiting for the lock, so the program was not started: try again, or raise -timeout\n" {
		t.Errorf("exit %d, %q, %q", code, out, errs)
	}
	until(t, "Flags            3304740253564472344", "kv", "get", "-detailed", "held/.lock")
	if code, _, errs := execute(t, "lock", "-n=2", "held", "echo no"); code != 1 || !strings.HasPrefix(errs, "Lock acquisition failed: ") {
		t.Errorf("a semaphore where a lock is: exit %d, %q", code, errs)
	}
	execute(t, "kv", "delete", "held/.lock")
	if code := holder.wait(); code != 1 || !strings.Contains(holder.stdout.String(), "ending") ||
		!strings.Contains(holder.stderr.String(), "The lock is lost") {
		t.Errorf("lost: exit %d, %q, %q", code, holder.stdout.String(), holder.stderr.String())
	}
	stopped := startChild(t, "lock", "-http-addr="+agent.addr, "other", "echo holding; sleep 600")
	until(t, "other/.lock", "kv", "get", "-keys", "other/")
	stopped.awaitOutput(t, "holding")
	stopped.signal(os.Interrupt)
	if code := stopped.wait(); code != 0 {
		t.Errorf("interrupted: exit %d, %q", code, stopped.stderr.String())
	}
	if _, out, _ := execute(t, "kv", "get", "-keys", "other/"); out != "" {
		t.Errorf("the interrupted lock left %q", out)
	}
}

// TestKeysAsTyped checks that keys are written byte for byte, and that an unknown
// namespace is refused.
func TestKeysAsTyped(t *testing.T) {
	keysAgent(t)
	file := filepath.Join(t.TempDir(), "keys.json")
	if err := os.WriteFile(file,
		[]byte(`[{"key":"a//b","value":"eA=="},{"key":"/lead","value":"eA=="},{"key":"http://x/p?q=1","value":"eA=="}]`), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		code int
		args []string
	}{
		{0, []string{"kv", "put", "a/../b", "v"}},
		{0, []string{"kv", "import", "@" + file}},
		{1, []string{"kv", "delete", "-namespace=team-a", "-recurse", "a/"}},
		{1, []string{"kv", "get", "-partition=p", "a/../b"}},
		{0, []string{"kv", "get", "-namespace=default", "a/../b"}},
		{0, []string{"services", "register", "-name=web", "-id=web_https://a.example"}},
		{0, []string{"services", "deregister", "-id=web_https://a.example"}},
	} {
		if code, out, errs := execute(t, tt.args...); code != tt.code {
			t.Errorf("%q: exit %d, %q, %q", tt.args, code, out, errs)
		}
	}
	if _, out, _ := execute(t, "kv", "get", "-keys", "-separator=", ""); out != "/lead\na/../b\na//b\nhttp://x/p?q=1\nready\n" {
		t.Errorf("keys: %q", out)
	}
}

// TestLockChildSharesItsFate checks that the program ends when its lock command is
// killed, and stops while that is suspended.
func TestLockChildSharesItsFate(t *testing.T) {
	agent, _, _ := keysAgent(t)
	run := func(name string) (*child, int) {
		t.Helper()
		pid := filepath.Join(t.TempDir(), "pid")
		// a shell that starts programs may wait in state D
		c := startChild(t, "lock", "-http-addr="+agent.addr, name, "echo $$ > "+pid+".tmp; mv "+pid+".tmp "+pid+"; exec sleep 100")
		var program int
		harness.Await(t, "the program runs", func() bool {
			text, err := os.ReadFile(pid)
			_, scanned := fmt.Sscan(string(text), &program)
			return err == nil && scanned == nil
		})
		return c, program
	}
	// state returns the state of a process, such as R, S or T, or "" if it has ended.
	state := func(pid int) string {
		text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
		fields := strings.Fields(string(text[strings.LastIndexByte(string(text), ')')+1:]))
		if err != nil || len(fields) == 0 || fields[0] == "Z" {
			return ""
		}
		return fields[0]
	}
	for _, s := range []syscall.Signal{syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGTERM, syscall.SIGKILL} {
		c, program := run(fmt.Sprint("fate/", int(s)))
		c.signal(s)
		c.wait()
		harness.Await(t, "the program ends after "+s.String(), func() bool { return state(program) == "" })
	}
	c, program := run("fate/stop")
	c.signal(syscall.SIGTSTP)
	harness.Await(t, "both are suspended", func() bool { return state(program) == "T" && state(c.cmd.Process.Pid) == "T" })
	c.signal(syscall.SIGCONT)
	harness.Await(t, "the program continues", func() bool { return state(program) == "S" || state(program) == "R" })
	c.signal(syscall.SIGTSTP)
	harness.Await(t, "both are suspended", func() bool { return state(program) == "T" && state(c.cmd.Process.Pid) == "T" })
	client, err := api.NewClient(&api.Config{Address: agent.addr})
	if err != nil {
		t.Fatal(err)
	}
	sessions, _, err := client.Session().List(nil)
	if err != nil || len(sessions) == 0 {
		t.Fatalf("%d sessions, %v", len(sessions), err)
	}
	for _, s := range sessions {
		if _, err := client.Session().Destroy(s.ID, nil); err != nil {
			t.Error(err)
		}
	}
	c.signal(syscall.SIGCONT)
	if code := c.wait(); code != 1 || !strings.Contains(c.stderr.String(), "The lock is lost") {
		t.Errorf("lock lost during a suspension: exit %d, %q", code, c.stderr.String())
	}
	harness.Await(t, "the program ends with its lock", func() bool { return state(program) == "" })
}

func TestExecCommand(t *testing.T) {
	keysAgent(t)
	for _, tt := range []struct {
		args      []string
		code      int
		out, errs string
	}{
		{[]string{"-wait=700ms", "echo hi; echo ho"}, 0,
			"    n: hi\n    n: ho\n==> n: finished with exit code 0\n1 / 1 node(s) completed / acknowledged\n", ""},
		{[]string{"-wait=700ms", "-node=^n$", "exit 3"}, 2, "==> n: finished with exit code 3\n1 / 1 node(s) completed / acknowledged\n", ""},
		{[]string{"-wait=300ms", "-node=other", "true"}, 0, "0 / 0 node(s) completed / acknowledged\n",
			"No node has accepted the job. Nodes accept jobs only with disable_remote_exec = false "},
		{nil, 1, "", "Must specify a command to execute\nUsage: consul exec [options] [-|command...]\n"},
		{[]string{"-"}, 1, "", "Must specify a command to execute\n"},
		{[]string{"-tag=x", "true"}, 1, "", "Cannot provide tag filter without service filter.\n"},
		{[]string{"-node=[", "true"}, 1, "", "Failed to compile node filter regexp: "},
		{[]string{"-http-addr=127.0.0.1:1", "true"}, 1, "", "Failed to create session for the job: "},
	} {
		code, out, errs := execute(t, append([]string{"exec"}, tt.args...)...)
		if code != tt.code || out != tt.out || !strings.HasPrefix(errs, tt.errs) || (errs == "") != (tt.errs == "") {
			t.Errorf("%q: exit %d, %q, %q", tt.args, code, out, errs)
		}
	}
	if _, out, _ := execute(t, "kv", "get", "-keys"); out != "ready\n" {
		t.Errorf("keys are left: %q", out)
	}
}

// TestSnapshotOfKeys checks that the snapshot of a real agent can be inspected and
// decoded.
func TestSnapshotOfKeys(t *testing.T) {
	keysAgent(t)
	file := filepath.Join(t.TempDir(), "s.snap")
	for n := range 3 {
		execute(t, "kv", "put", "app/k"+strconv.Itoa(n), "v")
	}
	if code, _, errs := execute(t, "snapshot", "save", file); code != 0 {
		t.Fatal(errs)
	}
	for args, want := range map[string]string{
		"inspect": " KVS ", "inspect -kvdetails": " app/k1 ", "inspect -kvdetails -kvdepth=1": " app ", "decode": `"Key":"app/k2",`,
	} {
		code, out, errs := execute(t, append([]string{"snapshot"}, append(strings.Fields(args), file)...)...)
		if code != 0 || !strings.Contains(out, want) {
			t.Errorf("%s: exit %d, %q, %q, want %q", args, code, out, errs, want)
		}
	}
}
