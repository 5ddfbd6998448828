//go:build linux

package operations

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/miekg/dns"
)

// reads has a server with 2,000 instances on 500 nodes and 5,000 keys, a client agent, and a second datacenter.
func reads(l *lab) (func(), []operation) {
	server, client, far := l.agent("server", 1), l.agent("client", 4), l.agent("far", 5)
	start := func() {
		server.start(onlyServer, fmt.Sprintf("recursors = [%q]", l.startRecursor()), `telemetry { prometheus_retention_time = "60s" }`)
		client.start(l.joining(1))
		far.start(l.secondDatacenter())
		client.awaitWrites("")
		client.awaitWrites("?dc=dc2")
		server.fillCatalog(500)
		server.fillKeys("tree", 5000)
		far.fillCatalog(60)
		far.fillKeys("tree", 100)
		far.register(1, "s1x", 80)
		server.put("/v1/kv/large", strings.Repeat(list(1000, "\n", func(i int) string { return fmt.Sprintf("setting_%d = %d", i, i*i) }), 10))
		server.create(http.MethodPost, "/v1/query", `{"Name":"q","Service":{"Service":"s1"}}`)
		server.create(http.MethodPost, "/v1/query", `{"Name":"qbig","Service":{"Service":"big","Tags":["v1"]}}`)
		server.create(http.MethodPost, "/v1/query", `{"Name":"qfar","Service":{"Service":"s1x","Failover":{"Datacenters":["dc2"]}}}`)
		l.parallel(0, 50, 16, func(i int) {
			server.put("/v1/session/create", fmt.Sprintf(`{"Node":"n%d","NodeChecks":[],"Name":"x"}`, i))
		})
		l.parallel(0, 20, 10, func(i int) {
			client.put("/v1/agent/service/register", fmt.Sprintf(`{"Name":"local%d","Port":80,"Check":{"TTL":"1h","Status":"passing"}}`, i))
			server.put("/v1/event/fire/e", "x")
		})
	}
	return start, slices.Concat(routes(server, client), otherReads(server, client), lookups(server, client), readingCommands(client))
}

func filter(expression string) string { return "filter=" + url.QueryEscape(expression) }

