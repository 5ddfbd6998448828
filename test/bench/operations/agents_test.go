//go:build linux

package operations

import (
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// localState has a server, and a client agent with checks or with 2,000 services in a file.
func localState(l *lab) (func(), []operation) {
	const defined = 2000
	server, client := l.agent("server", 1), l.agent("client", 4)
	start := func() {
		server.start(onlyServer)
		client.start(l.joining(1))
		client.awaitWrites("")
	}
	// define writes the file. Only the port of the first service depends on the version.
	define := func(version int) {
		client.write("config/services.hcl", list(defined, "\n", func(i int) string {
			const block = "services {\nname = \"f%d\"\nport = %d\ntags = [\"a\"]\ncheck {\nttl = \"1h\"\nstatus = \"passing\"\n}\n}"
			return fmt.Sprintf(block, i, 80+version*(1-min(i, 1)))
		}))
	}
	load := sync.OnceFunc(func() {
		define(0)
		client.put("/v1/agent/reload", "")
		l.pause(time.Second)
		server.await(http.MethodGet, "/v1/catalog/services", "", mark{`"f`, defined})
	})
	loaded := func(o operation) operation {
		warmUp := o.begin
		o.begin = func() {
			if load(); warmUp != nil {
				warmUp()
			}
		}
		return o
	}
	firstReload := l.timed("first reload, 2000 services", 1, 1, func(int) { load() })
	firstReload.once = true
	return start, []operation{
		client.probes("TCP"), client.probes("HTTP"), client.probes("HTTPS"),
		l.timed("command validate, 2000 services", 1, 1,
			func(int) {
				client.command(has("valid"), "validate", client.write("bind.hcl", `bind_addr = "127.0.0.1"`), filepath.Join(client.Dir, "config"))
			}, func(int) { define(0) }),
		firstReload,
		loaded(l.timed("command reload, 1 of 2000 changed", 1, 1, func(int) { client.command(has("reload"), "reload") }, func(i int) { define(i + 1) })),
		loaded(l.timed("TTL pass among 2000", 200, 1, func(i int) { client.put(fmt.Sprint("/v1/agent/check/pass/service:f", i%defined), "") })),
		loaded(l.timed("register among 2000", 20, 1, func(i int) {
			client.put("/v1/agent/service/register", fmt.Sprintf(`{"Name":"more%d","Check":{"TTL":"1h"}}`, i))
		})),
		loaded(l.timed("agent services 2000", 5, 1, func(int) { client.get("/v1/agent/services", mark{`"Service":"f`, defined}) })),
		loaded(l.timed("client restart, 2000 services", 1, 1, func(int) {
			client.stop(syscall.SIGKILL)
			client.resume()
			client.await(http.MethodGet, "/v1/agent/service/f1999", "")
		})),
		l.timed("command leave", 1, 1, func(int) {
			client.command(has("leave complete"), "leave")
			client.stop(0)
		}, func(int) {
			if !client.running() {
				client.resume()
				client.awaitWrites("")
			}
		}),
	}
}

// probes returns an operation that measures one run of a check, among 25 with an interval of one second.
func (a *agent) probes(kind string) operation {
	const count = 25
	l := a.lab
	var runs atomic.Int64
	var target *httptest.Server
	begin := func() {
		target = httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "ok") }))
		target.Config.ErrorLog = log.New(io.Discard, "", 0)
		target.Config.ConnState = func(_ net.Conn, state http.ConnState) {
			if state == http.StateNew {
				runs.Add(1)
			}
		}
		if kind == "HTTPS" {
			target.StartTLS()
		} else {
			target.Start()
		}
		probe := fmt.Sprintf(`"HTTP":%q,"TLSSkipVerify":true`, target.URL)
		if kind == "TCP" {
			probe = fmt.Sprintf(`"TCP":%q`, target.Listener.Addr())
		}
		l.parallel(0, count, 8, func(i int) {
			a.put("/v1/agent/check/register", fmt.Sprintf(`{"Name":"c%d","Interval":"1s",%s}`, i, probe))
		})
		a.await(http.MethodGet, "/v1/agent/checks", "", mark{`"Status":"passing"`, count})
	}
	round := func() cost {
		before := runs.Load()
		return l.used(func() float64 {
			l.pause(5 * time.Second)
			return float64(runs.Load() - before)
		})
	}
	end := func() {
		a.get("/v1/agent/checks", mark{`"Status":"passing"`, count})
		l.parallel(0, count, 8, func(i int) { a.put(fmt.Sprint("/v1/agent/check/deregister/c", i), "") })
		target.Close()
	}
	return operation{name: "check over " + kind, begin: begin, round: round, end: end, idles: true}
}

// bulkData has a server with 50,000 keys and 3,000 instances.
func bulkData(l *lab) (func(), []operation) {
	server := l.agent("server", 1)
	start := func() {
		server.start(onlyServer)
		server.awaitWrites("")
	}
	withKeys, withCatalog := sync.OnceFunc(func() { server.fillKeys("tree", 50000) }), sync.OnceFunc(func() { server.fillCatalog(750) })
	fill := func(int) {
		withKeys()
		withCatalog()
	}
	restart := func(int) {
		server.stop(syscall.SIGKILL)
		server.resume()
		server.await(http.MethodGet, "/v1/status/leader", "", has(":8300"))
		server.await(http.MethodGet, "/v1/kv/tree/d499/key-49999", "", has(encodedValue))
	}
	var archive string
	save := func(int) { archive = server.get("/v1/snapshot", has("\x1f\x8b")) }
	return start, []operation{
		server.heap("bytes of heap for a key", 50000, withKeys),
		server.heap("bytes of heap for an instance", 3000, withCatalog),
		l.timed("restart from the log", 1, 1, restart, fill),
		l.timed("snapshot save", 1, 1, save, fill),
		l.timed("snapshot restore", 1, 1, func(int) { server.put("/v1/snapshot", archive) }, fill, save),
		l.timed("restart from a snapshot", 1, 1, restart, fill, save),
	}
}

// idlers has one server, then two datacenters, and then three servers with a client agent.
func idlers(l *lab) (func(), []operation) {
	only, far := l.agent("only", 1), l.agent("far", 5)
	servers, client := []*agent{l.agent("s1", 1), l.agent("s2", 2), l.agent("s3", 3)}, l.agent("client", 4)
	startOnly := sync.OnceFunc(func() {
		only.start(onlyServer)
		only.awaitWrites("")
	})
	startCluster := sync.OnceFunc(func() {
		only.stop(syscall.SIGKILL)
		far.stop(syscall.SIGKILL)
		client.start(l.joining(3))
		l.startCluster(servers...)
		client.awaitWrites("")
	})
	resident := func() cost { return cost{amount: 1024 * client.procNumber("status", "VmRSS:")} }
	return func() {}, []operation{
		l.idle("one server, a second", startOnly),
		l.idle("two datacenters of one server, a second", func() {
			startOnly()
			far.start(l.secondDatacenter())
			only.awaitWrites("?dc=dc2")
		}),
		l.idle("three servers and a client, a second", startCluster),
		{name: "resident memory of a client", begin: startCluster, round: resident, isBytes: true},
	}
}
