//go:build interop

// Package vault_test runs two servers of Vault, which store their data in the product and register there.
package vault_test

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"testing"

	"consul.internal/test/harness"
	"consul.internal/test/interop/lab"
)

// rules are those of docs/guides/integrations.md.
const rules = `
key_prefix "vault/" { policy = "write" }
service "vault"     { policy = "write" }
agent_prefix ""     { policy = "read" }
session_prefix ""   { policy = "write" }`

const config = `
disable_mlock = true
api_addr      = "http://127.0.0.1:%[1]d"
listener "tcp" {
  address     = "127.0.0.1:%[1]d"
  tls_disable = true
}
storage "consul" {
  address = "%[2]s:8500"
  token   = %[3]q
  path    = "vault/"
}
service_registration "consul" {
  address = "%[2]s:8500"
  token   = %[3]q
}`

// server is a server of Vault with its own client agent.
type server struct {
	lab.Program
	port    int
	agent   *lab.Client
	process *harness.Process
	file    string
}

func (s *server) start(t *testing.T) { s.process = s.Serve(t, "server", "-config="+s.file) }

func TestVault(t *testing.T) {
	lab.Both(t, func(t *testing.T, d *lab.Datacenter) {
		token := d.Token(t, "vault", rules)
		var servers []*server
		for _, port := range []int{8200, 8210} {
			s := &server{port: port, agent: d.Join(t, fmt.Sprint("node-", port))}
			s.Program = lab.Program{Path: os.Getenv("VAULT"), Env: []string{fmt.Sprint("VAULT_ADDR=http://127.0.0.1:", port), "HOME=" + t.TempDir()}}
			s.file = lab.File(t, "vault.hcl", fmt.Sprintf(config, port, s.agent.Addr, token))
			s.start(t)
			servers = append(servers, s)
		}
		a, b := servers[0], servers[1]
		var keys struct {
			Unseal []string `json:"unseal_keys_b64"`
			Root   string   `json:"root_token"`
		}
		lab.Must(t, json.Unmarshal([]byte(a.Insist(t, "operator", "init", "-format=json", "-key-shares=1", "-key-threshold=1")), &keys))
		a.Env, b.Env = append(a.Env, "VAULT_TOKEN="+keys.Root), append(b.Env, "VAULT_TOKEN="+keys.Root)

		// named waits until a name leads to exactly these servers.
		named := func(name string, want ...*server) {
			t.Helper()
			harness.Eventually(t, name, func(ctx context.Context) error {
				got, err := lab.Ports(ctx, d.Server, name+".vault.service.consul")
				if err == nil && !slices.EqualFunc(got, want, func(port int, s *server) bool { return port == s.port }) {
					err = fmt.Errorf("it has the ports %v", got)
				}
				return err
			})
		}
		// holds checks that a server reads the last secret, and writes the next one.
		holds := func(s *server, want, next string) {
			t.Helper()
			if got := s.Insist(t, "kv", "get", "-field=color", "secret/app"); got != want {
				t.Errorf("the server at port %d reads %q, want %q", s.port, got, want)
			}
			s.Insist(t, "kv", "put", "secret/app", "color="+next)
		}

		a.Insist(t, "operator", "unseal", keys.Unseal[0])
		named("active", a)
		named("standby") // a sealed server is in no answer
		b.Insist(t, "operator", "unseal", keys.Unseal[0])
		named("standby", b)
		a.Insist(t, "secrets", "enable", "-path=secret", "kv")
		a.Insist(t, "kv", "put", "secret/app", "color=red")

		t.Log("the active server is killed")
		a.process.Kill(t)
		named("active", b)
		holds(b, "red", "green")
		a.start(t)
		a.Insist(t, "operator", "unseal", keys.Unseal[0])
		named("standby", a)

		t.Log("the active server's agent is killed, and returns when the other server has taken over")
		b.agent.Kill(t)
		named("active", a)
		holds(a, "green", "blue")
		b.agent.Restart(t)
		named("standby", b)
		named("active", a)

		t.Log("the active server's agent is killed, and restarted at once")
		a.agent.Kill(t)
		a.agent.Restart(t)
		holds(a, "blue", "white")
		harness.Eventually(t, "the name of the server that is active now", func(ctx context.Context) error {
			leader, err := b.Try(ctx, "read", "-field=leader_address", "sys/leader")
			if err != nil {
				return err
			}
			active, err := lab.Ports(ctx, d.Server, "active.vault.service.consul")
			standby, _ := lab.Ports(ctx, d.Server, "standby.vault.service.consul")
			if len(active) != 1 || len(standby) != 1 || leader != fmt.Sprint("http://127.0.0.1:", active[0]) {
				return fmt.Errorf("the leader is %s; active: %v, standby: %v, %v", leader, active, standby, err)
			}
			return nil
		})
		holds(b, "white", "black")
	})
}
