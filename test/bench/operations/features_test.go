//go:build linux

package operations

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"consul.internal/test/harness"
)

// featureSize is the size of a world for the features that Consul lacks.
type featureSize struct {
	nodes   int // of fillCatalog
	records int // in one DNS zone
	changes int // of config entries, in the history; also the number of invitations, up to 200
}

const zone = "corp.example"

// features returns a world with an enrolled server and an enrolled client agent.
func features(size featureSize) func(*lab) (func(), []operation) {
	return func(l *lab) (func(), []operation) {
		server, client := l.agent("server", 1), l.agent("client", 4)
		start := func() {
			server.startEnrolled("init")
			server.token = strings.TrimSpace(string(harness.Good(os.ReadFile(filepath.Join(server.Dir, "token")))(l.t)))
			client.token = server.token
			server.awaitWrites("")
			client.startEnrolled("enroll", "-file="+server.invitation(0))
			client.awaitWrites("")
			server.fillFeatures(size)
			client.await(http.MethodGet, ":8510/v1/health/service/big", "", instances(size.nodes))
		}
		return start, slices.Concat(zones(server, client, size), steering(server, client, size), history(server), drains(server),
			enrolment(server), pages(server))
	}
}

// startEnrolled runs the command that sets up the agent's directory, and starts the agent.
func (a *agent) startEnrolled(args ...string) {
	a.command(has("This machine is"), append(args, "-node="+a.name, "-dir="+a.Dir, "-bind="+a.Addr)...)
	a.write("config/bench.hcl", "enable_debug = true\nlog_level = \"error\"\nports { http_steered = 8510 }\n")
	a.resume()
}

// invitation returns the path of a file with a new invitation.
func (a *agent) invitation(number int) string {
	return a.write(fmt.Sprint("invitation", number), a.command(has("consul"), "invite"))
}

func (a *agent) fillFeatures(size featureSize) {
	a.fillCatalog(size.nodes)
	a.put("/v1/dns/zones/"+zone, "{}")
	hosts := list(size.records, "\n", func(i int) string { return fmt.Sprintf("host-%d 60 IN A 127.9.%d.%d", i, i/250, i%250+1) })
	a.command(has(zone), "dns", "zone", "import", "-yes", zone, a.write("zone.txt", hosts+"\n"))
	a.put("/v1/config", `{"Kind":"service-resolver","Name":"big","Subsets":{"v0":{"Filter":"Service.Meta.version == 0"},`+
		`"v1":{"Filter":"Service.Meta.version == 1"}}}`, stored)
	a.split(90)
	a.lab.parallel(0, size.changes, 8, func(i int) {
		a.put("/v1/config", fmt.Sprintf(`{"Kind":"service-defaults","Name":"d%d","Protocol":"tcp"}`, i), stored)
	})
	a.lab.parallel(0, min(size.changes, 200), 1, func(int) { a.create(http.MethodPut, "/v1/enrolment/invite", "{}") })
}

// split divides the traffic of the service big between its versions.
func (a *agent) split(percent int) {
	a.put("/v1/config", fmt.Sprintf(`{"Kind":"traffic-policy","Name":"big","Split":[{"Weight":%d,"ServiceSubset":"v0"},`+
		`{"Weight":%d,"ServiceSubset":"v1"}]}`, percent, 100-percent), stored)
}

// commanded returns an operation that runs a command.
func (a *agent) commanded(line string, want mark) operation {
	return a.lab.timed("command "+line, 2, 1, func(int) { a.command(want, strings.Fields(line)...) })
}

func zones(server, client *agent, size featureSize) []operation {
	l := server.lab
	return []operation{
		l.timed("dns record, at client", 500, 4, func(i int) {
			client.lookup("udp", fmt.Sprintf("host-%d.%s", i%size.records, zone), dns.TypeA, addresses(1))
		}),
		server.getter("record list", 10, "/v1/dns/zones/"+zone+"/records", mark{`"host-`, size.records}),
		server.commanded("dns zone export "+zone, mark{"host-", size.records}),
		l.timed("record set", 40, 1, func(i int) {
			server.put("/v1/dns/records", fmt.Sprintf(`{"Changes":[{"Verb":"set","Name":"set.%s","Type":"A","Data":["10.0.0.%d"]}]}`, zone, i%250), has(zone))
		}),
	}
}

func steering(server, client *agent, size featureSize) []operation {
	l := server.lab
	return []operation{
		l.timed("dns split, at client", 500, 4, func(int) { client.lookup("udp", "big.service.consul", dns.TypeA, addresses(0)) }),
		client.getter("steered health, at client", 20, ":8510/v1/health/service/big", instances(size.nodes)),
		client.getter("steered services, at client", 20, ":8510/v1/catalog/services", has(`"big"`)),
		client.commanded("explain big.service.consul", has("v0")),
		l.timed("policy write", 20, 1, func(i int) { server.split(10 + i%80) }),
	}
}

func history(server *agent) []operation {
	return []operation{server.getter("history list", 20, "/v1/history", has(`"Kind":`)), server.commanded("history", has("traffic-policy"))}
}

func drains(server *agent) []operation {
	const drain = `{"NodeMeta":{"rack":"r1"},"For":"1h"}`
	l := server.lab
	return []operation{
		l.timed("drain preview", 5, 1, func(int) { server.put("/v1/drain?dry-run", drain, has(`"big"`)) }),
		l.timed("drain start and cancel", 10, 1, func(int) {
			id := server.create(http.MethodPut, "/v1/drain", drain).ID
			server.delete("/v1/drain/"+id, has(id))
		}),
		server.commanded("drain -dry-run -for=1h -node-meta=rack=r1", has("instance")),
	}
}

func enrolment(server *agent) []operation {
	l, invitations := server.lab, make(chan string, 2)
	return []operation{
		server.getter("invitation list", 20, "/v1/invitations", has(`"ID":`)),
		l.timed("invitation create and cancel", 10, 1, func(int) {
			server.put("/v1/enrolment/cancel/"+server.create(http.MethodPut, "/v1/enrolment/invite", "{}").ID, "", stored)
		}),
		l.timed("command enroll", cap(invitations), 1, func(i int) {
			node := fmt.Sprint("new", i)
			server.command(has("This machine is"), "enroll", "-file="+<-invitations, "-node="+node, "-dir="+filepath.Join(server.Dir, node),
				"-bind="+l.address(100))
		}, func(i int) { invitations <- server.invitation(i + 1) }),
	}
}

func pages(server *agent) []operation {
	page := func(name, path string, want mark) operation {
		return server.lab.timed("page "+name, 10, 1, func(int) { server.get("/ui/dc1/"+path, want) })
	}
	return []operation{
		page("overview", "overview", has("</html>")), page("services", "services", has("big")), page("service", "services/big", has("n1")),
		page("nodes", "nodes", has("n1")), page("zone", "zones/"+zone, has("host-")), page("changes", "changes", has("</tr>")),
	}
}
