package judge

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/store/state"
	"consul.internal/test/judge/model"
)

// This file has the steered services: their workload, their names and their truth.

const (
	// shop has many instances, and mail has so few that it often has none. Splits also lead to canary.
	shop, mail, canary = "shop", "mail", "canary"

	// The mean pauses between two changes of instances in a datacenter, of its drains, and of the policies.
	memberPause, drainPause, policyPause = 2 * time.Second, 7 * time.Second, 4 * time.Second
	// wrongCheckPause is the mean pause before a check fails nearly everywhere in a datacenter.
	wrongCheckPause = 25 * time.Second
	// steeredPause is the mean pause between an agent's queries for two steered names.
	steeredPause = 500 * time.Millisecond
	// steeredBlock is the first block of the steered services' addresses.
	steeredBlock = 128
)

// region returns the region of a datacenter's agents. Two datacenters share each.
func region(dc model.Datacenter) string { return [...]string{"east", "east", "west", "west"}[dc] }

// steeredNode returns the node of a place above 0. Agents are in the zones a and b, and have no rack.
func steeredNode(dc model.Datacenter, place int) object {
	locality := object{"Region": region(dc), "Zone": [...]string{1: "a", "c", "b", "a", "d"}[place]}
	if locality["Zone"] == "d" {
		locality["Region"] = "north"
	}
	return object{
		"Node": fmt.Sprintf("steered%d", place), "Address": "10.9.0.3", "Locality": locality,
		"NodeMeta": object{"rack": strconv.Itoa(place % 2)},
	}
}

// places returns the greatest number of a service's instances in a datacenter, or 0 if it is not steered.
func places(service string) int {
	switch service {
	case shop:
		return 6
	case mail, canary:
		return 2
	}
	return 0
}

// startSteering changes the steered services, their policies and the drains until ctx is done.
func (w *world) startSteering(ctx context.Context, wg *sync.WaitGroup) {
	unlessPaused := func(pause time.Duration, do func(*rand.Rand)) {
		w.every(ctx, wg, pause, func(r *rand.Rand) {
			if !w.paused.Load() {
				do(r)
			}
		})
	}
	for dc := range w.layout.datacenters() {
		c := &changer{world: w, ctx: ctx, dc: dc, addresses: (steeredBlock - firstChangeBlock) * 256}
		for place := range places(shop) {
			c.registerMember(w.random, shop, place)
		}
		c.registerMember(w.random, mail, 0)
		c.registerMember(w.random, canary, 1)
		unlessPaused(memberPause, c.changeMember)
		unlessPaused(wrongCheckPause, c.failNearlyAll)
		unlessPaused(drainPause, c.changeDrains)
		w.startMoves(ctx, wg, dc)
	}
	c := &changer{world: w, ctx: ctx}
	c.writePolicy(w.random, shop)
	c.writePolicy(w.random, mail)
	unlessPaused(policyPause, c.changePolicy)
}

// widen lets policies and drains affect the services that are not steered.
func (w *world) widen(ctx context.Context) {
	w.note("        policies and drains may now affect all services")
	w.wide.Store(true)
	(&changer{world: w, ctx: ctx}).writePolicy(w.random, model.AllServices)
	w.sleep(8, 9)
}

func (c *changer) registerMember(random *rand.Rand, service string, place int) {
	id := instanceID(service, place)
	instance := object{
		"ID": id, "Address": c.newAddress(), "Port": 80, "Tags": []string{pick(random, []string{"main", "spare"})},
		"Weights": object{"Passing": 1 + random.IntN(9), "Warning": 1},
	}
	if place == 0 {
		instance["Name"], instance["Check"] = service, object{"CheckID": id, "TTL": "24h", "Status": "passing"}
		c.put(c.clients(c.dc)[0], "/v1/agent/service/register", instance)
		return
	}
	instance["Service"] = service
	body := steeredNode(c.dc, place)
	body["Service"], body["Check"] = instance, object{"CheckID": id, "Name": id, "ServiceID": id, "Status": "passing"}
	c.put(pick(random, c.all(c.dc)), "/v1/catalog/register", body)
}

func (c *changer) changeMember(random *rand.Rand) {
	service := pick(random, []string{shop, shop, shop, shop, mail, mail, canary})
	place, anyone := random.IntN(places(service)), pick(random, c.all(c.dc))
	id, n := instanceID(service, place), random.IntN(10)
	switch {
	case n < 4:
		c.registerMember(random, service, place)
	case place == 0 && n < 8:
		c.fail(anyone, service, place)
	case place == 0:
		c.deregister(anyone, service, place)
	case n < 8:
		body, check := steeredNode(c.dc, place), pick(random, []string{id, id, id, id, catalog.ServiceMaintenancePrefix + id})
		body["Check"] = object{"CheckID": check, "Name": id, "ServiceID": id, "Status": "critical"}
		c.put(anyone, "/v1/catalog/register", body)
	default:
		c.put(anyone, "/v1/catalog/deregister", object{"Node": steeredNode(c.dc, place)["Node"], "ServiceID": id})
	}
}

