package answers_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"consul.internal/model/trust"
	"consul.internal/rpc"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// proxy reads the steered port of the client agent "edge" in fra. The federation also has the datacenter ams.
type proxy struct {
	*lab.Fleet
	token string
}

const (
	webHealth = "health/service/web"
	allNames  = "catalog/services"
	allChecks = "health/state/any"
	weightIs  = "t.loadbalancer.server.weight="
)

func withProxy(t *testing.T, hcl string, test func(p proxy)) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		f.Enrol("ams1", trust.NewDatacenter, "ams")
		n := f.Add(lab.Spec{Key: "edge", Flags: []string{"-hcl=ports { http_steered = 8510 } " + hcl}})
		f.Install(n, harness.Good(f.Apply(n.IP, n.Key, f.Invite("fra1", rpc.InviteRequest{Role: trust.Client})))(f.T))
		f.Insist("ams1", "PUT /v1/agent/service/deregister/web", "")
		f.Settle()
		test(proxy{f, f.CreateToken("fra", lab.NamesRights).SecretID})
	})
}

// place registers an instance with one check on the node n of a server's datacenter.
func (p proxy) place(server, name, id, status string, tags ...string) {
	p.Insist(server, "PUT /v1/catalog/register", string(harness.Good(json.Marshal(api.CatalogRegistration{
		Node: "n", Address: "10.8.0.1", NodeMeta: map[string]string{"at": server}, Service: &api.AgentService{ID: id, Service: name, Tags: tags},
		Check: &api.AgentCheck{CheckID: id, Name: id, ServiceID: id, Status: status},
	}))(p.T)))
}

func (p proxy) entry(kind, name, fields string) {
	p.Insist("fra1", "PUT /v1/config", fmt.Sprintf(`{"Kind": %q, "Name": %q, %s}`, kind, name, fields))
}

func (p proxy) get(path string) lab.Reply {
	return p.Nodes["edge"].DoAt("http://127.0.0.1:8510", "GET /v1/"+path, http.Header{"X-Consul-Token": {p.token}})
}

// summary returns the status of an error, the body of the list, or "NAME/ID[TAGS]" for each instance or check of a service.
func (p proxy) summary(path string) string {
	type flat struct {
		ServiceName, ServiceID string
		ServiceTags            []string
	}
	var items []struct {
		flat
		Service *api.AgentService
		Checks  []flat
	}
	reply := p.get(path)
	if reply.Status != http.StatusOK {
		return strconv.Itoa(reply.Status)
	}
	if json.Unmarshal([]byte(reply.Body), &items) != nil {
		return reply.Body
	}
	var rows []string
	for _, i := range items {
		if s := i.Service; s != nil {
			i.flat = flat{s.Service, s.ID, s.Tags}
		}
		for _, f := range append(i.Checks, i.flat) { // a check that differs from its instance adds a row
			if f.ServiceID != "" {
				rows = append(rows, fmt.Sprintf("%s/%s%v", f.ServiceName, f.ServiceID, f.ServiceTags))
			}
		}
	}
	slices.Sort(rows)
	return strings.Join(slices.Compact(rows), " ")
}

// sees returns a Look at the summary of each path.
func (p proxy) sees(want string, paths ...string) lab.Look {
	return func() error {
		for _, path := range paths {
			if got := p.summary(path); got != want {
				return fmt.Errorf("GET %s = %s, want %s", path, got, want)
			}
		}
		return nil
	}
}

func (p proxy) want(what, want string, paths ...string) {
	p.T.Helper()
	p.Eventually(lab.Freshness, what, p.sees(want, paths...))
}

func (p proxy) wantLog(snippet string, want int) {
	p.T.Helper()
	if got := p.Nodes["edge"].Logs.FilterMessageSnippet(snippet).Len(); got != want {
		p.T.Errorf("the agent has logged %q %d times, want %d", snippet, got, want)
	}
}

// block starts a blocking query, and checks that it blocks.
func (p proxy) block(path string) <-chan lab.Reply {
	index, replies := p.get(path).Header.Get("X-Consul-Index"), make(chan lab.Reply, 1)
	go func() { replies <- p.get(path + "?index=" + index) }()
	p.Consistently(3*time.Second, "nothing changes", func() error { return lab.Unless(len(replies) == 0, "%s has returned", path) })
	return replies
}

