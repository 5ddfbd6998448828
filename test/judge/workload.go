package judge

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"sync"
	"time"

	"consul.internal/test/judge/model"
	"go.uber.org/zap"
)

const (
	// changePause is the mean time between two changes in a datacenter.
	changePause = 800 * time.Millisecond
	// newServicePause is the mean time between two new services.
	newServicePause = 5 * time.Second
	// passingNode is a node that comes, moves and goes.
	passingNode = "some-node"
	// placesPerService is the greatest number of instances of a service in a datacenter. Place 0 is at a client
	// agent, the others are on a node that only the catalog knows.
	placesPerService = 3
)

// Addresses are 10.D.B.N, where D is the number of the datacenter. Each registration gets a new one, so that an
// address tells how old an answer is.
const (
	presenceBlock = iota
	jobBlock
	newServiceBlock
	firstChangeBlock
)

func address(dc model.Datacenter, block, n int) netip.Addr {
	return netip.AddrFrom4([4]byte{10, byte(dc + 1), byte(block + n/256), byte(n)})
}

func datacenterOf(addr netip.Addr) model.Datacenter { return model.Datacenter(addr.As4()[1] - 1) }

// startWorkload changes the catalogs until ctx is done.
func (w *world) startWorkload(ctx context.Context, wg *sync.WaitGroup) {
	for dc := range w.layout.datacenters() {
		c := &changer{world: w, ctx: ctx, dc: dc}
		for _, service := range []string{"web", "pay", "api", "db"} {
			c.register(w.random, service, 1)
		}
		w.every(ctx, wg, changePause, c.step)
		w.startInstanceRenames(ctx, wg, dc)
	}
	w.every(ctx, wg, newServicePause, func(r *rand.Rand) { w.nextService(ctx, r) })
}

// startPrograms lets the program of each client report to its TTL check until ctx is done.
func (w *world) startPrograms(ctx context.Context, wg *sync.WaitGroup) {
	for _, m := range w.where(func(m *machine) bool { return !m.Server }) {
		w.every(ctx, wg, model.CheckTTL/4, func(*rand.Rand) { w.report(ctx, m) })
	}
}

// try sends a request that may fail because of a fault. The truth is read from the servers, so its outcome
// does not matter.
func (w *world) try(ctx context.Context, m *machine, method, path string, body any) []byte {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	reply, err := w.operate(ctx, m, method, path, body)
	if err != nil {
		w.log.Named("judge").Debug("a change has failed", zap.Error(err))
	}
	return reply
}

// report passes the TTL check of a machine's program.
func (w *world) report(ctx context.Context, m *machine) {
	w.mu.Lock()
	runs := m.agent != nil && !m.frozen && !m.programDown
	if runs {
		w.record.Reports[m.Checked] = append(w.record.Reports[m.Checked], w.now())
	}
	w.mu.Unlock()
	if runs {
		w.try(ctx, m, http.MethodPut, "/v1/agent/check/pass/job", nil)
	}
}

// nextService registers a new service in some datacenters, and removes the oldest one.
func (w *world) nextService(ctx context.Context, random *rand.Rand) {
	if w.paused.Load() || w.newNames.Load() == maxNewServices {
		return
	}
	n := int(w.newNames.Add(1))
	for dc := range w.layout.datacenters() {
		server, node := pick(random, w.servers(dc)), fmt.Sprintf("new-node%d", n%liveNewServices)
		w.try(ctx, server, http.MethodPut, "/v1/catalog/deregister", object{"Node": node})
		if random.IntN(2) == 0 {
			w.try(ctx, server, http.MethodPut, "/v1/catalog/register", object{
				"Node": node, "Address": "10.9.0.1",
				"Service": object{"Service": newService(n), "Address": address(dc, newServiceBlock, n)},
			})
		}
	}
}

// changer makes the changes in one datacenter.
type changer struct {
	*world
	ctx       context.Context
	dc        model.Datacenter
	addresses int
}

