package mesh

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

// TestCallers checks that only the programs of web reach db, which allows nobody else.
func TestCallers(t *testing.T) {
	const userA, userB, acls = 61001, 61002, `acl { enabled = true default_policy = "deny" tokens { %s } }`
	server := newAgent(t, 1, fmt.Sprintf(acls, `initial_management = "`+root+`"`))
	token := func(body string) string {
		return decode[struct{ SecretID string }](server.put("/v1/acl/token", body)).SecretID
	}
	of := func(name string) string { return token(`{"ServiceIdentities":[{"ServiceName":"` + name + `"}]}`) }
	socket, tokenA := dir()+"/db.sock", of("other")
	machine := newAgent(t, 2, fmt.Sprintf(acls, fmt.Sprintf("agent = %q dns = %q",
		token(`{"NodeIdentities":[{"NodeName":"n2","Datacenter":"dc1"}]}`), token(`{"TemplatedPolicies":[{"TemplateName":"builtin/dns"}]}`))), fmt.Sprintf(`
		service { name = "web" token = %q connect { user = "%d" unit = "web.service" sidecar_service { proxy { upstreams = [
			{ destination_name = "db" local_bind_port = 9000 }, { destination_name = "db" datacenter = "dc1" local_bind_socket_path = %q }] } } } }
		service { name = "other" token = %q connect { user = "%d" sidecar_service {} } }
		service { name = "db" token = %q port = 5432 connect { sidecar_service {} } }`, of("web"), userB, socket, tokenA, userA, of("db")))
	server.intend("web", "db", "allow")
	var received sync.Map
	listen(t, "0.0.0.0:5432", func(c net.Conn) {
		_, _ = c.Write([]byte("d"))
		text, _ := io.ReadAll(c)
		received.Store(string(text), true)
		_, _ = c.Write(text)
	})
	eventually(t, "user B", func() error { _, err := run(as(userB, "mesh.test", "call", byName)...); return err })

	for _, addr := range []string{byName, byPort, socket} {
		program := []string{"mesh.test", "call", addr}
		for name, args := range map[string][]string{"user B": as(userB, program...),
			"B's unit": within("system.slice/web.service/child", as(61003, program...)...)} {
			if _, err := run(args...); err != nil {
				t.Errorf("%s at %s: %v", name, addr, err)
			}
		}
		for name, args := range map[string][]string{
			"user A":                            as(userA, program...),
			"root":                              program,
			"nobody":                            as(65534, program...),
			"A with B's ID in a user namespace": as(userA, append([]string{"unshare", "--user", fmt.Sprint("--map-user=", userB)}, program...)...),
			"a container with B's ID":           within("system.slice/docker-0123.scope", as(userB, program...)...),
			"A's own unit of the same name":     within("user.slice/user-61001.slice/user@61001.service/web.service", as(userA, program...)...),
		} {
			if out, _ := run(args...); !strings.Contains(out, "connection reset") && !strings.Contains(out, "EOF") {
				t.Errorf("%s at %s was not refused: %s", name, addr, out)
			}
		}
	}
	// While the agent is stopped, the callers are gone before it looks.
	virtual := must(net.ResolveTCPAddr("tcp4", byName)).String()
	must(0, machine.Cmd.Process.Signal(syscall.SIGSTOP))
	for _, addr := range []string{virtual, byPort, socket} {
		must(run(as(userA, "mesh.test", "drop", addr, "from A")...))
	}
	must(run(as(userB, "mesh.test", "drop", socket, "from B")...))
	must(0, machine.Cmd.Process.Signal(syscall.SIGCONT))
	eventually(t, "B's message by the socket", func() error { _, ok := received.Load("from B"); return expect(ok, "it is missing") })
	for _, line := range []string{"user 61002, unit docker-0123.scope",
		"is other, but this upstream belongs to web", "acl.default_policy is deny"} {
		machine.logs(t, line)
	}

	for _, secret := range []string{"", tokenA} {
		if _, err := machine.request(secret, "GET", "/v1/agent/connect/ca/leaf/web", ""); !strings.Contains(fmt.Sprint(err), ": 403") {
			t.Errorf("the certificate of web: %v", err)
		}
	}
	for body, status := range map[string]string{
		`{"Name":"web","ID":"mine","Connect":{"SidecarService":{}}}`:                               "403",
		`{"Name":"other","ID":"web","Connect":{"SidecarService":{}}}`:                              "403",
		`{"Name":"other","Connect":{"SidecarService":{"Proxy":{"DestinationServiceName":"web"}}}}`: "403",
		`{"Name":"other","Kind":"connect-proxy","Port":1,"Proxy":{"DestinationServiceName":"db"}}`: "403",
		`{"Name":"other","SocketPath":"` + socket + `","Connect":{"SidecarService":{}}}`:           "400",
		`{"Name":"other","Connect":{"User":"61002","SidecarService":{}}}`:                          "400",
	} {
		if _, err := machine.request(tokenA, "PUT", "/v1/agent/service/register", body); !strings.Contains(fmt.Sprint(err), ": "+status) {
			t.Errorf("%s: %v, want %s", body, err, status)
		}
	}
	if _, err := machine.request(tokenA, "PUT", "/v1/catalog/register", `{"Node":"n2","Address":"127.0.0.2","SkipNodeUpdate":true,
		"Service":{"Service":"other","ID":"x","Kind":"connect-proxy","Port":1,"Proxy":{"DestinationServiceName":"db"}}}`); !strings.Contains(fmt.Sprint(err), ": 403") {
		t.Errorf("a proxy of db in the catalog: %v", err)
	}
	if _, ok := received.Load("from A"); ok {
		t.Error("db has received A's message")
	}

	t.Log("without servers, after a reload and a restart")
	machine.put("/v1/agent/reload", "")
	server.kill()
	machine.Stop(t, syscall.SIGUSR2)
	machine.start()
	eventually(t, "user B", func() error { _, err := run(as(userB, "mesh.test", "call", byName)...); return err })
	if _, err := run(as(userA, "mesh.test", "call", byName)...); err == nil {
		t.Error("user A reaches db")
	}
}