func TestSteeredPortRewritesInstances(t *testing.T) {
	withProxy(t, "", func(p proxy) {
		p.place("fra1", "web", "a", "passing", weightIs+"1")
		p.place("ams1", "web", "a", "passing", weightIs+"1")
		p.entry("traffic-policy", "web", `"Split": [{"Weight": 90}, {"Weight": 10, "Datacenter": "ams"}]`)
		remote := "web/a@ams[" + weightIs + "1]"
		both := remote + " web/a[" + weightIs + "9]"
		p.want("P7, P9: equal IDs and weights", both, webHealth, "catalog/service/web")
		p.want("the lists keep the weight tags", remote+" web/a["+weightIs+"1]", allChecks, allChecks+"?dc=fra")
		p.want("P1: parameters without effect", both, webHealth+"?stale&cached&near=_agent")
		p.want("P1: consistent reads", "400", webHealth+"?consistent", allNames+"?consistent", allChecks+"?consistent")
		p.want("P4: the own datacenter", both, webHealth+"?dc=fra", webHealth+"?datacenter=FRA")
		p.want("filters of checks", remote, allChecks+"?node-meta=at:ams1", allChecks+"?filter="+url.QueryEscape(`ServiceID == "a@ams"`))
		p.want("filters of names", `{"web":["`+weightIs+`1"]}`, allNames+"?node-meta=at:ams1", allNames+"?filter=NodeMeta.at==ams1")
		p.want("the other routes", "web/a["+weightIs+"1]", "health/checks/web", "health/state/passing", allChecks+"?dc=ams")

		p.place("ams1", "web", "a", "passing", "own")
		p.want("P9: an instance without the tag", "web/a@ams[own] web/a["+weightIs+"1]", webHealth)
		p.wantLog("only some of its instances have a tag", 1)

		p.place("fra1", "web", "a", "passing", "web-route")
		p.place("fra1", "next", "b", "passing", "next-route")
		p.entry("traffic-policy", "web", `"Split": [{"Weight": 50}, {"Weight": 50, "Service": "next"}]`)
		p.entry("service-resolver", "old", `"Redirect": {"Service": "next"}`)
		p.entry("service-resolver", "void", `"Redirect": {"Service": "nothing"}`)
		p.want("P8: the list", `{"consul":[],"next":["next-route"],"old":[],"web":["web-route"]}`, allNames)
		p.want("P8: the checks", "next/b[next-route] old/b[] web/a[web-route] web/b[web-route]", allChecks)
		p.want("P8: a split", "web/a[web-route] web/b[web-route]", webHealth)
		p.place("fra1", "web", "0", "critical", "former-route")
		p.Consistently(lab.Freshness, "a failing instance lends no tags", p.sees("web/a[web-route] web/b[web-route]", webHealth))
		p.place("fra1", "web", "0", "critical")
		p.place("fra1", "web", "a", "critical", "web-route")
		p.want("an instance without tags lends none", "web/b[web-route]", webHealth)
		p.entry("traffic-policy", "web", `"Split": [{"Weight": 0}, {"Weight": 100, "Service": "next"}]`)
		p.place("fra1", "web", "0", "passing", "v1")
		p.place("fra1", "web", "a", "critical", "rule=former")
		p.place("fra1", "web", "c", "passing", "rule=present")
		p.want("a healthy instance with routes lends first", "web/b[rule=present]", webHealth)
	})
}

func TestSteeredPortDistrustsBranches(t *testing.T) {
	withProxy(t, "", func(p proxy) {
		p.Enrol("shop1", trust.NewBranch, "shop")
		p.entry("traffic-policy", "web", `"Failover": ["shop"]`)
		shop := p.Nodes["shop1"]
		p.Must(os.WriteFile(shop.Dir()+".tags.hcl", []byte(`service { name = "web" id = "z" tags = ["evil=1"] check { ttl = "1h" status = "passing" } }`), 0o600))
		p.Down("shop1")
		shop.Args = append(shop.Args, "-config-file="+shop.Dir()+".tags.hcl")
		p.Up("shop1")
		p.Retry("P10: no local instance", p.sees("web/web@shop[] web/z@shop[]", webHealth))
		p.want("R6: nothing to borrow", `{"consul":[]}`, allNames)
		p.place("fra1", "web", "a", "critical", "good=1")
		p.want("P10: the local tags", "web/web@shop[good=1] web/z@shop[good=1]", webHealth, "catalog/service/web")
		p.want("R6: a client that asks for the branch", "web/web[] web/z[evil=1]", webHealth+"?dc=shop")
		p.want("P10: the checks", "web/z@shop[good=1]", allChecks)
		p.want("P10: the list", `{"consul":[],"web":["good=1"]}`, allNames)
	})
}

