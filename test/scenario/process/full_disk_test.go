package process_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/miekg/dns"

	"consul.internal/test/harness"
)

// smallDisk returns a directory on a file system of its own, which ends with the test.
func smallDisk(t *testing.T) string {
	harness.Need(t, "unshare", "mount")
	dir := t.TempDir()
	holder := exec.CommandContext(t.Context(), "unshare", "--mount", "sh", "-c",
		`mount -t tmpfs -o size=80m,mode=700 disk "$0" && echo mounted && exec sleep 600`, dir)
	out, err := holder.StdoutPipe()
	if err == nil {
		err = holder.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = holder.Wait() }) // it reports the signal
	if !bufio.NewScanner(out).Scan() {
		harness.Unavailable(t, "a mount namespace needs root")
	}
	return fmt.Sprintf("/proc/%d/root%s", holder.Process.Pid, dir)
}

// TestStartOnFullDisk restarts a server on a disk without a free block, with a change of its configuration that it would save.
func TestStartOnFullDisk(t *testing.T) {
	disk := smallDisk(t)
	pid, lock, filler := filepath.Join(disk, "pid"), filepath.Join(disk, "data", "raft", "lock"), filepath.Join(disk, "filler")
	args := []string{
		"-server", "-bootstrap-expect=1", "-data-dir=" + filepath.Join(disk, "data"), "-pid-file=" + pid,
		"-log-file=" + filepath.Join(disk, "consul.log"), "-encrypt=5hRVgOTYI8jSI6ruQFRlWJyp6h2PvCPQxmIyXYU3zVQ=",
	}
	var a harness.Agent
	call := func(path, body string) {
		t.Helper()
		harness.Eventually(t, "PUT "+path, func(ctx context.Context) error {
			_, err := a.Call(ctx, http.MethodPut, path, body)
			return err
		})
	}
	answers := func(name string, rcode int) {
		t.Helper()
		harness.Eventually(t, "an answer for "+name, func(ctx context.Context) error {
			r, _, err := new(dns.Client).ExchangeContext(ctx, new(dns.Msg).SetQuestion(name, dns.TypeA), a.Addr+":8600")
			if err == nil && r.Rcode != rcode {
				err = errors.New(dns.RcodeToString[r.Rcode])
			}
			return err
		})
	}
	a.Start(t, args...)
	call("/v1/agent/service/register", `{"Name": "web", "Check": {"TTL": "1h", "Status": "passing"}}`)
	call("/v1/catalog/register", `{"Node": "last", "Address": "10.0.0.1"}`)
	a.Kill(t)
	if err := errors.Join(os.RemoveAll(pid), os.Truncate(lock, 0)); err != nil { // their blocks are taken too
		t.Fatal(err)
	}
	if err := os.WriteFile(filler, make([]byte, 80<<20), 0o600); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("the disk is not full: %v", err)
	}

	a.Start(t, append(args, "-hcl", `service { name = "db", port = 80, connect { sidecar_service {} } }`)...)
	harness.Eventually(t, "the HTTP API", func(ctx context.Context) error {
		_, err := a.Call(ctx, http.MethodGet, "/v1/catalog/nodes?stale", "")
		return err
	})
	answers("web.service.consul.", dns.RcodeSuccess)
	answers("last.node.consul.", dns.RcodeSuccess)
	answers("absent.service.consul.", dns.RcodeNameError)

	if err := os.Remove(filler); err != nil {
		t.Fatal(err)
	}
	call("/v1/kv/a", "b")
	answers("db.service.consul.", dns.RcodeSuccess)
}