// TestChangedSourcePort checks the rule against connections whose source port the redirect had to
// change. A proxy of release 0.2.0, which reads no stamps, would look up another socket.
func TestChangedSourcePort(t *testing.T) {
	listen(t, "127.0.0.1:21999", echo('p'))
	d := net.Dialer{LocalAddr: &net.TCPAddr{Port: 20000}, Control: func(_, _ string, c syscall.RawConn) error {
		return c.Control(func(fd uintptr) { _ = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1) })
	}, Timeout: 3 * time.Second}
	defer must(d.Dial("tcp4", "240.0.9.9:80")).Close()
	_, err := d.Dial("tcp4", "240.0.9.9:81")
	t.Log(err)
	if !errors.Is(err, syscall.ECONNREFUSED) {
		t.Error("the second connection from one port was not refused")
	}
}

// TestDefaults checks that an agent whose own files allow everything obeys its servers, and
// allows nothing while it may not read the intentions.
func TestDefaults(t *testing.T) {
	const acls = `acl { enabled = true default_policy = "deny" tokens { initial_management = "` + root + `" } }`
	for reason, config := range map[string]string{"default_intention_policy is deny": `default_intention_policy = "deny"`, "acl.default_policy is deny": acls} {
		t.Run(reason, func(t *testing.T) {
			listen(t, "127.0.0.1:7000", echo('a'))
			server := newAgent(t, 1, config)
			machine := newAgent(t, 2, fmt.Sprintf(`acl { enabled = %v tokens { default = %q } }`, config == acls, root), caller("db"), service("db", 7000))
			refused := func(reason string) {
				eventually(t, reason, func() error {
					_, err := call(byPort, 1)
					return expect(err != nil && strings.Contains(machine.Output(t), reason), "no such refusal: %v", err)
				})
			}
			refused(reason)
			server.intend("web", "db", "allow")
			reaches(t, byPort, 'a')
			if config != acls {
				return
			}
			server.put("/v1/acl/policy", `{"Name":"p","Rules":"service \"db\" { policy = \"read\" intentions = \"deny\" }"}`)
			secret := decode[struct{ SecretID string }](server.put("/v1/acl/token",
				`{"Policies":[{"Name":"p"}],"TemplatedPolicies":[{"TemplateName":"builtin/dns"}]}`)).SecretID
			machine.put("/v1/agent/token/dns", `{"Token":"`+secret+`"}`)
			refused("the intentions of db are not known")
			machine.put("/v1/agent/token/dns", `{"Token":"`+root+`"}`)
			reaches(t, byPort, 'a')
		})
	}
}

// TestCallersOfOwnProcess checks that consul connect proxy follows connect.user, and counts.
func TestCallersOfOwnProcess(t *testing.T) {
	listen(t, "127.0.0.1:7000", echo('a'))
	newAgent(t, 1, service("db", 7000))
	plain := newAgent(t, 4, `connect { builtin_proxy = false } ports { sidecar_min_port = 21200 }`, caller("db"))
	alone := start(t, "consul", "connect", "proxy", "-http-addr", plain.url, "-sidecar-for", "web", "-pprof-addr", "127.0.0.1:9200")
	reaches(t, byPort, 'a')
	other := func() error { _, err := run(as(61001, "mesh.test", "call", byPort)...); return err }
	if other() == nil {
		t.Error("another user connects as web")
	}
	alone.logs(t, "user 61001")
	must(0, os.WriteFile(plain.args[len(plain.args)-1], []byte(strings.Replace(caller("db"), "root", "61001", 1)), 0o644))
	plain.put("/v1/agent/reload", "")
	eventually(t, "the new user", other)
	text := must(run("curl", "-s", "--noproxy", "*", "127.0.0.1:9200/metrics"))
	if !strings.Contains(text, `destination="db"`) || !strings.Contains(text, `reason="caller"`) {
		t.Errorf("the metrics lack the connections: %.2000s", text)
	}
}
