package mesh

import (
	"fmt"
	"math"
	"net"
	"strings"
	"testing"
	"time"
)

const (
	versions = `{"Kind":"service-resolver","Name":"db","DefaultSubset":"a",
		"Subsets":{"a":{"Filter":"Service.Meta.version == a"},"b":{"Filter":"Service.Meta.version == b"}}}`
	canary = `{"Kind":"service-splitter","Name":"db","Splits":[{"Weight":90,"ServiceSubset":"a"},{"Weight":10,"ServiceSubset":"b"}]}`
)

// twoVersions starts the programs a and b, and returns their definitions as instances of db.
func twoVersions(t *testing.T) (config string) {
	for n, version := range "ab" {
		listen(t, fmt.Sprint("127.0.0.1:", 7000+n), echo(byte(version)))
		config += fmt.Sprintf(`service { name = "db" id = "db-%c" port = %d meta { version = "%[1]c" } connect { sidecar_service {} } } `,
			version, 7000+n)
	}
	return config
}

// percentOfB returns how many of a hundred connections reach the program b, out of n.
func percentOfB(t testing.TB, addr string, n int) (percent float64) {
	t.Helper()
	for range n {
		by, err := call(addr, 1)
		if err != nil {
			t.Fatal(err)
		}
		if by == 'b' {
			percent += 100 / float64(n)
		}
	}
	return percent
}

// says waits until the output of a command for an agent has all the texts.
func (a *agent) says(t *testing.T, command string, texts ...string) (out string) {
	t.Helper()
	eventually(t, command, func() error {
		out, _ = run("env", "CONSUL_HTTP_ADDR="+a.url, "sh", "-c", command)
		for _, text := range texts {
			if !strings.Contains(strings.Join(strings.Fields(out), " "), text) {
				return fmt.Errorf("no %q in:\n%s", text, out)
			}
		}
		return nil
	})
	return out
}

func TestSplitter(t *testing.T) {
	server, web := newAgent(t, 1), newAgent(t, 2, caller("db"))
	newAgent(t, 3, twoVersions(t))
	alone := newAgent(t, 4, `connect { builtin_proxy = false } ports { sidecar_min_port = 21100 }`,
		strings.NewReplacer("9000", "9001", "web", "job").Replace(caller("db")))
	start(t, "consul", "connect", "proxy", "-http-addr", alone.url, "-sidecar-for", "job")
	server.put("/v1/config", versions)
	server.put("/v1/config", canary)
	t.Log(web.says(t, "consul explain web db", "Allowed: web => db", "service-splitter", "90% dc1 db a n3", "10% dc1 db b n3"))
	for addr, n := range map[string]int{byName: 10000, "127.0.0.1:9001": 1000} {
		reaches(t, addr, 'b')
		got := percentOfB(t, addr, n)
		t.Logf("%s: %.2f %% of %d connections reach the leg with the weight 10", addr, got, n)
		if math.Abs(got-10) > 2 {
			t.Fail()
		}
	}
	for range 200 {
		if _, records, err := net.LookupSRV("", "", "db.service.consul."); err != nil || len(records) != 1 || records[0].Port != 7000 {
			t.Fatalf("DNS does not keep to the default subset: %v, %v", records, err)
		}
	}
	if entry := string(server.get("/v1/config/service-splitter/db")); strings.Contains(entry, "Active") {
		t.Errorf("the entry has a field that Consul lacks: %s", entry)
	}
	must(server.request(root, "DELETE", "/v1/config/service-splitter/db", ""))
	web.says(t, "consul explain web db", "100% dc1 db a n3")
}

func TestFirstConnectionAndExplainWithoutServers(t *testing.T) {
	for n, name := range "abc" {
		listen(t, fmt.Sprint("127.0.0.1:", 7000+n), echo(byte(name)))
	}
	noCopy := `full_copy { memory_mb = 0 }`
	server, web := newAgent(t, 1), newAgent(t, 2, caller(), noCopy)
	newAgent(t, 3, service("a", 7000), service("b", 7001), service("c", 7002), service("secret", 7000))
	server.intend("web", "secret", "deny")
	for _, entry := range []string{
		`{"Kind":"service-resolver","Name":"alias","Redirect":{"Service":"b"}}`,
		`{"Kind":"service-resolver","Name":"door","Redirect":{"Service":"secret"}}`,
		`{"Kind":"service-resolver","Name":"down","Failover":{"*":{"Service":"c"}}}`,
		`{"Kind":"service-splitter","Name":"split","Splits":[{"Weight":50,"Service":"alias"},{"Weight":50,"Service":"down"}]}`,
	} {
		server.put("/v1/config", entry)
	}
	for _, name := range []string{"a", "b", "c", "secret"} {
		server.says(t, "curl -s $CONSUL_HTTP_ADDR/v1/health/connect/"+name+"?passing", name+"-sidecar-proxy")
	}
	web.says(t, "curl -s $CONSUL_HTTP_ADDR/v1/health/connect/web?passing", "web-sidecar-proxy")
	server.says(t, "consul explain web door", "Denied: web => door, which leads to secret")
	addr := map[string]string{}
	for _, name := range []string{"a", "split", "door"} {
		addr[name] = must(net.LookupHost(name + ".virtual.consul."))[0] + ":1"
	}
	<-time.After(time.Second) // the targets are loaded in the background
	server.kill()
	<-time.After(3 * time.Second) // the names become stale
	got := ""
	for _, name := range []string{"a", "split", "split"} {
		by, err := call(addr[name], 100)
		if got += string(by); err != nil {
			t.Fatalf("calling %s failed: %v", name, err)
		}
	}
	if got != "abc" && got != "acb" {
		t.Errorf("the connections reached %q", got)
	}
	t.Log(web.says(t, "consul explain web door", "Denied: web => door, which leads to secret", "by redirect", "knew last"))
	if _, err := call(addr["door"], 100); err == nil {
		t.Error("explain says denied, but the connection works")
	}
	web.says(t, "consul explain web split", "Allowed: web => split, which leads to b", "50% dc1 b - n3")
}

// BenchmarkSpeedOfPostQuantum measures the cost of connect.post_quantum. The two callers take turns, so that both see the same load.
func BenchmarkSpeedOfPostQuantum(b *testing.B) {
	listen(b, "127.0.0.1:7000", echo('a'))
	newAgent(b, 1)
	db := newAgent(b, 3, service("db", 7000))
	callers := []*agent{
		newAgent(b, 2, caller("db")),
		newAgent(b, 4, strings.Replace(caller("db"), "9000", "9001", 1), `connect { post_quantum = true }`),
	}
	const conns = 300
	var used [2]time.Duration
	for b.Loop() {
		for n, web := range callers {
			addr := fmt.Sprint("127.0.0.1:", 9000+n)
			reaches(b, addr, 'a')
			before := web.cpu() + db.cpu()
			percentOfB(b, addr, conns)
			used[n] += web.cpu() + db.cpu() - before
		}
	}
	b.ReportMetric(float64(used[0].Microseconds())/float64(b.N*conns), "cpu-µs/conn")
	b.ReportMetric(float64(used[1].Microseconds())/float64(b.N*conns), "post-quantum-cpu-µs/conn")
	b.ReportMetric(float64(used[1])/float64(used[0]), "ratio")
}
