package judge

import (
	"fmt"
	"math/rand/v2"
	"slices"

	"consul.internal/test/judge/model"
)

// This file defines the resolvers and prepared queries, and says what each name means according to
// docs/reference/dns.md and docs/reference/queries.md.

const (
	dc1, dc2, dc3, dc4 model.Datacenter = 0, 1, 2, 3
	// maxNewServices is the number of services that newService names.
	maxNewServices = 120
	// liveNewServices is how many of them are registered at a time.
	liveNewServices = 8
	// passingQuery is a prepared query that is deleted and created again.
	passingQuery = "some-q"
)

// newService names a service that exists for a part of the run. Those with odd numbers have a failover.
func newService(n int) string { return fmt.Sprintf("new%d", n) }

// namer makes the names for the agents of one datacenter.
type namer struct{ own, datacenters model.Datacenter }

func (w *world) namer(dc model.Datacenter) namer { return namer{dc, w.layout.datacenters()} }

// existing returns those of some datacenters that the layout has, or else the first one.
func (n namer) existing(list ...model.Datacenter) []model.Datacenter {
	if list = slices.DeleteFunc(list, func(dc model.Datacenter) bool { return dc >= n.datacenters }); len(list) == 0 {
		return []model.Datacenter{dc1}
	}
	return list
}

func (n namer) failoverList() []model.Datacenter { return n.existing(dc2, dc3, dc4, dc1) }
func (n namer) subsetList() []model.Datacenter   { return n.existing(dc3, dc2) }

func texts(list []model.Datacenter) (out []string) {
	for _, dc := range list {
		out = append(out, dc.String())
	}
	return out
}

// resolvers returns the config entries of the names, which only a run with askers needs.
func (w *world) resolvers() []object {
	if !w.layout.Asked {
		return nil
	}
	n := w.namer(dc1)
	failover := func(list []model.Datacenter) object {
		if !several(w.layout) {
			return nil
		}
		return object{"*": object{"Datacenters": texts(list)}}
	}
	all := []object{
		{"Name": "pay", "Failover": failover(n.failoverList())},
		{"Name": "api", "Failover": failover(n.subsetList()), "DefaultSubset": "v2", "Subsets": object{
			"v1": object{"Filter": "Service.Meta.version == v1"}, "v2": object{"Filter": "Service.Meta.version == v2"},
		}},
		{"Name": "old", "Redirect": object{"Service": "web", "Datacenter": n.failoverList()[0].String()}},
	}
	for i := 1; i <= maxNewServices; i += 2 {
		all = append(all, object{"Name": newService(i), "Failover": failover(n.failoverList())})
	}
	for _, entry := range all {
		entry["Kind"] = "service-resolver"
	}
	return all
}

func (n namer) queries() []object {
	failover := object{"Datacenters": texts(n.failoverList())}
	return []object{
		{"Name": "web-q", "Service": object{"Service": "web", "Tags": []string{"main"}}},
		{"Name": "near-q", "Service": object{"Service": "web", "Near": "_agent"}},
		{"Name": "db-q", "Service": object{"Service": "db", "Failover": failover}},
		{"Name": "nearest-q", "Service": object{"Service": "db", "Failover": object{"NearestN": 3}}},
		{
			"Name": "geo-", "Template": object{"Type": "name_prefix_match"},
			"Service": object{"Service": "${name.suffix}", "Failover": failover},
		},
		passingQueryDefinition(),
	}
}

func passingQueryDefinition() object {
	return object{"Name": passingQuery, "Service": object{"Service": "db", "Near": "_agent"}}
}

// in returns a name with one target. The text ends with the kind of name; the datacenter is spelled out
// unless it is the own one.
func (n namer) in(dc model.Datacenter, form, text string, t model.Target) *model.Name {
	t.DC = dc
	if dc != n.own {
		text, form = text+"."+dc.String(), form+", remote"
	}
	return &model.Name{Text: text + ".consul.", Form: form, Targets: []model.Target{t}}
}

// across returns a name that has the same target in the own datacenter and then in those of list.
func (n namer) across(list []model.Datacenter, mode model.Mode, form, text string, t model.Target) *model.Name {
	name := n.in(n.own, form, text, t)
	name.Mode = mode
	for _, dc := range list {
		t.DC = dc
		if dc != n.own {
			name.Targets = append(name.Targets, t)
		}
	}
	return name
}

func asQuery(name *model.Name) *model.Name {
	name.Query = true
	return name
}

