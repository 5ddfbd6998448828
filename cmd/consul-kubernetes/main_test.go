package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"

	"consul.internal/test/harness"
)

// asProgram makes the test binary run as the program itself.
const asProgram = "CONSUL_TEST_AS_PROGRAM"

func TestMain(m *testing.M) {
	if os.Getenv(asProgram) != "" {
		main()
		return
	}
	os.Exit(m.Run())
}

// TestSurvivesClosedOutput stops the program after its first request. It has logged its start by then, and flushes the log at its end.
func TestSurvivesClosedOutput(t *testing.T) {
	var asked atomic.Bool
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		asked.Store(true)
		w.WriteHeader(http.StatusServiceUnavailable)
	}))
	defer server.Close()
	file := filepath.Join(t.TempDir(), "kubeconfig")
	harness.Must(t, os.WriteFile(file, fmt.Appendf(nil, `{"apiVersion":"v1","kind":"Config","current-context":"c",
		"contexts":[{"name":"c","context":{"cluster":"c"}}], "clusters":[{"name":"c","cluster":{"server":%q}}]}`, server.URL), 0o600))
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-kubeconfig="+file, "-http-addr="+server.URL)
	cmd.Env, cmd.Stderr = []string{asProgram + "=1", "GOCOVERDIR=" + t.TempDir()}, harness.ClosedPipe(t)
	harness.Must(t, cmd.Start())
	harness.Await(t, "a request", asked.Load)
	harness.Must(t, cmd.Process.Signal(syscall.SIGTERM))
	if err := cmd.Wait(); err != nil {
		t.Errorf("the program has ended with %q, want the exit code 0", err)
	}
}
