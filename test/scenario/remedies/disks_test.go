package remedies_test

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"consul.internal/cmd/consul/commandtest"
	"consul.internal/cmd/consul/doctor"
	"consul.internal/cmd/consul/status"
	"consul.internal/model/condition"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// machine is a mount namespace with a small disk, and a network namespace without a route.
type machine struct {
	t    *testing.T
	pid  int
	disk string // the mount point
}

func newMachine(t *testing.T, size string) *machine {
	harness.Need(t, "unshare", "nsenter", "mount")
	dir := t.TempDir()
	holder := exec.CommandContext(t.Context(), "unshare", "--mount", "--net", "sh", "-c",
		`mount -t tmpfs -o size=$1,mode=700 disk "$0" && echo mounted && exec sleep 600`, dir, size)
	out := harness.Good(holder.StdoutPipe())(t)
	harness.Must(t, holder.Start())
	t.Cleanup(func() { _ = holder.Wait() }) // it reports the signal
	if !bufio.NewScanner(out).Scan() {
		harness.Unavailable(t, "a mount namespace needs root")
	}
	return &machine{t, holder.Process.Pid, dir}
}

// shell returns the command that runs a line in the directory of the disk.
func (m *machine) shell(line string) *exec.Cmd {
	return exec.CommandContext(m.t.Context(), "nsenter", "--mount", "--net", "--target", strconv.Itoa(m.pid),
		"sh", "-c", `binary=$1; consul() { "$binary" "$@"; }; cd "$0" && `+line, m.disk, harness.Binary(m.t))
}

func (m *machine) run(line string) {
	m.t.Helper()
	if out, err := m.shell(line).CombinedOutput(); err != nil {
		m.t.Fatalf("%s: %v\n%s", line, err, out)
	}
}

// doctor returns the advice for each problem of the machine, whose agent is stopped.
func (m *machine) doctor() map[condition.Code]advice {
	m.t.Helper()
	out, exit := m.shell(`consul doctor -format=json -config-file=agent.hcl -data-dir="$PWD/agent's data"`).Output()
	var findings []doctor.Finding
	err := json.Unmarshal(out, &findings)
	if err != nil || !slices.ContainsFunc(findings, func(f doctor.Finding) bool { return f.Check == "data" }) {
		m.t.Fatalf("consul doctor has not checked the data: %v, %v\n%s", exit, err, out)
	}
	all := map[condition.Code]advice{}
	for _, f := range findings {
		all[f.Code] = advice{m.t, f.Remedy}
	}
	return all
}

// dataDirectoryIsDamaged pastes the printed commands into a shell. The name of the directory needs quotes.
func dataDirectoryIsDamaged(t *testing.T, r *record) {
	m := newMachine(t, "2g")
	m.run(`mkdir -m 700 "agent's data" "agent's data/services" && echo 'bind_addr = "127.0.0.1"' >agent.hcl`)
	for _, c := range []struct {
		code    condition.Code
		provoke string
		words   string // the start of the printed command, or the advice that byHand follows
		byHand  string
	}{
		{"directory-open", "chmod 777 *data", "chmod", ""},
		{"data-read-only", "chmod 500 *data/services", "chmod", ""},
		{"data-owners-differ", "chown 4242 *data", "chown", ""},
		{"temporary-files", "cd *data && touch services/.web.tmp-1", "find", ""},
		{"saved-file-empty", "cd *data && touch services/web.json", "remove the file", "rm *data/services/web.json"},
		{"node-id-empty", "cd *data && touch node-id", "remove the file", "rm *data/node-id"},
		{"disk-read-only", `mount -o remount,ro "$PWD"`, "mount it writable", `mount -o remount,rw "$PWD"`},
		{"disk-full", `mount -o remount,size=1m "$PWD"`, "a larger one", `mount -o remount,size=2g "$PWD"`},
		{"no-inodes", `mount -o remount,nr_inodes=1100 "$PWD" && touch $(seq 200)`, "remove small files", "rm $(seq 200)"},
	} {
		m.run(c.provoke)
		a, ok := m.doctor()[c.code]
		if !ok {
			t.Fatalf("after %q, doctor does not report %s", c.provoke, c.code)
		}
		r.see(c.code)
		a.says(c.words)
		line := c.byHand
		if line == "" {
			line = a.command(c.words)
		}
		m.run(line)
		if _, ok := m.doctor()[c.code]; ok {
			t.Fatalf("after %q, doctor still reports %s", line, c.code)
		}
		r.end(c.code)
	}
}

// serverDiskFills fills the disk of one of three servers, which run as processes.
func serverDiskFills(t *testing.T, r *record) {
	m := newMachine(t, "80m")
	disk := fmt.Sprintf("/proc/%d/root%s", m.pid, m.disk)
	servers := []*harness.Agent{{Addr: harness.Loopback(t)}, {}, {}}
	for i, dir := range []string{t.TempDir(), t.TempDir(), disk} {
		servers[i].Start(t, "-server", "-bootstrap-expect=3", fmt.Sprint("-node=s", i+1), "-data-dir="+filepath.Join(dir, "data"),
			"-retry-join="+servers[0].Addr, "-retry-interval=1s")
	}
	await := func(a *harness.Agent, want string, meanwhile func(context.Context)) (printed string) {
		t.Helper()
		harness.Eventually(t, want, func(ctx context.Context) error {
			meanwhile(ctx)
			_, printed, _ = commandtest.Run(t, status.Commands(), "status", "-http-addr="+a.Addr+":8500")
			return lab.Unless(strings.Contains(printed, want), "the status at %s is:\n%s", a.Addr, printed)
		})
		t.Log(printed)
		return printed
	}
	idle := func(context.Context) {}
	write := func(ctx context.Context) { // the log fails only when its preallocated segment ends
		for range 8 {
			_, _ = servers[0].Call(ctx, http.MethodPut, "/v1/kv/a", strings.Repeat("x", 500<<10)) // it fails during an election
		}
	}
	const healthy, named = "all is well. 3 of 3 servers", "the disk of server s3 is full"
	await(servers[2], healthy, idle)
	filler := filepath.Join(disk, "filler")
	if err := os.WriteFile(filler, make([]byte, 80<<20), 0o600); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("filling the disk: got %v, want ENOSPC", err)
	}
	await(servers[2], named, write)
	for _, a := range servers {
		printed := await(a, named, idle)
		wantText(t, printed, "free space on the disk of data_dir on s3")
		wantNoText(t, printed, "quorum is lost", "recovery.md", "force-leave")
	}
	r.see("server-disk-fails")
	harness.Must(t, os.Remove(filler))
	for _, a := range servers {
		await(a, healthy, idle)
	}
	r.end("server-disk-fails")
}
