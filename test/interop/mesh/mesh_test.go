package mesh

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

// pair starts a server, web and db, and waits until they talk.
func pair(t *testing.T) (server, web, db *agent) {
	listen(t, "127.0.0.1:7000", echo('a'))
	server, web, db = newAgent(t, 1), newAgent(t, 2, caller("db")), newAgent(t, 3, service("db", 7000))
	reaches(t, byName, 'a')
	return server, web, db
}

func TestWithoutServers(t *testing.T) {
	server, web, db := pair(t)
	db.put("/v1/agent/service/register", `{"Name":"cache","Port":7000,"Connect":{"SidecarService":{}}}`)
	reaches(t, "cache.virtual.consul:1", 'a')
	server.kill()
	<-time.After(3 * time.Second) // names are saved in the background
	for _, signal := range []syscall.Signal{syscall.SIGKILL, syscall.SIGUSR2, syscall.SIGTERM} {
		web.Stop(t, signal)
		db.Stop(t, signal)
		began := time.Now()
		web.start()
		db.start()
		for _, addr := range []string{byName, byPort, "cache.virtual.consul:1"} {
			reaches(t, addr, 'a')
		}
		t.Logf("both agents %v: they talk again %v after their start", signal, time.Since(began).Round(time.Millisecond))
	}
}

// TestReturnsFromLeaveWithoutServers checks that a program keeps its upstreams, although its own service has left the catalog.
func TestReturnsFromLeaveWithoutServers(t *testing.T) {
	server, web, _ := pair(t)
	reaches(t, byPort, 'a')
	web.Stop(t, syscall.SIGTERM)
	passing(t, server, "web", 0)
	server.kill()
	web.start()
	reaches(t, byPort, 'a')
	reaches(t, byName, 'a')
}

func TestHundredServices(t *testing.T) {
	listen(t, "127.0.0.1:7000", echo('a'))
	newAgent(t, 1)
	config := caller()
	for i := range 100 {
		config += service(fmt.Sprint("s", i), 7000)
	}
	empty, full := newAgent(t, 3, `connect { builtin_proxy = false }`), newAgent(t, 2, config)
	for i := range 1000 {
		reaches(t, fmt.Sprintf("s%d.virtual.consul:80", i%100), 'a')
	}
	more := (full.memory() - empty.memory()) / 1e6
	t.Logf("100 services, each called ten times: %.1f MB more than an agent without services and proxy (%.1f MB)", more, empty.memory()/1e6)
	if more > 50 {
		t.Fail()
	}
}

func summary(all []time.Duration) string {
	slices.Sort(all)
	return fmt.Sprintf("median %v, longest of %d %v", all[len(all)/2].Round(100*time.Microsecond), len(all), all[len(all)-1].Round(100*time.Microsecond))
}

// TestPush prints times from the start of a request to its effect on connections.
func TestPush(t *testing.T) {
	server, _, db := pair(t)
	var denials, checks []time.Duration
	for range 20 {
		c, _, err := greeted(byName)
		must(0, err)
		began := time.Now()
		server.intend("web", "db", "deny")
		if _, err := c.Read(make([]byte, 1)); err == nil || os.IsTimeout(err) {
			t.Fatalf("the connection stays: %v", err)
		}
		denials = append(denials, time.Since(began))
		server.intend("web", "db", "allow")
		reaches(t, byName, 'a')
	}
	db.logs(t, "intention web => db (deny)")
	var last atomic.Pointer[time.Time]
	listen(t, "127.0.0.1:7001", func(c net.Conn) { last.Store(new(time.Now())); echo('b')(c) })
	db.put("/v1/agent/service/register", `{"Name":"db","ID":"b","Port":7001,"Check":{"TTL":"1h"},"Connect":{"SidecarService":{}}}`)
	for range 20 {
		db.put("/v1/agent/check/pass/service:b", "")
		reaches(t, byPort, 'b')
		began := time.Now()
		go db.put("/v1/agent/check/fail/service:b", "")
		for others := 0; others < 100; others++ {
			if must(call(byPort, 1)) == 'b' {
				others = 0
			}
		}
		checks = append(checks, max(0, last.Load().Sub(began)))
	}
	t.Log("from a denial to the end of its connection:", summary(denials))
	t.Log("from a critical check to the last new connection:", summary(checks))
}

