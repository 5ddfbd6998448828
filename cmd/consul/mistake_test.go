package main

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// startFailure runs an agent that cannot start, with the variable of the units if unit is set. DIR in config is a directory
// with the file "junk".
func startFailure(t *testing.T, unit bool, config string, args ...string) (code int, stderr string) {
	t.Helper()
	dir, p := t.TempDir(), freePorts(t, 5)
	file := filepath.Join(dir, "agent.hcl")
	base := fmt.Sprintf(`bind_addr = "127.0.0.1", data_dir = "%s/data", node_name = "n"
		ports { http = %s, dns = %s, server = %s, serf_lan = %s, serf_wan = %s }`, dir, p[0], p[1], p[2], p[3], p[4])
	for name, text := range map[string]string{"agent.hcl": strings.ReplaceAll(config, "DIR", dir), "base.hcl": base, "junk": "junk"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	args = append([]string{"agent", "-config-file=" + filepath.Join(dir, "base.hcl"), "-config-file=" + file}, args...)
	return exitOf(t, unit, args...)
}

func exitOf(t *testing.T, unit bool, args ...string) (code int, stderr string) {
	t.Helper()
	var env []string
	if unit {
		env = []string{"CONSUL_EX_CONFIG=1"}
	}
	c := startChildWith(t, nil, env, args...)
	return c.wait(), c.stderr.String()
}

func TestMistakeStopsTheUnit(t *testing.T) {
	t.Parallel()
	const place = "agent.hcl:1:"
	for _, c := range []struct{ config, flag, says string }{
		{config: `serivce { name = "x" }`, says: place},
		{config: `service {`, says: "agent.hcl:"},
		{config: `bootstrap_expect = 3`, says: place},
		{config: `bind_addr = "eth0"`, says: place},
		{config: `bind_addr = "{{ GetNothing }}"`, says: place},
		{config: `bind_addr = "192.0.2.1", datacenter = "a b"`, says: place}, // the address alone would be tried again
		{config: `check { name = "c", args = ["true"], interval = "1s" }`, says: place},
		{config: `check { name = "c", ttl = "1s", service_id = "none" }`, says: place + `7: check "c"`},
		{config: `bind_addr = "{{ GetAllInterfaces | include \"nme\" \"lo\" | attr \"address\" }}"`, says: place},
		{config: `tls { defaults { cert_file = "DIR/junk", key_file = "DIR/junk" } }`, says: place},
		{config: `ports { dns_tls = 8853 }`, says: place},
		{config: `tls { defaults { verify_incoming = true } }`, says: place},
		{config: `tls { defaults { ca_file = "DIR/junk" } }`, says: place},
		{config: `restore = "DIR/junk", server = true`, says: place},
		{config: `unix_sockets { user = "no-such-user" } addresses { http = "unix://DIR/s" }`, says: place},
		{config: `unix_sockets { mode = "rw" } addresses { http = "unix://DIR/s" }`, says: place},
		{flag: "-no-such-flag", says: "-no-such-flag"},
		{flag: "word", says: "word"},
		{flag: "-config-format=yaml", says: "-config-format"},
	} {
		t.Run(c.says, func(t *testing.T) {
			for unit, want := range map[bool]int{false: 1, true: 78} {
				if code, out := startFailure(t, unit, c.config, strings.Fields(c.flag)...); code != want || !strings.Contains(out, c.says) {
					t.Errorf("exit code %d, want %d and %q:\n%s", code, want, c.says, out)
				}
			}
		})
	}
}

func TestPassingConditionIsTriedAgain(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	links := t.TempDir()
	if err := os.Symlink("later", filepath.Join(links, "secret.hcl")); err != nil {
		t.Fatal(err)
	}
	const none = `{{ GetInterfaceIP \"^none$\" }}`
	for _, c := range []struct{ config, flag, says string }{
		{config: `bind_addr = "192.0.2.1"`, says: "192.0.2.1"},
		{config: `bind_addr = "192.0.2.1", server = true`, says: "192.0.2.1"},
		{config: `client_addr = "192.0.2.1"`, says: "192.0.2.1"},
		{config: `bind_addr = "` + none + `", server = true, connect { builtin_proxy = true }`, says: "matches no address"},
		{config: `advertise_addr = "` + none + `", client_addr = "` + none + `"`, says: "matches no address"},
		{config: `advertise_addr_wan = "` + none + `", recursors = ["` + none + `"], server = true`, says: "matches no address"},
		{config: `bind_addr = "{{ GetAllInterfaces | offset 9999 | attr \"address\" }}"`, says: "offset"},
		{config: `bind_addr = "{{ print \"127.0.0.1 127.0.0.2\" }}"`, says: "multiple addresses"},
		{config: `tls { defaults { ca_file = "DIR/later.pem" } }`, says: "later.pem"},
		{config: `restore = "DIR/later.snap", server = true`, says: "later.snap"},
		{config: `log_file = "DIR/later/"`, says: "later"},
		{flag: fmt.Sprint("-http-port=", l.Addr().(*net.TCPAddr).Port), says: "address already in use"},
		{flag: "-config-dir=" + links, says: "secret.hcl"},
		{flag: "-config-file=" + links + "/secret.hcl", says: "secret.hcl"},
		{flag: "-config-dir=" + links + "/later.d", says: "later.d"},
		{flag: "-config-file=" + links + "/later.hcl", says: "later.hcl"},
	} {
		t.Run(c.says, func(t *testing.T) {
			if code, out := startFailure(t, true, c.config, strings.Fields(c.flag)...); code != 1 || !strings.Contains(out, c.says) {
				t.Errorf("%s: exit code %d, want 1:\n%s", c.config, code, out)
			}
		})
	}
}

func TestMistakeStopsTheProxysUnit(t *testing.T) {
	t.Parallel()
	open := t.TempDir()
	if err := os.Chmod(open, 0o777); err != nil {
		t.Fatal(err)
	}
	for _, arg := range []string{"-no-such-flag", "word", "-socket=" + open + "/proxy.sock"} {
		for unit, want := range map[bool]int{false: 1, true: 78} {
			if code, out := exitOf(t, unit, "connect", "sidecars", arg); code != want {
				t.Errorf("%s: exit code %d, want %d:\n%s", arg, code, want, out)
			}
		}
	}
}
