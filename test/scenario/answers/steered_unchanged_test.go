package answers_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"
	"github.com/miekg/dns"

	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// TestUnsteeredIsUnchanged checks R6 on catalogs without rules.
func TestUnsteeredIsUnchanged(t *testing.T) {
	withCatalogs(t, func(c *comparison) { c.compare() })
}

// TestRulesLeaveOtherNamesUnchanged checks R6 for the names beside those with rules, including the targets of these rules.
func TestRulesLeaveOtherNamesUnchanged(t *testing.T) {
	withCatalogs(t, func(c *comparison) {
		names := drawnNames()
		c.rand.Shuffle(len(names), func(a, b int) { names[a], names[b] = names[b], names[a] })
		c.steered = []string{names[0], oneOf(c.rand, names[1], "former")}
		var undo []string
		for _, name := range c.steered {
			undo = append(undo, c.drawRule(c.rand, name, oneOf(c.rand, names[2:]...)))
		}
		c.compare()
		for _, request := range undo {
			c.Insist("fra1", request, "")
		}
	})
}

// comparison compares the steered port with port 8500 of the same agent.
type comparison struct {
	proxy
	seed    uint64
	rand    *rand.Rand
	steered []string // the names with rules, which are not compared

	equal, unequal int // how many answers with several instances had such shares
}

func withCatalogs(t *testing.T, test func(*comparison)) {
	withProxy(t, "", func(p proxy) {
		c := &comparison{proxy: p}
		for c.seed = range harness.Size[uint64](20, 80) {
			c.rand = rand.New(rand.NewPCG(c.seed, 6))
			p.drawCatalog(c.rand, "fra1")
			p.drawCatalog(c.rand, "ams1")
			test(c)
		}
		if c.equal == 0 || c.unequal == 0 {
			p.T.Errorf("%d answers had equal shares and %d unequal ones, want some of each", c.equal, c.unequal)
		}
	})
}

func (c *comparison) isSteered(name string) bool {
	return slices.Contains(c.steered, strings.TrimSuffix(strings.ToLower(name), "-sidecar-proxy"))
}

func (c *comparison) compare() {
	time.Sleep(lab.Freshness) // R3's deadline
	for range 3 {
		for _, name := range slices.DeleteFunc(drawnNames(), c.isSteered) {
			filters := []string{`Service.Meta.v == 1`, `"v1" in Service.Tags`, `Node.Datacenter == fra`, `Checks.ServiceName == ` + name}
			c.compareInstances("health/service/", name, drawQuery(c.rand, filters...))
			c.compareInstances("health/connect/", name, drawQuery(c.rand, filters...))
			c.compareInstances("catalog/service/", name, drawQuery(c.rand, `ServiceMeta.v == 1`, `Datacenter == fra`))
		}
		c.compareNames(drawQuery(c.rand, `ServiceKind != "connect-proxy"`, `"canary" in ServiceTags`, `ServiceWeights.Passing == 1`))
		c.compareChecks(drawQuery(c.rand, `Status == warning`, `"v1" in ServiceTags`))
	}
}

// readBoth returns the replies of port 8500 and of the steered port.
func readBoth[T any](c *comparison, path string) (plain, steered T) {
	decode := func(reply lab.Reply, into *T) {
		if err := json.Unmarshal([]byte(reply.Body), into); err != nil || reply.Status != http.StatusOK {
			c.T.Fatalf("seed %d: GET %s = %d %s", c.seed, path, reply.Status, reply.Body)
		}
	}
	decode(c.Nodes["edge"].Do("GET /v1/"+path, http.Header{"X-Consul-Token": {c.token}}), &plain)
	decode(c.get(path), &steered)
	return plain, steered
}

func wantSame[T any](c *comparison, path string, plain, steered T) {
	if !reflect.DeepEqual(plain, steered) {
		c.T.Fatalf("seed %d: GET %s\n got %+v\nwant %+v", c.seed, path, steered, plain)
	}
}

// inDNS returns the addresses of a service. kind is "service" or "connect".
func (c *comparison) inDNS(name, kind string, query url.Values) []string {
	return lab.Addresses(c.Nodes["edge"].Dig(name+"."+kind+"."+cmp.Or(query.Get("dc"), "fra")+".consul.", dns.TypeA))
}

// instance has the compared fields, under their names in the catalog's form.
type instance struct {
	Node, Datacenter, ServiceID, ServiceName, ServiceAddress string

	ServiceTags    []string
	ServiceWeights api.AgentWeights
	Status         string
}

func (i *instance) weight() float64 {
	if i.Status == api.HealthWarning {
		return float64(i.ServiceWeights.Warning)
	}
	return float64(i.ServiceWeights.Passing)
}

func instancesOf(entries []api.ServiceEntry) []instance {
	out := []instance{}
	for _, e := range entries {
		s := e.Service
		out = append(out, instance{e.Node.Node, e.Node.Datacenter, s.ID, s.Service, s.Address, s.Tags, s.Weights, e.Checks.AggregatedStatus()})
	}
	return out
}

