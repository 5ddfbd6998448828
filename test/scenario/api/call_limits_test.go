package api_test

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/consul/api"

	"consul.internal/internal/tlsx"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// repeatUntilError repeats a request until it fails and returns the error, or nil after
// 2,000 successes.
func repeatUntilError(ask func() error) error {
	for range 2000 {
		if err := ask(); err != nil {
			return err
		}
	}
	return nil
}

func puts(n *lab.Member) func() error {
	return func() error {
		_, err := n.Client.KV().Put(&api.KVPair{Key: "k", Value: []byte("v")}, nil)
		return err
	}
}

func gets(n *lab.Member, how api.QueryOptions) func() error {
	return func() error {
		_, _, err := n.Client.KV().Get("k", &how)
		return err
	}
}

const (
	tooManyAnywhere = "rate limit exceeded, try again later or against a different server"
	tooManyAtLeader = "rate limit exceeded for operation that can only be performed by the leader, try again later"
)

func requestLimits(mode string, reads, writes float64) string {
	return fmt.Sprintf(`limits { request_limits { mode = %q read_rate = %g write_rate = %g } }`, mode, reads, writes)
}

// TestRequestLimits checks that a server counts requests above its rates in permissive
// mode and refuses them in enforcing mode, from its own HTTP API and from a client
// agent. A reload changes the mode and the rates.
func TestRequestLimits(t *testing.T) {
	lab.Bubble(t, func(t *testing.T) {
		file := lab.NewConfigFile(t, requestLimits("permissive", 2, 2))
		cluster, server := lab.StartServer(t, "-dev", file.Flag())
		client := cluster.Launch("c", "",
			"-retry-join="+server.IP, "-hcl=performance { rpc_hold_timeout = \"300ms\" }")
		client.AwaitReady()
		for range 20 {
			for _, n := range []*lab.Member{server, client} {
				if err := errors.Join(puts(n)(), gets(n, api.QueryOptions{})(), gets(n, api.QueryOptions{AllowStale: true})()); err != nil {
					t.Fatalf("permissive: %v", err)
				}
			}
		}
		totals := totals(t, server)
		for _, kind := range []string{"global/read", "global/write"} {
			if !regexp.MustCompile(`rpc_rate_limit_exceeded\{.*limit_type="` + kind + `".*mode="permissive".*\} [1-9]`).MatchString(totals) {
				t.Errorf("permissive: nothing was counted for %s", kind)
			}
		}

		server.Reconfigure(t, file, requestLimits("enforcing", -1, 2))
		for name, n := range map[string]*lab.Member{"server": server, "client": client} {
			err := repeatUntilError(puts(n))
			if err == nil {
				t.Errorf("%s: no write was refused", name)
				continue
			}
			lab.Refused(t, err, http.StatusServiceUnavailable, tooManyAtLeader)
			if err := gets(n, api.QueryOptions{})(); err != nil {
				t.Errorf("%s: a read, which has no limit: %v", name, err)
			}
		}
		server.Reconfigure(t, file, requestLimits("enforcing", 2, -1))
		for name, n := range map[string]*lab.Member{"server": server, "client": client} {
			for _, one := range []struct {
				how    api.QueryOptions
				status int
				text   string
			}{
				{api.QueryOptions{}, http.StatusServiceUnavailable, tooManyAtLeader},
				{api.QueryOptions{AllowStale: true}, http.StatusTooManyRequests, tooManyAnywhere},
			} {
				if err := repeatUntilError(gets(n, one.how)); err == nil {
					t.Errorf("%s: no read was refused (stale %v)", name, one.how.AllowStale)
				} else {
					lab.Refused(t, err, one.status, one.text)
				}
			}
		}
		server.Reconfigure(t, file, requestLimits("disabled", 1, 1))
		for range 20 {
			if err := errors.Join(puts(server)(), gets(client, api.QueryOptions{})()); err != nil {
				t.Fatalf("disabled: %v", err)
			}
		}
	})
}

// TestRequestLimitsOfASource checks that source_write_rate refuses only the address
// that exceeds it.
func TestRequestLimitsOfASource(t *testing.T) {
	lab.Bubble(t, func(t *testing.T) {
		cluster, server := lab.StartServer(t, "-dev", "-client=0.0.0.0",
			`-hcl=limits { request_limits { mode = "enforcing" source_write_rate = 2 } }`)
		err := repeatUntilError(puts(server))
		if err == nil {
			t.Fatal("no write was refused")
		}
		lab.Refused(t, err, http.StatusServiceUnavailable, tooManyAtLeader)
		from := &http.Transport{DialContext: cluster.Net.Host("10.9.0.1").DialContext, DisableKeepAlives: true}
		other, err := api.NewClient(&api.Config{Address: server.IP + ":8500", Transport: from})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := other.KV().Put(&api.KVPair{Key: "k"}, nil); err != nil {
			t.Errorf("another address: %v", err)
		}
	})
}