// failNearlyAll is a wrong check: it fails at all instances of shop but one. Random policies rarely have a threshold at that
// moment, so it often writes one first.
func (c *changer) failNearlyAll(random *rand.Rand) {
	if random.IntN(3) > 0 {
		policy := c.namer(dc1).randomPolicy(random, shop)
		policy.LastResort, policy.LastResortBelow = new("critical"), new(pick(random, []int{30, 70, 100}))
		c.storePolicy(random, shop, policy)
	}
	survivor := random.IntN(places(shop))
	c.registerMember(random, shop, survivor)
	for place := range places(shop) {
		switch anyone, id := pick(random, c.all(c.dc)), instanceID(shop, place); place {
		case survivor:
		case 0:
			c.fail(anyone, shop, place)
		default:
			body := steeredNode(c.dc, place)
			body["Check"] = object{"CheckID": id, "Name": id, "ServiceID": id, "Status": "critical"}
			c.put(anyone, "/v1/catalog/register", body)
		}
	}
}

// changeDrains starts or cancels a drain. Until the steering is wide, a drain covers steered services only.
func (c *changer) changeDrains(random *rand.Rand) {
	anyone := pick(random, c.all(c.dc))
	if random.IntN(4) == 0 {
		var list []*catalog.Drain
		_ = json.Unmarshal(c.try(c.ctx, anyone, http.MethodGet, "/v1/drains", nil), &list) // the list stays empty otherwise
		if list = slices.DeleteFunc(list, isPatchDrain); len(list) > 0 {
			c.try(c.ctx, anyone, http.MethodDelete, "/v1/drain/"+pick(random, list).ID, nil)
		}
		return
	}
	rack := object{"rack": strconv.Itoa(random.IntN(2))}
	drain := pick(random, []object{
		{"Zone": "a"}, {"Zone": "b"}, {"Zone": "c"}, {"NodeMeta": rack}, {"Zone": "a", "NodeMeta": rack},
		{"WholeDatacenter": true}, {"WholeDatacenter": true},
	})
	harmless := drain["Zone"] == "c" || drain["NodeMeta"] != nil
	if (!harmless && !c.wide.Load()) || random.IntN(3) == 0 {
		drain["Service"] = pick(random, []string{shop, shop, mail, canary})
	}
	drain["For"] = between(random, 2*time.Second, 20*time.Second).String()
	c.put(anyone, "/v1/drain", drain)
}

// sometimes returns one of values, or more often nil.
func sometimes[T any](random *rand.Rand, values ...T) *T {
	if random.IntN(5) < 3 {
		return nil
	}
	return new(pick(random, values))
}

func (n namer) randomPolicy(r *rand.Rand, service string) *model.Policy {
	p := &model.Policy{
		Weighted: sometimes(r, true, true, false), Sticky: sometimes(r, true, true, false), Answers: sometimes(r, 0, 1, 2, 3),
		SpillBelow: sometimes(r, 0, 50, 70, 100), MinHealthy: sometimes(r, 0, 2, 3),
		Prefer:     sometimes(r, "", "node", "zone", "zone", "region"),
		LastResort: sometimes(r, "", "unreachable", "critical", "critical"), Warmup: sometimes[model.Seconds](r, 0, 0, 5),
		MaxStale: sometimes[model.Seconds](r, 0, 2, 5, 10),
		Failover: sometimes(r, []string{}, []string{"nearest"}, texts(n.failoverList()), texts(n.subsetList()), []string{n.failoverList()[0].String(), "nearest"}),
	}
	if p.LastResortBelow = sometimes(r, 0, 50, 100); p.LastResort != nil && r.IntN(2) == 0 { // it needs a LastResort to matter
		p.LastResortBelow = new(pick(r, []int{30, 50, 70}))
	}
	if service == model.AllServices || r.IntN(3) > 0 {
		return p
	}
	legs := []model.Leg{{}, {Service: canary}}
	for _, dc := range n.subsetList() {
		legs = append(legs, model.Leg{Datacenter: dc.String()})
	}
	for i, at := range r.Perm(len(legs))[:2+r.IntN(2)] {
		legs[at].Weight = pick(r, []float64{90, 10, 25, 0}[:min(3+i, 4)])
		p.Split = append(p.Split, legs[at])
	}
	return p
}

// changePolicy writes or deletes a policy.
func (c *changer) changePolicy(random *rand.Rand) {
	name := pick(random, []string{shop, mail})
	if c.wide.Load() && random.IntN(2) == 0 {
		name = model.AllServices
	}
	if random.IntN(6) == 0 {
		c.try(c.ctx, pick(random, c.machines), http.MethodDelete, "/v1/config/traffic-policy/"+name, nil)
		return
	}
	c.writePolicy(random, name)
}

// writePolicy writes a random policy.
func (c *changer) writePolicy(random *rand.Rand, name string) {
	c.storePolicy(random, name, c.namer(dc1).randomPolicy(random, name))
}