func routes(server, client *agent) (all []operation) {
	const alone, both = false, true
	for _, r := range []struct {
		name     string
		n        int
		path     string
		want     mark
		atClient bool
	}{
		{"status/leader", 600, "/v1/status/leader", has(":8300"), both},
		{"kv get", 600, "/v1/kv/tree/d1/key-100", has(encodedValue), both},
		{"kv get 200 KB", 20, "/v1/kv/large", has(`"Value":"c2V0dGluZ18w`), both},
		{"kv recurse 100", 100, "/v1/kv/tree/d1/?recurse", keys(100), both},
		{"kv recurse 5000", 6, "/v1/kv/tree/?recurse", keys(5000), both},
		{"kv keys 5000", 20, "/v1/kv/tree/?keys", keys(5000), alone},
		{"kv keys, separator", 50, "/v1/kv/tree/?keys&separator=/", mark{"tree/d", 50}, alone},
		{"health 3", 400, "/v1/health/service/s1?passing", instances(3), both},
		{"health 3, cached", 400, "/v1/health/service/s1?passing&cached", instances(3), both},
		{"health 3, stale", 400, "/v1/health/service/s1?passing&stale", instances(3), both},
		{"health 500", 10, "/v1/health/service/big?passing", instances(500), both},
		{"health 500, cached", 10, "/v1/health/service/big?passing&cached", instances(500), both},
		{"health 500, tag", 10, "/v1/health/service/big?tag=v1", instances(250), alone},
		{"health 500, filter", 10, "/v1/health/service/big?" + filter("Node.Meta.rack == r1 and Service.Meta.version == 1"), instances(50), both},
		{"health 500, near", 10, "/v1/health/service/big?near=_agent", instances(500), alone},
		{"health checks", 300, "/v1/health/checks/s1", checks(3), alone},
		{"health node", 300, "/v1/health/node/n1", checks(4), alone},
		{"health state any", 6, "/v1/health/state/any", checks(2000), both},
		{"health state critical", 300, "/v1/health/state/critical", has("[]"), alone},
		{"health state, filter", 10, "/v1/health/state/any?" + filter("ServiceName == s1"), checks(3), alone},
		{"catalog services", 30, "/v1/catalog/services", services(501), both},
		{"catalog services, filter", 10, "/v1/catalog/services?" + filter("v1 in ServiceTags"), services(501), alone},
		{"catalog services, node-meta", 20, "/v1/catalog/services?node-meta=rack:r1", services(151), alone},
		{"catalog nodes", 20, "/v1/catalog/nodes", nodes(500), both},
		{"catalog nodes, filter", 30, "/v1/catalog/nodes?" + filter("Meta.rack == r1"), nodes(50), alone},
		{"catalog nodes, node-meta", 100, "/v1/catalog/nodes?node-meta=rack:r1", nodes(50), alone},
		{"catalog service 3", 300, "/v1/catalog/service/s1", instances(3), both},
		{"catalog service 500", 10, "/v1/catalog/service/big", instances(500), both},
		{"catalog service 3, cached", 300, "/v1/catalog/service/s1?cached", instances(3), both},
		{"catalog service 500, cached", 10, "/v1/catalog/service/big?cached", instances(500), both},
		{"catalog services, cached", 30, "/v1/catalog/services?cached", services(501), both},
		{"catalog node", 300, "/v1/catalog/node/n1", instances(4), alone},
		{"catalog datacenters", 400, "/v1/catalog/datacenters", mark{"dc", 2}, alone},
		{"query execute 3", 300, "/v1/query/q/execute", instances(3), both},
		{"query execute 3, cached", 300, "/v1/query/q/execute?cached", instances(3), both},
		{"query execute 250", 10, "/v1/query/qbig/execute", instances(250), alone},
		{"query failover", 200, "/v1/query/qfar/execute", instances(1), alone},
		{"session list", 50, "/v1/session/list", mark{`"Name":"x"`, 50}, alone},
		{"event list", 200, "/v1/event/list", mark{`"Name":"e"`, 20}, alone},
		{"coordinate nodes", 300, "/v1/coordinate/nodes", has("["), alone},
		{"raft configuration", 300, "/v1/operator/raft/configuration", mark{`"Leader":true`, 1}, alone},
		{"autopilot health", 300, "/v1/operator/autopilot/health", has(`"Healthy":true`), alone},
		{"agent self", 50, "/v1/agent/self", has(`"NodeName":"server"`), alone},
		{"agent members", 300, "/v1/agent/members", mark{`"Addr":`, 2}, alone},
		{"metrics", 30, "/v1/agent/metrics", has(`"Gauges":`), alone},
		{"metrics, prometheus", 20, "/v1/agent/metrics?format=prometheus", has("# TYPE consul_"), alone},
		{"kv get, dc2", 300, "/v1/kv/tree/d0/key-1?dc=dc2", has(encodedValue), both},
		{"health 3, dc2", 200, "/v1/health/service/s1?dc=dc2", instances(3), both},
		{"health 60, dc2", 30, "/v1/health/service/big?dc=dc2", instances(60), both},
		{"health 60, dc2, cached", 30, "/v1/health/service/big?dc=dc2&cached", instances(60), both},
	} {
		all = append(all, server.getter(r.name, r.n, r.path, r.want))
		if r.atClient {
			all = append(all, client.getter(r.name+", at client", r.n, r.path, r.want))
		}
	}
	return all
}

func otherReads(server, client *agent) []operation {
	l := server.lab
	changePort := func(node int, name string) func(int) mark {
		return func(i int) mark {
			server.register(node, name, 1000+i)
			return mark{fmt.Sprintf(`"Port":%d,`, 1000+i), 1}
		}
	}
	return []operation{
		client.getter("agent services 20", 100, "/v1/agent/services", mark{`"Service":"local`, 20}),
		client.getter("agent checks 20", 100, "/v1/agent/checks", mark{`"CheckID":`, 20}),
		client.getter("agent health", 400, "/v1/agent/health/service/name/local1", has(`"AggregatedStatus":"passing"`)),
		l.timed("txn of 50 gets", 60, 4, func(int) {
			server.txn(50, keys(50), func(i int) string { return fmt.Sprintf(`{"KV":{"Verb":"get","Key":"tree/d0/key-%d"}}`, i) })
		}),
		l.timed("kv get, new connection", 300, 4, func(int) { l.check(server.getOnce("/v1/kv/ready", has(`"Key":"ready"`))) }),
		client.wakeUp("100 watchers of a key, at client", 100, "/v1/kv/watched", func(i int) mark {
			server.put(fmt.Sprint("/v1/kv/watched?flags=", i), "x", stored)
			return has(fmt.Sprintf(`"Flags":%d,`, i))
		}),
		client.wakeUp("10 watchers of health 500, at client", 10, "/v1/health/service/big", changePort(400, "big")),
		client.wakeUp("100 watchers of health 3, at client", 100, "/v1/health/service/s9", changePort(27, "s9")),
	}
}

