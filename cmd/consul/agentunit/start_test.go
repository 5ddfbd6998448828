package agentunit

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"consul.internal/configs"
	"consul.internal/model/condition"
	"consul.internal/test/harness"
)

func wantFault(t *testing.T, name string, got condition.List, want string) {
	t.Helper()
	if len(got) != min(len(want), 1) || (want != "" && !strings.Contains(got[0].Text, want)) {
		t.Errorf("%s: got %+v, want the fault %q", name, got, want)
	}
}

func TestNextCommandLine(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("agent", []byte("echo; read line"), 0o600); err != nil {
		t.Fatal(err)
	}
	const line = "sh agent -dev"
	agent := exec.CommandContext(t.Context(), "sh", "agent", "-dev")
	in, _ := agent.StdinPipe() // Start would fail too
	out, _ := agent.StdoutPipe()
	if err := agent.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = in.Close(); _ = agent.Wait() }()
	_, _ = out.Read(make([]byte, 1)) // the process has its command line now
	for _, c := range []struct{ line, stale, want string }{
		{line, "no", ""},
		{line, "yes", "has not loaded the changed files"},
		{line + " -config-dir=nope", "no", "nope: no such file"},
		{line + " -nonsense", "no", "would not start again"},
		{"/no/consul agent -dev", "no", "would not start again"},
		{line + " -node=b", "no", "only at a restart"},
		{line + ` -hcl=node_name = "b"`, "no", "only at a restart"},
		{line + " $OPTIONS", "no", ""},
	} {
		show := fmt.Sprintf("MainPID=%d\nNeedDaemonReload=%s\nExecStart={ path=sh ; argv[]=%s ; ignore_errors=no ; pid=0 }\nLoadState=loaded\n",
			agent.Process.Pid, c.stale, c.line)
		ask := func(_ context.Context, question, _ string) string {
			return map[string]string{"is-active": "active", "is-enabled": "enabled", "show": show}[question]
		}
		wantFault(t, c.line, CheckBoot(t.Context(), ask, "consul"), c.want)
	}
}

func TestStartWithTheUnitsDirectory(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(dir+"/a.hcl", []byte(`bind_addr = "203.0.113.9"`), 0o600); err != nil {
		t.Fatal(err)
	}
	line := "sh agent -node=a -config-dir=" + dir + " -data-dir=" + t.TempDir()
	for _, c := range []struct {
		paths, line string
		fails       bool
	}{
		{"/etc/consul.d", line, true},
		{"/etc/consul@a.d/", line, true},
		{"/etc/consul.d", line + " -bind=127.0.0.1", false},
		{"/etc/consul.d", line + " -bind=127.0.0.1 -client=203.0.113.9", true},
		{"/etc/consul.d", line + " $OPTIONS", false},
		{"/etc/consul.d", "", false}, // no systemd, as in the build of an image
		{"/etc/consul.d/a.hcl", line, false},
		{"/etc/consul.d /srv/more.hcl", line, false},
		{dir, line, false},
	} {
		ask := func(context.Context, string, string) string {
			return "ExecStart={ argv[]=" + c.line + " ; ignore_errors=no }"
		}
		err := CheckStart(t.Context(), ask, strings.Fields(c.paths))
		if (err != nil) != c.fails || (c.fails && !strings.Contains(err.Error(), "has the address 203.0.113.9")) {
			t.Errorf("%s with %q: got %v, want a failure: %t", c.paths, c.line, err, c.fails)
		}
	}
}

func TestNewUnitFiles(t *testing.T) {
	for name, want := range map[string]bool{
		"consul@a.service.d/new.conf": true, "consul@.service.d/new.conf": true, "consul@a.service": true,
		"consul@a.service.d/old.conf": false, "consul@a.service.d/new.conf~": false, "consul@b.service.d/new.conf": false,
	} {
		dir := t.TempDir()
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte("[Unit]"), 0o600)); err != nil {
			t.Fatal(err)
		}
		set := properties{"Id": "consul@a.service", "FragmentPath": "/lib/consul@.service", "DropInPaths": "/etc/consul@a.service.d/old.conf"}
		if got := hasNewFiles(set, dir); got != want {
			t.Errorf("%s is new: %t, want %t", name, got, want)
		}
	}
}

func TestSandbox(t *testing.T) {
	const unit = "LoadState=loaded\nProtectSystem=strict\nProtectHome=yes\nLogsDirectory=consul@test\nRuntimeDirectory=consul@test\n"
	const forbids = "sandbox forbids"
	dir, other := t.TempDir(), resolve(t.TempDir())
	link := filepath.Join(dir, "link.hcl")
	if err := os.Symlink(filepath.Join(other, "a.hcl"), link); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ dropIn, config, want string }{
		{"", `log_file = "/var/log/consul@test/"`, ""},
		{"", `pid_file = "/run/consul@test/pid"`, ""},
		{"", `log_file = "/home/alice/c.log"`, forbids},
		{"", `log_file = "/var/log/consul@test.log"`, forbids},
		{"", `log_file = "` + dir + `/c.log"`, forbids},
		{"ReadWritePaths=-" + dir, `log_file = "` + dir + `/c.log"`, ""},
		{"BindPaths=/srv:/home/alice:rbind", `log_file = "/home/alice/c.log"`, ""},
		{"InaccessiblePaths=" + other, "", "hides " + other + "/a.hcl"},
	} {
		if err := os.WriteFile(link, []byte(`data_dir = "d" `+c.config), 0o600); err != nil {
			t.Fatal(err)
		}
		s, _, err := configs.Validate([]string{link}, "", configs.SystemHost())
		if err != nil {
			t.Fatal(err)
		}
		wantFault(t, c.dropIn+" "+c.config, fromProperties(unit+c.dropIn).CheckFiles(s), c.want)
	}
}

func TestOutputIsTriedAsTheUser(t *testing.T) {
	if os.Geteuid() != 0 {
		harness.Unavailable(t, "only root can act as another user")
	}
	dir := t.TempDir()
	if err := os.Chmod(filepath.Dir(dir), 0o755); err != nil {
		t.Fatal(err)
	}
	s, _, err := configs.Load([]string{"-dev", "-log-file=" + dir + "/c.log"}, configs.SystemHost())
	if err != nil {
		t.Fatal(err)
	}
	u := &User{UID: 4711, GID: 4711, sandbox: sandbox{created: []string{"/var/log/consul"}}}
	for mode, want := range map[os.FileMode]string{0o777: "", 0o755: "permission denied", 0o700: "permission denied"} {
		if err := os.Chmod(dir, mode); err != nil {
			t.Fatal(err)
		}
		wantFault(t, mode.String(), u.CheckFiles(s), want)
	}
}

func TestMissingPaths(t *testing.T) {
	for shown, want := range map[string]string{
		"EnvironmentFiles=/nope (ignore_errors=no)\nEnvironmentFiles=/ (ignore_errors=no)": "needs /nope",
		"EnvironmentFiles=/nope (ignore_errors=yes)":                                       "",
		"ExecStartPre={ path=/nope ; argv[]=/nope a ; ignore_errors=no ; pid=0 }":          "needs /nope",
		"ExecStartPre={ path=/nope ; argv[]=/nope a ; ignore_errors=yes ; pid=0 }":         "",
		"ReadWritePaths=/ -/optional /nope":                                                "needs /nope",
		"BindPaths=/:/nope:rbind":                                                          "",
	} {
		wantFault(t, shown, checkPaths("consul", shown), want)
	}
}