// TestRPCRate checks that a client agent refuses requests above limits.rpc_rate, and
// that a reload changes the rate.
func TestRPCRate(t *testing.T) {
	lab.Bubble(t, func(t *testing.T) {
		cluster, server := lab.StartServer(t, "-dev")
		file := lab.NewConfigFile(t, `limits { rpc_rate = 2 rpc_max_burst = 5 }`)
		client := cluster.Launch("c", "", file.Flag(), "-retry-join="+server.IP)
		cluster.Settle()
		for name, ask := range map[string]func() error{"reads": gets(client, api.QueryOptions{}), "writes": puts(client)} {
			if err := repeatUntilError(ask); err == nil {
				t.Errorf("%s: none was refused", name)
			} else {
				lab.Refused(t, err, http.StatusTooManyRequests, "RPC rate limit exceeded")
			}
		}
		if err := gets(server, api.QueryOptions{})(); err != nil {
			t.Errorf("a read at the server, which has no such limit: %v", err)
		}
		client.Reconfigure(t, file, `limits { rpc_rate = -1 }`)
		for range 50 {
			if err := gets(client, api.QueryOptions{})(); err != nil {
				t.Fatalf("no limit: %v", err)
			}
		}
	})
}

// TestConnectionsOfAnAddress checks that http_max_conns_per_client limits the HTTP
// connections of each address separately, and that a reload changes the limit.
func TestConnectionsOfAnAddress(t *testing.T) {
	lab.Bubble(t, func(t *testing.T) {
		limit := func(n int) string { return fmt.Sprintf(`limits { http_max_conns_per_client = %d }`, n) }
		file := lab.NewConfigFile(t, limit(50))
		cluster, server := lab.StartServer(t, "-dev", "-client=0.0.0.0", file.Flag())
		hold := func(ip string) int {
			t.Helper()
			c, err := cluster.Net.Host(ip).Dial(t.Context(), server.IP+":8500")
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = c.Close() })
			// The server answers a connection above the limit before it reads a request,
			// and closes it, so this write may fail.
			_, _ = io.WriteString(c, "GET /v1/status/leader HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n")
			r, err := http.ReadResponse(bufio.NewReader(c), nil)
			if err != nil {
				t.Fatal(err)
			}
			return r.StatusCode
		}
		server.Reconfigure(t, file, limit(2))
		const one, two = "10.9.0.1", "10.9.0.2"
		for i, want := range []int{200, 200, 429, 429} {
			if got := hold(one); got != want {
				t.Errorf("connection %d of one address: %d, want %d", i+1, got, want)
			}
		}
		if got := hold(two); got != 200 {
			t.Errorf("another address: %d", got)
		}
		server.Reconfigure(t, file, limit(3))
		for i, want := range []int{200, 429} {
			if got := hold(one); got != want {
				t.Errorf("connection %d after the reload: %d, want %d", i+3, got, want)
			}
		}
	})
}

// TestHandshakeTimeouts checks that the RPC and HTTPS listeners close a silent
// connection after their own handshake timeout, and not before.
func TestHandshakeTimeouts(t *testing.T) {
	lab.Bubble(t, func(t *testing.T) {
		dir := t.TempDir()
		ca, caPEM := lab.LongAuthority(t)
		caFile := harness.Write(t, filepath.Join(dir, "ca.pem"), string(caPEM))
		cluster := lab.NewCluster(t)
		for _, c := range []struct {
			rpc, https string
			first      string // port whose connection must close first
		}{{"100ms", "1h", "8300"}, {"1h", "100ms", "8501"}} {
			of := filepath.Join(dir, c.first)
			lab.CertificateOf(t, of, ca, tlsx.Server, "dc1", -time.Hour, time.Hour)
			n := cluster.Launch("closes-"+c.first, "", "-dev", "-client=0.0.0.0", "-hcl", fmt.Sprintf(`
			limits { rpc_handshake_timeout = %q https_handshake_timeout = %q }
			ports { https = 8501 }
			tls { https { ca_file = %q cert_file = %q key_file = %q } }`, c.rpc, c.https, caFile,
				filepath.Join(of, "cert.pem"), filepath.Join(of, "key.pem")))
			n.AwaitReady()
			closed := make(chan string, 2)
			for _, port := range []string{"8300", "8501"} {
				conn := n.Dial(n.IP + ":" + port)
				go func() {
					_, _ = conn.Read(make([]byte, 1)) // returns when the server closes the connection
					closed <- port
				}()
			}
			select {
			case port := <-closed:
				if port != c.first {
					t.Errorf("with %s for RPC and %s for HTTPS port %s closed", c.rpc, c.https, port)
				}
			case <-time.After(time.Second):
				t.Errorf("with %s for RPC and %s for HTTPS nothing closed", c.rpc, c.https)
			}
		}
	})
}

