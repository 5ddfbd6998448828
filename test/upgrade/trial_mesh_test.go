package upgrade_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"

	"consul.internal/test/harness"
)

// TestTrialOfIntentions takes a service without intentions through a trial, under the default policy deny.
func TestTrialOfIntentions(t *testing.T) {
	harness.Long(t, "it waits for a trial to end")
	var server harness.Agent
	server.Start(t, "-server", "-bootstrap", "-node=server", "-data-dir=data", `-hcl=default_intention_policy = "deny"`)
	a := &meshAgent{name: "client"}
	a.Addr = harness.Loopback(t)
	a.upstreams = map[string]string{"db": a.Addr + ":9000"}
	a.Start(t, "-node=client", "-data-dir=data", "-retry-join="+server.Addr, fmt.Sprintf(`-hcl=
		connect { builtin_proxy = true }
		service { name = "db", port = %d, connect { sidecar_service {} } }
		service { name = "web", connect { sidecar_service { proxy {
			upstreams { destination_name = "db", local_bind_address = %q, local_bind_port = 9000 }
		} } } }`, serveEcho(t), a.Addr))
	says := func(line, want string) string {
		t.Helper()
		cmd := exec.Command(a.Binary, strings.Fields(line)...)
		cmd.Env = append(os.Environ(), "CONSUL_HTTP_ADDR="+a.Addr+":8500")
		out, _ := cmd.CombinedOutput() // the text tells more than the exit code
		if !strings.Contains(string(out), want) {
			t.Fatalf("consul %s: want %q in:\n%s", line, want, out)
		}
		return string(out)
	}
	answers := func(method, path, body, want string) {
		t.Helper()
		if got, _ := a.Call(t.Context(), method, path, body); !strings.Contains(got, want) {
			t.Fatalf("%s %s: want %q in %s", method, path, want, got)
		}
	}
	authorizes := func(want string) {
		t.Helper()
		answers(http.MethodPost, "/v1/agent/connect/authorize",
			`{"Target":"db","ClientCertURI":"spiffe://x.consul/ns/default/dc/dc1/svc/native"}`, want)
	}
	logged := func(text string) bool {
		log, _ := os.ReadFile(a.LogFile()) // an error leaves it empty
		return strings.Contains(string(log), text)
	}
	harness.Await(t, "a denial", func() bool { return a.call("db") != nil && logged("consul explain web db") })
	authorizes(`"Authorized":false`)

	says("intention trial -for 169h db", "from 1s to 168h")
	says("intention trial -for 1h *", "cannot be put on trial")
	says("intention trial -for 1h bd", "Warning: bd has no instance")
	says("intention trial -end bd", "are enforced")
	if out := says("intention trial -for 1h db", "let through until"); strings.Contains(out, "Warning") {
		t.Error(out)
	}
	harness.Eventually(t, "a connection on trial", func(context.Context) error { return a.call("db") })
	authorizes(`"Authorized":true,"Reason":"On trial until`)
	harness.Await(t, "a log line about the native program", func() bool { return logged("source=native") })
	answers(http.MethodGet, "/v1/internal/connect/proxy", "", `"OnTrial":`)
	says("intention check web db", "Denied\nOn trial")
	says("intention list", "There are no intentions")
	says("intention trial", "db  ")
	says("doctor", "the intentions of db are on trial")

	const entry = `{"Kind":"service-intentions","Name":"db","Sources":[{"Name":"other","Action":"allow"}]`
	answers(http.MethodPut, "/v1/config", entry+`,"Meta":{"intentions-trial-until":"9999-01-01T00:00:00Z"}}`, "the maximum is 168 hours")
	file := t.TempDir() + "/db.json"
	if err := os.WriteFile(file, []byte(entry+"}"), 0o600); err != nil {
		t.Fatal(err)
	}
	says("config write "+file, "the trial has ended")
	authorizes(`"Authorized":false`)
	says("intention trial -for 1h db", "let through until")
	says("intention trial -end default/db", "enforced")
	says("intention trial", "No service")
	harness.Await(t, "a denial", func() bool { return a.call("db") != nil })

	t.Log("the trial ends without servers")
	says("intention trial -for 1h db", "let through until")
	harness.Eventually(t, "a connection on trial", func(context.Context) error { return a.call("db") })
	open, err := net.Dial("tcp", a.upstreams["db"])
	if err != nil {
		t.Fatal(err)
	}
	defer open.Close()
	_, until, _ := strings.Cut(strings.TrimSuffix(says("intention trial -for 5s db", "until"), ".\n"), "until")
	harness.Await(t, "the new end to arrive", func() bool { return a.call("db") != nil || logged(until) })
	server.Kill(t)
	harness.Await(t, "a denial", func() bool { return a.call("db") != nil })
	harness.Eventually(t, "the open connection to be closed", func(ctx context.Context) error {
		deadline, _ := ctx.Deadline()
		_ = open.SetDeadline(deadline)
		if _, err := open.Read(make([]byte, 1)); errors.Is(err, os.ErrDeadlineExceeded) {
			return err
		}
		return nil
	})
}