func (c *comparison) readInstances(route, name string, query url.Values) (plain, steered []instance) {
	path := route + name + "?" + query.Encode()
	if route != "catalog/service/" {
		a, b := readBoth[[]api.ServiceEntry](c, path)
		return instancesOf(a), instancesOf(b)
	}
	plain, steered = readBoth[[]instance](c, path)
	health, _ := c.readInstances("health/service/", name, url.Values{"dc": query["dc"]})
	for _, list := range [][]instance{plain, steered} { // the catalog's form has no status, but the weight depends on it
		for n := range list {
			list[n].Status = health[slices.IndexFunc(health, func(i instance) bool { return i.ServiceAddress == list[n].ServiceAddress })].Status
		}
	}
	return plain, steered
}

func (c *comparison) compareInstances(route, name string, query url.Values) {
	path, answered := route+name+"?"+query.Encode(), c.inDNS(name, strings.Split(route, "/")[1], query)
	plain, steered := c.readInstances(route, name, query)
	plain = slices.DeleteFunc(plain, func(i instance) bool { return !slices.Contains(answered, i.ServiceAddress) })
	if len(plain) == len(steered) && slices.ContainsFunc(plain, func(i instance) bool { return i.weight() != plain[0].weight() }) {
		c.unequal++
		c.adoptWeights(path, plain, steered)
	} else if len(plain) > 1 {
		c.equal++
	}
	wantSame(c, path, plain, steered)
}

// adoptWeights checks that the steered weights are small and keep the registered ratio. It copies them to plain, and to its weight tags.
func (c *comparison) adoptWeights(path string, plain, steered []instance) {
	byWeight := func(a, b instance) int { return cmp.Compare(a.weight(), b.weight()) }
	registered, largest := new(slices.MaxFunc(plain, byWeight)).weight(), new(slices.MaxFunc(steered, byWeight)).weight()
	needsMore := slices.ContainsFunc(plain, func(i instance) bool { return i.weight() > 0 && registered/i.weight() > 256 })
	asksForWeight := func(tag string) bool { return strings.HasSuffix(tag, ".weight=1") }
	allAsk := !slices.ContainsFunc(plain, func(i instance) bool { return !slices.ContainsFunc(i.ServiceTags, asksForWeight) })
	for n, i := range steered {
		if math.Abs(i.weight()/largest-plain[n].weight()/registered) > 0.5/256 || (largest > 256 && !needsMore) {
			c.T.Fatalf("seed %d: GET %s\n got %+v\nwant small weights in the ratio of %+v", c.seed, path, steered, plain)
		}
		plain[n].ServiceWeights = i.ServiceWeights
		if tags := plain[n].ServiceTags; allAsk {
			at := slices.IndexFunc(tags, asksForWeight)
			tags[at] = fmt.Sprint(strings.TrimSuffix(tags[at], "1"), i.weight())
		}
	}
}

func (c *comparison) compareNames(query url.Values) {
	path := allNames + "?" + query.Encode()
	plain, steered := readBoth[map[string][]string](c, path)
	for _, list := range []map[string][]string{plain, steered} {
		maps.DeleteFunc(list, func(name string, _ []string) bool { return c.isSteered(name) })
	}
	wantSame(c, path, plain, steered)
}

// compareChecks compares the checks of the instances that DNS returns, and of their nodes.
func (c *comparison) compareChecks(query url.Values) {
	type check struct {
		Node, CheckID, ServiceID, ServiceName, Status string
		ServiceTags                                   []string
	}
	type owner struct{ node, serviceID string }
	answered := map[owner]bool{}
	for _, drawn := range slices.DeleteFunc(drawnNames(), c.isSteered) {
		for _, name := range []string{drawn, drawn + "-sidecar-proxy"} {
			all, _ := c.readInstances("health/service/", name, url.Values{"dc": query["dc"]})
			for _, address := range c.inDNS(name, "service", query) {
				i := all[slices.IndexFunc(all, func(i instance) bool { return i.ServiceAddress == address })]
				answered[owner{i.Node, i.ServiceID}], answered[owner{i.Node, ""}] = true, true
			}
		}
	}
	compared := func(list []check) map[string]bool {
		set := map[string]bool{}
		for _, k := range list {
			if answered[owner{k.Node, k.ServiceID}] && !c.isSteered(k.ServiceName) {
				set[fmt.Sprint(k)] = true
			}
		}
		return set
	}
	path := allChecks + "?" + query.Encode()
	plain, steered := readBoth[[]check](c, path)
	want, got := compared(plain), compared(steered)
	for _, k := range steered { // a steered name may add a remote node with the name of a local one
		if k.ServiceID == "" && len(c.steered) > 0 && !want[fmt.Sprint(k)] {
			delete(got, fmt.Sprint(k))
		}
	}
	wantSame(c, path, want, got)
}