// overHTTP returns the request that executes the same prepared query as a DNS name of the own datacenter.
func overHTTP(query string, name *model.Name) *model.Name {
	name.Text, name.Form, name.Query, name.HTTP = "/v1/query/"+query+"/execute", "HTTP execute", true, true
	return name
}

// regular returns the DNS names that an agent is asked for all the time.
func (n namer) regular() []*model.Name {
	web, db := model.Target{Service: "web"}, model.Target{Service: "db"}
	main := model.Target{Service: "web", Tag: "main"}
	next := (n.own + 1) % n.datacenters
	names := []*model.Name{
		n.in(n.own, "tag", "main.web.service", main),
		n.in(next, "tag", "main.web.service", main),
		n.in(n.own, "node", passingNode+".node", model.Target{Node: passingNode}),
		n.in(next, "node", passingNode+".node", model.Target{Node: passingNode}),
		n.in(n.own, "service with a TTL check", "job.service", model.Target{Service: "job"}),
		n.in(n.own, "service of every agent", model.PresenceService+".service", model.Target{Service: model.PresenceService}),
		n.in(n.own, "missing service", "none.service", model.Target{Service: "none"}),
		{Text: "web.service.dc9.consul.", Form: "missing datacenter"},
		{Text: "old.service.consul.", Form: "resolver with redirect", Redirect: true, Targets: []model.Target{{DC: n.failoverList()[0], Service: "web"}}},
		n.across(n.failoverList(), model.InOrder, "resolver with failover", "pay.service", model.Target{Service: "pay"}),
		n.across(n.subsetList(), model.InOrder, "resolver with subset", "api.service", model.Target{Service: "api", Version: "v2"}),
		n.across(n.failoverList(), model.Nearest, "any", "db.service.any", db),
		n.across(n.failoverList(), model.Union, "all", "db.service.all", db),
		asQuery(n.in(n.own, "query", "web-q.query", main)),
		asQuery(n.in(next, "query", "web-q.query", main)),
		asQuery(n.in(n.own, "query with Near", "near-q.query", web)),
		asQuery(n.in(n.own, "query with Near", passingQuery+".query", model.Target{Service: "db", Query: passingQuery})),
		asQuery(n.across(n.failoverList(), model.InOrder, "query with failover", "db-q.query", db)),
		asQuery(n.across(n.failoverList(), model.Nearest, "query with failover", "nearest-q.query", db)),
	}
	for dc := range n.datacenters {
		names = append(names, n.in(dc, "service", "web.service", web))
	}
	return names
}

// pickNew returns a service that is registered, was registered lately, or will be soon.
func pickNew(random *rand.Rand, newest int) (number int, t model.Target) {
	number = max(newest+2-random.IntN(liveNewServices+4), 0)
	return number, model.Target{Service: newService(number)}
}

// rare returns a DNS name that an agent has most likely never been asked for.
func (n namer) rare(random *rand.Rand, newest int) *model.Name {
	number, t := pickNew(random, newest)
	text := t.Service + ".service"
	plain := n.in(model.Datacenter(random.IntN(int(n.datacenters))), "service", text, t)
	if number%2 == 1 && number <= maxNewServices {
		plain = n.across(n.failoverList(), model.InOrder, "resolver with failover", text, t)
	}
	name := pick(random, slices.Concat(slices.Repeat([]*model.Name{plain}, 3), []*model.Name{
		n.across(n.failoverList(), model.Nearest, "any", text+".any", t),
		n.across(n.failoverList(), model.Union, "all", text+".all", t),
		asQuery(n.across(n.failoverList(), model.InOrder, "query with failover", "geo-"+t.Service+".query", t)),
	}))
	name.Form += ", rarely asked"
	return name
}

// execution returns a request that executes a prepared query.
func (n namer) execution(random *rand.Rand, newest int) *model.Name {
	_, t := pickNew(random, newest)
	db := model.Target{Service: "db"}
	return pick(random, []*model.Name{
		overHTTP("db-q", n.across(n.failoverList(), model.InOrder, "", "", db)),
		overHTTP("nearest-q", n.across(n.failoverList(), model.Nearest, "", "", db)),
		overHTTP("near-q", n.in(n.own, "", "", model.Target{Service: "web"})),
		overHTTP("geo-"+t.Service, n.across(n.failoverList(), model.InOrder, "", "", t)),
	})
}

func pick[T any](random *rand.Rand, from []T) T { return from[random.IntN(len(from))] }