func (c *changer) newAddress() netip.Addr {
	c.addresses++
	return address(c.dc, firstChangeBlock, c.addresses)
}

func (c *changer) put(m *machine, path string, body any) { c.try(c.ctx, m, http.MethodPut, path, body) }

func (c *changer) step(random *rand.Rand) {
	if c.paused.Load() {
		return
	}
	anyone := pick(random, c.all(c.dc))
	service, place := pick(random, []string{"web", "web", "pay", "api", "db"}), random.IntN(placesPerService)
	// Failover needs datacenters without instances, so the services that have one are scarce in dc1.
	scarce := service != "web" && c.dc == dc1
	switch n := random.IntN(20); {
	case n == 0:
		c.toggleQuery(anyone)
	case n == 1:
		c.put(anyone, "/v1/catalog/register", object{"Node": passingNode, "Address": c.newAddress()})
	case n == 2:
		c.put(anyone, "/v1/catalog/deregister", object{"Node": passingNode})
	case n < 5, n >= 12 && !scarce:
		c.register(random, service, place)
	case n%2 == 0:
		c.fail(anyone, service, place)
	default:
		c.deregister(anyone, service, place)
	}
}

func instanceID(service string, place int) string { return fmt.Sprintf("%s-%d", service, place) }

func externalNode(place int) object {
	return object{"Node": fmt.Sprintf("external%d", place), "Address": "10.9.0.2"}
}

func (c *changer) register(random *rand.Rand, service string, place int) {
	c.registerAs(random, instanceID(service, place), service, place)
}

func (c *changer) registerAs(random *rand.Rand, id, service string, place int) {
	instance := object{
		"ID": id, "Address": c.newAddress(),
		"Tags": []string{pick(random, []string{"main", "spare"})}, "Meta": object{"version": pick(random, []string{"v1", "v2", "v2"})},
	}
	if place == 0 {
		instance["Name"], instance["Check"] = service, c.check(instance, object{"TTL": "24h"})
		c.put(c.clients(c.dc)[0], "/v1/agent/service/register", instance)
		return
	}
	instance["Service"] = service
	body := externalNode(place)
	body["Service"], body["Check"] = instance, c.check(instance, object{"Name": id, "ServiceID": id})
	c.put(pick(random, c.all(c.dc)), "/v1/catalog/register", body)
}

// check completes the passing check of an instance. A list of checks shows no addresses, so its readers find them in the notes.
func (c *changer) check(instance, check object) object {
	check["CheckID"], check["Status"] = instance["ID"], "passing"
	if c.layout.Listed {
		check["Notes"] = instance["Address"]
	}
	return check
}

func (c *changer) fail(through *machine, service string, place int) {
	id := instanceID(service, place)
	if place == 0 {
		c.put(c.clients(c.dc)[0], "/v1/agent/check/fail/"+id, nil)
		return
	}
	body := externalNode(place)
	body["Check"] = object{"CheckID": id, "Name": id, "ServiceID": id, "Status": "critical"}
	c.put(through, "/v1/catalog/register", body)
}

func (c *changer) deregister(through *machine, service string, place int) {
	if place == 0 {
		c.put(c.clients(c.dc)[0], "/v1/agent/service/deregister/"+instanceID(service, place), nil)
		return
	}
	body := externalNode(place)
	body["ServiceID"] = instanceID(service, place)
	c.put(through, "/v1/catalog/deregister", body)
}

// toggleQuery deletes passingQuery, or creates it if it does not exist.
func (c *changer) toggleQuery(through *machine) {
	var list []struct{ ID, Name string }
	if json.Unmarshal(c.try(c.ctx, through, http.MethodGet, "/v1/query", nil), &list) != nil {
		return
	}
	for _, q := range list {
		if q.Name == passingQuery {
			c.try(c.ctx, through, http.MethodDelete, "/v1/query/"+q.ID, nil)
			return
		}
	}
	c.try(c.ctx, through, http.MethodPost, "/v1/query", passingQueryDefinition())
}