func TestDrain(t *testing.T) {
	_, _, db := pair(t)
	c, _, err := greeted(byName)
	must(0, err)
	listen(t, "127.0.0.1:7001", echo('b'))
	newAgent(t, 4, service("db", 7001))
	reaches(t, byName, 'b')
	must(0, db.Cmd.Process.Signal(syscall.SIGTERM))
	eventually(t, "the leaving instance", func() error {
		must(call(byName, 1))
		found, _ := net.LookupHost("db.connect.consul")
		return expect(len(found) == 1, "DNS has %v", found)
	})
	must(0, exchange(c, 1<<20))
	must(0, db.Cmd.Wait())
}

func TestRotation(t *testing.T) {
	server, web, db := pair(t)
	c, _, err := greeted(byName)
	must(0, err)
	leaves := func() [2]string {
		return [2]string{string(web.get("/v1/agent/connect/ca/leaf/web")), string(db.get("/v1/agent/connect/ca/leaf/db"))}
	}
	before := leaves()
	server.put("/v1/connect/ca/configuration", `{"Provider":"consul","Config":{"PrivateKeyType":"ec","PrivateKeyBits":384}}`)
	eventually(t, "new certificates", func() error {
		now := leaves()
		must(call(byName, 100))
		return expect(now[0] != before[0] && now[1] != before[1], "an old one is in use")
	})
	must(0, exchange(c, 100))
}

func TestFailover(t *testing.T) {
	server, _, db := pair(t)
	listen(t, "127.0.0.1:7001", echo('b'))
	newAgent(t, 4, `server = true bootstrap = true datacenter = "dc2" primary_datacenter = "dc1" retry_join_wan = ["127.0.0.1"]`, service("db", 7001))
	server.put("/v1/config", `{"Kind":"service-resolver","Name":"db","Failover":{"*":{"Datacenters":["dc2"]}}}`)
	server.put("/v1/config", `{"Kind":"service-resolver","Name":"far","Redirect":{"Service":"db","Datacenter":"dc2"}}`)
	reaches(t, "db.virtual.dc2.consul:5432", 'b')
	reaches(t, "far.virtual.consul:5432", 'b')
	for _, want := range []byte("aaaabbbb") {
		if want == 'b' {
			db.kill()
		}
		if by := must(call(byName, 100)); by != want {
			t.Errorf("instance %q, want %q", by, want)
		}
	}
}

func TestHAProxy(t *testing.T) {
	server, web, _ := pair(t)
	haproxy(t, "127.0.0.1:9100", "127.0.0.3:21000 "+web.pem("edge"))
	reaches(t, "127.0.0.1:9100", 'a')
	must(call("127.0.0.1:9100", 1<<20))
	server.intend("edge", "db", "deny")
	eventually(t, "the denial", func() error { _, err := call("127.0.0.1:9100", 1); return expect(err != nil, "HAProxy connects") })

	haproxy(t, "127.0.0.2:9101 "+web.pem("native"), "127.0.0.1:7000")
	web.put("/v1/agent/service/register", `{"Name":"native","Port":9101,"Connect":{"Native":true}}`)
	reaches(t, "native.virtual.consul:1", 'a')
}

func TestOwnProcess(t *testing.T) {
	server, web, _ := pair(t)
	must(server.request(root, "POST", "/v1/query", `{"Name":"q","Service":{"Service":"db"}}`))
	alone := start(t, "consul", "connect", "proxy", "-service", "tool", "-upstream", "db:9100", "-upstream",
		"q.query:9101", "-listen", "127.0.0.1:9102", "-service-addr", "127.0.0.1:7000", "-register")
	plain := newAgent(t, 4, `connect { builtin_proxy = false } ports { sidecar_min_port = 21200 }`, service("api", 7000))
	start(t, "consul", "connect", "proxy", "-http-addr", plain.url, "-sidecar-for", "api")
	web.put("/v1/agent/service/register",
		`{"Name":"x","Connect":{"SidecarService":{"Proxy":{"Upstreams":[{"DestinationType":"prepared_query","DestinationName":"q","LocalBindPort":9103}]}}}}`)
	for _, addr := range []string{"127.0.0.1:9100", "127.0.0.1:9101", "tool.virtual.consul:1", "api.virtual.consul:1", "127.0.0.1:9103"} {
		reaches(t, addr, 'a')
	}
	c, _, err := greeted("tool.virtual.consul:1")
	must(0, err)
	server.intend("*", "*", "deny")
	if _, err := c.Read(make([]byte, 1)); err == nil || os.IsTimeout(err) {
		t.Errorf("the connection stays: %v", err)
	}
	alone.Stop(t, syscall.SIGINT)
	if !alone.Cmd.ProcessState.Success() || strings.Contains(string(server.get("/v1/agent/services")), "tool") {
		t.Errorf("%v, or still registered", alone.Cmd.ProcessState)
	}
}