// TestAuditEndToEnd checks that the audit log has each request with the accessor ID of
// its token, that large files are rotated and old ones deleted, and that no file
// contains a secret.
func TestAuditEndToEnd(t *testing.T) {
	lab.Bubble(t, func(t *testing.T) {
		dir := t.TempDir()
		path := filepath.Join(dir, "audit.json")
		cluster, n := lab.StartServer(t, "-dev", "-hcl", lab.RootedIn, "-hcl", fmt.Sprintf(
			`audit { enabled = true sink "s" { type = "file" format = "json" path = %q
			rotate_bytes = 40000 rotate_max_files = 2 delivery_guarantee = "best-effort" } }`, path))
		reader := n.NewToken(t, "reader", `key_prefix "" { policy = "read" }`)
		root, _, err := n.Client.ACL().TokenReadSelf(nil)
		if err != nil {
			t.Fatal(err)
		}
		ask := func(c *api.Client, key string) error {
			_, err := c.KV().Put(&api.KVPair{Key: key, Value: []byte("s3cret-value")}, nil)
			return err
		}
		if err := ask(n.Client, "by-root"); err != nil {
			t.Fatal(err)
		}
		lab.Refused(t, ask(n.With(t, reader.SecretID), "by-reader"), 403, "Permission denied")
		lab.Refused(t, ask(n.With(t, lab.NobodysToken), "by-nobody"), 403, "ACL not found")
		lab.Refused(t, ask(n.With(t, ""), "by-anybody"), 403, "Permission denied")
		entries := func() (all []entry, text string) {
			files, err := filepath.Glob(filepath.Join(dir, "audit*.json"))
			if err != nil {
				t.Fatal(err)
			}
			for _, f := range files {
				body, err := os.ReadFile(f)
				if errors.Is(err, os.ErrNotExist) {
					continue // deleted by the rotation since Glob listed it
				}
				if err != nil {
					t.Fatal(err)
				}
				text += string(body)
				for line := range strings.Lines(string(body)) {
					var e entry
					if !strings.HasSuffix(line, "\n") {
						continue // the agent is still writing this line
					}
					if err := json.Unmarshal([]byte(line), &e); err != nil {
						t.Fatalf("decoding the line %s failed: %v", line, err)
					}
					all = append(all, e)
				}
			}
			return all, text
		}
		for key, want := range map[string][2]string{
			"by-root": {root.AccessorID, "200"}, "by-reader": {reader.AccessorID, "403"},
			"by-nobody": {"", "403"}, "by-anybody": {"00000000-0000-0000-0000-000000000002", "403"},
		} {
			cluster.Eventually(lab.Freshness, "the lines of "+key, func() error {
				var stages []string
				all, _ := entries()
				for _, e := range all {
					p := e.Payload
					if p.Request.Endpoint != "/v1/kv/"+key || p.Auth.Accessor != want[0] ||
						p.Request.Operation != "PUT" || !strings.HasPrefix(p.Request.RemoteAddr, "127.") {
						continue
					}
					stages = append(stages, p.Stage+p.Response.Status)
				}
				return lab.Unless(slices.Equal(stages, []string{"OperationStart", "OperationComplete" + want[1]}),
					"got the stages %q, want a start and the status %s", stages, want[1])
			})
		}
		count := func() int {
			files, err := filepath.Glob(filepath.Join(dir, "audit-*.json"))
			if err != nil {
				t.Fatal(err)
			}
			return len(files)
		}
		done := func() bool {
			all, _ := entries()
			return !slices.ContainsFunc(all, func(e entry) bool { return e.Payload.Request.Endpoint == "/v1/kv/by-root" }) && count() == 2
		}
		cluster.Eventually(lab.Freshness, "the first lines gone with the oldest file", func() error {
			for i := range 20 {
				if err := ask(n.Client, fmt.Sprint("filler", i)); err != nil {
					t.Fatal(err)
				}
			}
			synctest.Wait() // for the rotation
			if c := count(); c > 2 {
				t.Fatalf("%d old files", c)
			}
			return lab.Unless(done(), "got %d old files, want 2 without the first request", count())
		})
		_, text := entries()
		for _, bad := range []string{lab.RootToken, reader.SecretID, lab.NobodysToken, "s3cret-value"} {
			if strings.Contains(text, bad) {
				t.Errorf("the audit log contains the secret %s", bad)
			}
		}
		info := harness.Good(os.Stat(path))(t)
		if info.Mode().Perm() != 0o600 {
			t.Errorf("the audit log has the mode %v", info.Mode())
		}
	})
}

// entry is an entry of the audit log, with the fields that the test reads.
type entry struct {
	Payload struct {
		Stage string
		Auth  struct {
			Accessor string `json:"accessor_id"`
		}
		Request struct {
			Operation, Endpoint string
			RemoteAddr          string `json:"remote_addr"`
		}
		Response struct{ Status string }
	}
}
