package answers_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/url"
	"strings"

	"github.com/hashicorp/consul/api"

	"consul.internal/test/harness"
)

// This file draws the catalogs, rules and requests with which the two ports are compared.

const drawnNodes = 3

func drawnNames() []string { return []string{"shop", "admin", "wiki", "pay"} }

func oneOf[T any](r *rand.Rand, values ...T) T { return values[r.IntN(len(values))] }

// drawTags returns tags as Traefik's users write them.
func drawTags(r *rand.Rand, name string) (tags []string) {
	const weight = "traefik.http.services.shop.loadbalancer.server.weight="
	for _, choices := range [][]string{
		{"", "v1", "canary", "version=2"},
		{"", "traefik.enable=true", "traefik.enable=true", "traefik.enable=false", "internal.enable=true"},
		{"", "traefik.http.routers." + name + ".rule=Host(`" + name + ".example`)"},
		{"", "", "traefik.http.routers." + name + ".middlewares=lock@file"},
		{"", weight + "1", weight + "1", weight + "9", weight + "11", "traefik.http.services.shop.loadBalancer.server.weight=1"},
	} {
		if tag := oneOf(r, choices...); tag != "" {
			tags = append(tags, tag)
		}
	}
	return tags
}

func drawWeights(r *rand.Rand) api.AgentWeights {
	return api.AgentWeights{Passing: oneOf(r, 1, 1, 1, 3, 10, 1000), Warning: oneOf(r, 0, 1, 1)}
}

// drawCatalog replaces the drawn nodes of a server's datacenter. Each instance has an address of its own.
func (p proxy) drawCatalog(r *rand.Rand, server string) {
	register := func(node int, service *api.AgentService, checkID string, statuses ...string) {
		in := api.CatalogRegistration{
			Node: fmt.Sprint("n", node), Address: fmt.Sprint("10.8.0.", node+1), NodeMeta: map[string]string{"rack": fmt.Sprint(node % 2)},
			Service: service,
		}
		if status := oneOf(r, statuses...); status != "" {
			in.Check = &api.AgentCheck{CheckID: checkID, Name: checkID, Status: status}
			if service != nil {
				in.Check.ServiceID = service.ID
			}
		}
		p.Insist(server, "PUT /v1/catalog/register", string(harness.Good(json.Marshal(in))(p.T)))
	}
	for node := range drawnNodes {
		p.Insist(server, "PUT /v1/catalog/deregister", fmt.Sprintf(`{"Node": "n%d"}`, node))
		register(node, nil, "disk", "", "", "", "passing", "passing", "passing", "warning", "critical")
	}
	for s, name := range drawnNames() {
		tags, weights := drawTags(r, name), drawWeights(r)
		for n := range r.IntN(5) {
			service := &api.AgentService{
				ID: fmt.Sprint(name, n), Service: oneOf(r, name, name, name, name, strings.ToUpper(name)),
				Address: fmt.Sprintf("10.9.%d.%d", s, n+1), Port: 80, Meta: map[string]string{"v": fmt.Sprint(n % 2)},
				Tags: oneOf(r, tags, tags, drawTags(r, name)), Weights: oneOf(r, weights, weights, drawWeights(r)),
			}
			switch r.IntN(4) {
			case 0:
				service.Connect = &api.AgentServiceConnect{Native: true}
			case 1:
				service.Service, service.Kind = name+"-sidecar-proxy", api.ServiceKindConnectProxy
				service.Proxy = &api.AgentServiceConnectProxyConfig{DestinationServiceName: name}
			}
			register(r.IntN(drawnNodes), service, service.ID, "", "passing", "passing", "passing", "warning", "critical")
		}
	}
}

// drawRule steers a name, perhaps to the service other. It returns the request that removes the rule.
func (p proxy) drawRule(r *rand.Rand, name, other string) (undo string) {
	if r.IntN(4) == 0 {
		var drain struct{ ID string }
		body := fmt.Sprintf(`{"Node": "n%d", "Service": %q, "For": "1h"}`, r.IntN(drawnNodes), name)
		p.Must(json.Unmarshal([]byte(p.Insist("fra1", "PUT /v1/drain", body)), &drain))
		return "DELETE /v1/drain/" + drain.ID
	}
	type entry struct{ kind, fields string }
	e := oneOf(r,
		entry{"traffic-policy", `"Split": [{"Weight": 90}, {"Weight": 10, "Service": "` + other + `"}]`},
		entry{"traffic-policy", `"Split": [{"Weight": 75}, {"Weight": 25, "Datacenter": "ams"}]`},
		entry{"traffic-policy", `"Failover": ["ams"], "SpillBelow": 100, "LastResort": "critical"`},
		entry{"service-resolver", `"Redirect": {"Service": "` + other + `"}`},
		entry{"service-resolver", `"Failover": {"*": {"Service": "` + other + `"}}`},
		entry{"service-resolver", `"DefaultSubset": "new", "Subsets": {"new": {"Filter": "Service.Meta.v == 1"}}`},
	)
	p.entry(e.kind, name, e.fields)
	return "DELETE /v1/config/" + e.kind + "/" + name
}

// drawQuery returns the parameters of a request, with one of the filters at times.
func drawQuery(r *rand.Rand, filters ...string) url.Values {
	query := url.Values{}
	for _, choices := range [][]string{
		{"tag", "traefik.enable=true", "traefik.enable=true", "canary"}, {"passing", "1"}, {"node-meta", "rack:0"},
		{"dc", "fra", "ams"}, {"stale", ""}, append([]string{"filter"}, filters...),
	} {
		if r.IntN(4) == 0 {
			query.Set(choices[0], oneOf(r, choices[1:]...))
		}
	}
	return query
}