// BenchmarkIdle holds 10,000 connections, through as many pairs of agents as the limit of files needs.
func BenchmarkIdle(b *testing.B) {
	const total = 10000
	var files syscall.Rlimit
	must(0, syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files))
	pairs := int(4*total/files.Max) + 1
	start(b, "mesh.test", "echo", "127.0.0.1:7000", "a")
	newAgent(b, 1)
	var agents []*agent
	addr := func(i int) string { return fmt.Sprint("127.0.0.1:", 9000+i%pairs) }
	for i := range pairs {
		agents = append(agents, newAgent(b, 10+i, service("db", 7000)), newAgent(b, 100+i, strings.Replace(caller("db"), "9000", fmt.Sprint(9000+i), 1)))
		reaches(b, addr(i), 'a')
	}
	memory := func() (sum float64) {
		for _, a := range agents {
			sum += a.memory()
		}
		return sum
	}
	before := memory()
	var all []net.Conn
	for i := range total {
		c, _, err := greeted(addr(i))
		all = append(all, must(c, err))
	}
	grown := memory() - before
	for b.Loop() {
		for _, c := range all {
			must(c.Write([]byte{0}))
			must(io.ReadFull(c, []byte{0}))
		}
	}
	for _, c := range all {
		must(0, exchange(c, 10)) // closes it
	}
	b.ReportMetric(grown/total/2e3, "KB/end")
}

func TestTraefik(t *testing.T) {
	program := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "hello") }))
	defer program.Close()
	server := newAgent(t, 1,
		fmt.Sprintf(`service { name = "site" port = %d tags = ["traefik.enable=true"] connect { sidecar_service {} } }`,
			program.Listener.Addr().(*net.TCPAddr).Port))
	const provider = "--providers.consulcatalog."
	start(t, os.Getenv("TRAEFIK"), "--global.checkNewVersion=false", "--log.level=DEBUG",
		"--entrypoints.web.address=127.0.0.1:8080", provider+"endpoint.address=127.0.0.1:8500",
		provider+"connectAware=true", provider+"connectByDefault=true", provider+"exposedByDefault=false", provider+"refreshInterval=1s")
	for _, action := range []string{"allow", "deny", "allow"} {
		server.intend("traefik", "site", action)
		eventually(t, action, func() error {
			out, _ := run("curl", "-s", "--noproxy", "*", "-H", "Host: site", "127.0.0.1:8080")
			return expect((out == "hello") == (action == "allow"), "Traefik answers %q", out)
		})
	}
	server.logs(t, "intention traefik => site (deny)")
}

// TestHalfOpen drops the packets between two proxies, as if each other's machine had vanished.
func TestHalfOpen(t *testing.T) {
	_, web, db := pair(t)
	c, _, err := greeted(byName)
	must(0, err)
	must(run("nft", "add table ip cut; add chain ip cut in { type filter hook input priority 0; }; "+
		"add rule ip cut in tcp dport 21000 drop; add rule ip cut in tcp sport 21000 drop"))
	defer run("nft", "delete table ip cut")
	began := time.Now()
	if _, err := c.Read(make([]byte, 1)); err == nil || os.IsTimeout(err) {
		t.Fatalf("the connection stays: %v", err)
	}
	t.Log("closed after", time.Since(began).Round(time.Second))
	web.logs(t, "has vanished")
	db.logs(t, "has vanished")
}