// storePolicy writes a policy. Its Meta has a number, by which the truth recognizes it.
func (c *changer) storePolicy(random *rand.Rand, name string, policy *model.Policy) {
	c.mu.Lock()
	number := strconv.Itoa(len(c.policies))
	c.policies[number] = policy
	c.mu.Unlock()
	c.put(pick(random, c.machines), "/v1/config", struct {
		Kind, Name string
		Meta       object
		*model.Policy
	}{"traffic-policy", name, object{"number": number}, policy})
}

// open returns a steered name without a datacenter. It lists all targets to which a policy can lead it, its own one first.
func (n namer) open(form, text string, t model.Target) *model.Name {
	name := n.across(n.failoverList(), model.Steered, form, text, t)
	t.Service = canary
	name.Targets = append(name.Targets, n.across(n.failoverList(), model.Steered, "", "", t).Targets...)
	return name
}

// steered returns the steered names.
func (n namer) steered() []*model.Name {
	spelled := func(service string, dc model.Datacenter) *model.Name {
		return &model.Name{
			Text: fmt.Sprintf("%s.service.%s.consul.", service, dc), Form: "steered, with its datacenter",
			Mode: model.Steered, Spelled: true, Targets: []model.Target{{DC: dc, Service: service}},
		}
	}
	return []*model.Name{
		n.open("steered", shop+".service", model.Target{Service: shop}),
		n.open("steered", mail+".service", model.Target{Service: mail}),
		n.open("steered, with a tag", "main."+shop+".service", model.Target{Service: shop, Tag: "main"}),
		spelled(shop, n.own), spelled(shop, (n.own+1)%n.datacenters), spelled(mail, (n.own+2)%n.datacenters),
	}
}

// startSteeredAskers asks every agent for the steered names until ctx is done. The queries repeat, so that the fast
// path answers some of them.
func (w *world) startSteeredAskers(ctx context.Context, wg *sync.WaitGroup) {
	for _, m := range w.machines {
		names, turn := w.namer(m.DC).steered(), m.index
		w.every(ctx, wg, steeredPause, func(*rand.Rand) {
			turn++
			name := names[turn%len(names)]
			srv := *name
			srv.SRV, srv.Form = true, name.Form+", SRV"
			for _, question := range []*model.Name{name, name, name, &srv} {
				w.ask(ctx, wg, m, question)
			}
		})
	}
}

// readSteering returns the truth about the steered services. The caller holds w.mu.
func (w *world) readSteering(s *state.State, nodes []*catalog.Inventory) model.Steering {
	c := model.Steering{Members: map[string][]model.Member{}, Policies: map[string]*model.Policy{}}
	for _, n := range nodes {
		for _, service := range n.Services {
			if places(service.Name) > 0 {
				c.Members[service.Name] = append(c.Members[service.Name], readMember(n, service))
			}
		}
	}
	_, entries := s.ConfigEntries().List(nil, "traffic-policy")
	for _, e := range entries {
		c.Policies[e.Name] = w.policies[e.Meta["number"]]
	}
	_, drains := s.Drains(nil)
	for _, d := range drains {
		if !isPatchDrain(d) {
			c.Drains = append(c.Drains, model.Drain{Zone: d.Zone, Rack: d.NodeMeta["rack"], Service: d.Service, Until: d.Until.Sub(w.began)})
		}
	}
	return c
}

func readMember(n *catalog.Inventory, service *catalog.Service) model.Member {
	m := model.Member{
		Addr: netip.MustParseAddr(service.Address), Node: n.Name, Rack: n.Meta["rack"], Tag: service.Tags[0],
		Weight: service.Weights.Passing, Health: model.Passing,
	}
	if n.Locality != nil {
		m.Region, m.Zone = n.Locality.Region, n.Locality.Zone
	}
	var failing []string
	for _, c := range n.Checks {
		if c.Status == catalog.Critical && (c.ServiceID == "" || c.ServiceID == service.ID) {
			failing = append(failing, c.CheckID)
		}
	}
	switch {
	case slices.ContainsFunc(failing, func(id string) bool { return strings.HasPrefix(id, catalog.ServiceMaintenancePrefix) }):
		m.Health = model.Maintenance
	case slices.Equal(failing, []string{catalog.SerfHealth}):
		m.Health = model.Unreachable
	case len(failing) > 0:
		m.Health = model.Critical
	}
	return m
}

// recordSteering appends the state of next if it is new. The caller holds w.mu.
func (w *world) recordSteering(dc model.Datacenter, former, next committed, restored bool) {
	if restored {
		c := former.steeringBackup
		c.At = w.now()
		w.record.Steering[dc] = append(w.record.Steering[dc], c)
	}
	if restored || !reflect.DeepEqual(next.steering, former.steering) {
		c := next.steering
		c.At, c.Batch = w.now(), restored || next.index > former.index+1
		w.record.Steering[dc] = append(w.record.Steering[dc], c)
	}
}