func TestSteeredPortBlocks(t *testing.T) {
	withProxy(t, "", func(p proxy) {
		p.place("fra1", "web", "a", "passing")
		p.Insist("fra1", "PUT /v1/catalog/register", `{"Node": "canary", "Address": "10.8.0.2", "Service": {"Service": "web"}}`)
		p.want("two instances", "web/a[] web/web[]", webHealth)
		before, names, checks, health := p.get(allChecks), p.block(allNames), p.block(allChecks), p.block(webHealth)
		began := time.Now().UnixMilli()
		p.Insist("fra1", "PUT /v1/drain", `{"Node": "canary", "For": "1h"}`)
		if after := lab.Receive(p.T, checks); after.Body == before.Body || after.Status != http.StatusOK {
			p.T.Errorf("P5: after the drain of an instance without checks, the checks are %v, want another body", after)
		}
		index, _ := strconv.ParseInt(lab.Receive(p.T, health).Header.Get("X-Consul-Index"), 10, 64)
		if now := time.Now().UnixMilli(); index < began || index > now {
			p.T.Errorf("P2: the index is %d, want %d to %d", index, began, now)
		}
		other := make(chan lab.Reply, 1)
		go func() { other <- p.get(fmt.Sprint(webHealth, "?index=", 2*index)) }()
		lab.Receive(p.T, other)
		p.place("fra1", "db", "b", "passing")
		if got := lab.Receive(p.T, names).Body; got != `{"consul":[],"db":[],"web":[]}` {
			p.T.Errorf("the blocked list returned %s, want the new name", got)
		}

		doomed := p.CreateToken("fra", lab.NamesRights)
		p.token = doomed.SecretID
		ttl := time.After(30 * time.Second)
		names, health = p.block(allNames), p.block(webHealth)
		p.Insist("fra1", "DELETE /v1/acl/token/"+doomed.AccessorID, "")
		<-ttl
		if a, b := lab.Receive(p.T, names), lab.Receive(p.T, health); a.Status != http.StatusForbidden || b.Status != http.StatusForbidden {
			p.T.Errorf("blocked requests with a deleted token got %v and %v, want 403", a, b)
		}
	})
}

func TestSteeredPortObeysTokens(t *testing.T) {
	withProxy(t, "", func(p proxy) {
		p.place("fra1", "web", "a", "critical", "traefik.enable=true")
		p.place("ams1", "web", "a", "passing", "traefik.enable=true")
		p.place("fra1", "db", "d", "critical")
		p.place("ams1", "db", "d", "passing")
		p.entry("traffic-policy", "*", `"Failover": ["ams"]`)
		p.want("the default failover", "web/a@ams[traefik.enable=true]", webHealth, webHealth+"?tag=traefik.enable=true")
		p.want("the switch of another proxy", "", webHealth+"?tag=other.enable=true")

		p.token = p.CreateToken("fra", lab.NamesRights+`, "Local": true`).SecretID
		p.want("a local token", "", webHealth, webHealth, "health/service/db")
		p.wantLog("because its token is local", 2) // one for each service

		p.token = p.Nodes["fra1"].API(p.Root).NewToken(p.T, "web", lab.ReadWeb).SecretID
		checks := p.get(allChecks).Body
		p.place("fra1", "secret", "s", "passing")
		p.Consistently(3*time.Second, "a narrow token", p.sees(`{"web":["traefik.enable=true"]}`, allNames), func() error {
			return lab.Unless(p.get(allChecks).Body == checks, "a hidden service has changed the checks")
		})
		p.token = ""
		p.want("no token", "{}", allNames)
	})
}

func TestSteeredPortOutlastsServers(t *testing.T) {
	for name, hcl := range map[string]string{"with a full copy": "", "without": "full_copy { memory_mb = 0 }"} {
		t.Run(name, func(t *testing.T) {
			withProxy(t, hcl, func(p proxy) {
				unseen := proxy{p.Fleet, p.CreateToken("fra", lab.NamesRights).SecretID}
				p.place("fra1", "db", "d", "passing")
				p.place("ams1", "web", "a", "passing", "route")
				p.entry("traffic-policy", "web", `"Failover": ["ams"]`)
				p.entry("traffic-policy", "db", `"MaxStale": "5s"`)
				web, whole := p.sees("web/a@ams[route]", webHealth), p.sees(`{"consul":[],"db":[],"web":["route"]}`, allNames)
				p.Eventually(lab.Freshness, "a name with only a policy", web, whole)

				p.Down("fra1")
				p.Consistently(40*time.Second, "the failover outlasts token_ttl", web)
				p.Now("P6", p.sees(`{"consul":[],"web":["route"]}`, allNames), p.sees("web/a@ams[route]", allChecks), p.sees("503", "health/service/db"))
				p.Now("P3: an unknown token", unseen.sees("503", allNames, allChecks, webHealth))
				p.Down("edge")
				p.Up("edge")
				p.Now("P3: after a restart", p.sees("503", allNames, allChecks, webHealth))
				p.Up("fra1")
				p.Eventually(lab.Recovery, "the server is back", web, whole)
			})
		})
	}
}

// TestPortDoesNotAwaitSilentServers lets a token's cached rights expire during a cut. A proxy would keep its former instances for
// as long as its next request waits.
func TestPortDoesNotAwaitSilentServers(t *testing.T) {
	withProxy(t, "", func(p proxy) {
		p.place("ams1", "web", "a", "passing", "route")
		p.entry("traffic-policy", "web", `"Failover": ["ams"]`)
		web := p.sees("web/a@ams[route]", webHealth)
		p.Eventually(lab.Freshness, "at first", web)
		p.Consistently(29*time.Second, "until the rights expire", web)
		p.Net.Cut(p.Nodes["edge"].IP, p.Nodes["fra1"].IP)
		p.Consistently(30*time.Second, "during the cut", func() error {
			asked := time.Now()
			err := web()
			return lab.Unless(err == nil && time.Since(asked) < time.Second, "got the error %v after %v", err, time.Since(asked))
		})
	})
}