// getOnce reads a path over a connection of its own.
func (a *agent) getOnce(path string, want mark) error {
	conn, err := net.Dial("tcp", a.Addr+":8500")
	if err != nil {
		return err
	}
	defer conn.Close()
	if _, err := fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n", path); err != nil {
		return err
	}
	reply, err := io.ReadAll(conn)
	if err != nil {
		return err
	}
	return want.check(string(reply))
}

func lookups(server, client *agent) (all []operation) {
	l := server.lab
	for _, q := range []struct {
		name, network, question string
		qtype                   uint16
		n                       int
		want                    mark
	}{
		{"tag", "udp", "v1.s1.service.consul", dns.TypeA, 500, addresses(2)},
		{"unknown name", "udp", "none.service.consul", dns.TypeA, 500, has("[]")},
		{"ANY", "udp", "s1.service.consul", dns.TypeANY, 500, addresses(3)},
		{"node TXT", "udp", "n1.node.consul", dns.TypeTXT, 500, has("rack=r1")},
		{"SOA", "udp", "consul", dns.TypeSOA, 500, has("\tSOA\t")},
		{"PTR", "udp", "9.0.9.127.in-addr.arpa", dns.TypePTR, 50, has("n8.node.dc1.consul.")},
		{"query", "udp", "q.query.consul", dns.TypeA, 400, addresses(3)},
		{"query 250", "udp", "qbig.query.consul", dns.TypeSRV, 20, has("\tSRV\t")},
		{"query failover", "udp", "qfar.query.consul", dns.TypeA, 200, addresses(1)},
		{"new TCP connection", "tcp", "s1.service.consul", dns.TypeSRV, 300, mark{"\tSRV\t", 3}},
		{"TCP SRV 500", "tcp", "big.service.consul", dns.TypeSRV, 10, mark{"\tSRV\t", 500}},
	} {
		for _, a := range []*agent{server, client} {
			all = append(all, l.timed("dns "+q.name+", at "+a.name, q.n, 4, func(int) { a.lookup(q.network, q.question, q.qtype, q.want) }))
		}
	}
	// first asks for a new name each time, in up to five rounds.
	first := func(name string, a *agent, n, clients int, format string, number func(i int) int, want mark) operation {
		return l.timed(name, n, clients, func(i int) { a.lookup("udp", fmt.Sprintf(format, number(i)), dns.TypeA, want) })
	}
	return append(all,
		first("dns first lookup, at client", client, 95, 1, "s%d.service.consul", func(i int) int { return 10 + i%490 }, addresses(3)),
		first("dns first lookup of a node, at client", client, 95, 1, "n%d.node.consul", func(i int) int { return i % 500 }, addresses(1)),
		first("dns first lookup, dc2, at client", client, 11, 1, "s%d.service.dc2.consul", func(i int) int { return i % 60 }, addresses(3)),
		first("dns uncached outside name", server, 500, 4, "h%d.example.com", func(i int) int { return i }, has(outsideAddress)),
	)
}

func readingCommands(client *agent) (all []operation) {
	for _, c := range []struct {
		line string
		want mark
	}{
		{"version", has("Consul v")}, {"members", mark{"alive", 2}}, {"kv get ready", has("1")}, {"kv export tree/", keys(5000)},
		{"catalog services", mark{"local", 20}}, {"operator raft list-peers", has("leader")},
	} {
		all = append(all, client.lab.timed("command "+c.line, 2, 1, func(int) { client.command(c.want, strings.Fields(c.line)...) }))
	}
	return all
}
