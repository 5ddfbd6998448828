package judge

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"consul.internal/test/judge/model"
)

// This file has the readers of the steered port. They poll and block as proxies do.

const (
	steeredPort = 8510
	// pollPause and listPause are the mean pauses between an agent's reads of names, and of lists.
	pollPause, listPause = 500 * time.Millisecond, 2 * time.Second
	// wakeLimit is how late a blocked request may learn of staleness and of a lost datacenter (docs/reference/api.md).
	wakeLimit = time.Second

	servicesPath, statePath = "/v1/catalog/services", "/v1/health/state/any"
)

// portRead is a request to the steered port, with the names that are judged by its reply.
type portRead struct {
	path  string
	names []*model.Name
}

// onPort returns a DNS name of a service as a route of the port shows it.
func onPort(route model.Route, path, service string, dns *model.Name) *model.Name {
	name := *dns
	name.Route, name.Service, name.Twin, name.SRV = route, service, dns.ID(), dns.Mode == model.Steered
	name.Text, name.Form = path, "port, "+dns.Form
	if route.IsList() {
		name.Text, name.Form = service+" in "+path, "port, "+path
	}
	return &name
}

// healthRead returns the request that means the same as a DNS name of the form [tag.]name.service[.datacenter].consul.
func healthRead(dns *model.Name) portRead {
	service, rest, _ := strings.Cut(dns.Text, ".service.")
	query := url.Values{}
	if tag, name, tagged := strings.Cut(service, "."); tagged {
		query.Set("tag", tag)
		service = name
	}
	if dc, spelled := strings.CutSuffix(rest, ".consul."); spelled {
		query.Set("dc", dc)
	}
	path := (&url.URL{Path: "/v1/health/service/" + service, RawQuery: query.Encode()}).String()
	name := onPort(model.HealthRoute, path, service, dns)
	name.WithDC = query.Has("dc")
	return portRead{path, []*model.Name{name}}
}

// hasHealthRead reports whether the port has a request for a DNS name.
func hasHealthRead(dns *model.Name) bool {
	return dns.Mode == model.InOrder && !dns.Query && len(dns.Targets) > 0 && dns.Targets[0].Service != ""
}

// plain returns the DNS name of a service, without a tag and a datacenter.
func (n namer) plain(service string) *model.Name {
	for _, name := range n.regular() {
		if name.Text == service+".service.consul." {
			return name
		}
	}
	return n.in(n.own, "service", service+".service", model.Target{Service: service})
}

func (n namer) listRead(route model.Route, path string, services ...string) portRead {
	read := portRead{path: path}
	for _, service := range services {
		read.names = append(read.names, onPort(route, path, service, n.plain(service)))
	}
	return read
}

// stateRead judges the services whose checks have the address of their instance; see changer.check.
func (n namer) stateRead() portRead {
	return n.listRead(model.StateRoute, statePath, "web", "pay", "api", "db", "old")
}

// servicesRead judges some lasting names, and those that come and go around the newest service.
func (n namer) servicesRead(newest int) portRead {
	read := n.listRead(model.ServicesRoute, servicesPath, model.PresenceService, "none", "old")
	for number := max(newest-liveNewServices-1, 1); number <= min(newest+1, maxNewServices); number++ {
		read.names = append(read.names, onPort(model.ServicesRoute, servicesPath, newService(number), n.plainNew(number)))
	}
	return read
}

// plainNew is plain for a service of newService.
func (n namer) plainNew(number int) *model.Name {
	var failover []model.Datacenter
	if number%2 == 1 {
		failover = n.failoverList()
	}
	return n.across(failover, model.InOrder, "", newService(number)+".service", model.Target{Service: newService(number)})
}

// listedRemotely returns the names in a datacenter's lists that may need other datacenters. It includes only two of the new
// services, because one of the two is always empty everywhere, and so needs every datacenter.
func (w *world) listedRemotely(dc model.Datacenter) []*model.Name {
	n := w.namer(dc)
	names := []*model.Name{n.plain("pay"), n.plain("api"), n.plain("old"), n.plainNew(1), n.plainNew(maxNewServices - 1)}
	if w.layout.Steered {
		names = append(names, slices.DeleteFunc(n.steered(), func(name *model.Name) bool { return name.Spelled })...)
	}
	return names
}

// localRead asks for a name with a failover, which a local token does not get.
func (n namer) localRead() portRead {
	read := healthRead(n.in(n.own, "local token", "pay.service", model.Target{Service: "pay"}))
	name := read.names[0]
	name.Text, name.Twin, name.LocalToken = name.Text+" with a local token", "", true
	name.WithFailover = n.plain("pay")
	return read
}

func localReaderToken(dc model.Datacenter) string {
	return fmt.Sprintf("00000000-0000-4000-9000-%08dcccc", dc)
}

// hasLocalReaders reports whether some readers use local tokens, which need the replication of tokens.
func (l *Layout) hasLocalReaders() bool { return l.Proxied && l.Replicates }

func (w *world) createLocalReader(dc model.Datacenter) {
	w.must(w.servers(dc)[0], http.MethodPut, "/v1/acl/token", object{
		"SecretID": localReaderToken(dc), "Local": true, "TemplatedPolicies": []object{{"TemplateName": "builtin/dns"}},
	})
}

// startReaders reads the names of startAskers on every agent's steered port until ctx is done.
func (w *world) startReaders(ctx context.Context, wg *sync.WaitGroup) {
	for _, m := range w.machines {
		n, random := w.namer(m.DC), w.generator(readerStream, m.index)
		var reads []portRead
		for _, name := range n.regular() {
			if hasHealthRead(name) {
				reads = append(reads, healthRead(name))
			}
		}
		if w.layout.hasLocalReaders() {
			reads = append(reads, n.localRead())
		}
		blocked := healthRead(n.plain(pick(random, []string{"web", "pay", "api", "old"})))
		w.block(ctx, wg, m, func() portRead { return blocked })
		w.repeat(ctx, wg, random, pollPause, func(r *rand.Rand) {
			if rare := n.rare(r, int(w.newNames.Load())); hasHealthRead(rare) && r.IntN(3) == 0 {
				w.poll(ctx, m, healthRead(rare))
			} else {
				w.poll(ctx, m, pick(r, reads))
			}
		})
		if w.layout.Listed {
			w.startListReaders(ctx, wg, m)
		}
	}
}

// startListReaders lets a third of the agents poll the lists, and a third block on them. A list subscribes its agent to every
// name, so only the other agents still have cold lookups.
func (w *world) startListReaders(ctx context.Context, wg *sync.WaitGroup, m *machine) {
	n := w.namer(m.DC)
	services := func() portRead { return n.servicesRead(int(w.newNames.Load())) }
	switch (w.opts.Plan.Seed + uint64(m.index)) % 3 {
	case 0:
		w.repeat(ctx, wg, w.generator(listStream, m.index), listPause, func(*rand.Rand) {
			w.poll(ctx, m, services())
			w.poll(ctx, m, n.stateRead())
		})
	case 1:
		w.block(ctx, wg, m, services)
		w.block(ctx, wg, m, n.stateRead)
	}
}

// startSteeredReaders is like startReaders for the names of startSteeredAskers.
func (w *world) startSteeredReaders(ctx context.Context, wg *sync.WaitGroup) {
	for _, m := range w.machines {
		n := w.namer(m.DC)
		var reads []portRead
		for _, name := range n.steered() {
			if first := name.Targets[0]; name.Spelled && first.DC == m.DC { // the port ignores ?dc with the own datacenter
				text := name.Text
				name = n.open("steered, with the own datacenter", "", first)
				name.Text = text
			}
			reads = append(reads, healthRead(name))
		}
		w.block(ctx, wg, m, func() portRead { return reads[0] })
		w.repeat(ctx, wg, w.generator(steeredReaderStream, m.index), pollPause, func(r *rand.Rand) { w.poll(ctx, m, pick(r, reads)) })
	}
}

// poll records the reply to one request.
func (w *world) poll(ctx context.Context, m *machine, read portRead) {
	if reply := w.fetch(ctx, m, read, nil); reply != nil {
		w.recordReply(m, read, reply, reply.asked)
	}
}

// block follows a path with blocking queries until ctx is done. A proxy uses the last reply for as long as its next request
// blocks. So that reply is judged again each second, and a missed wake-up shows as an old answer.
func (w *world) block(ctx context.Context, wg *sync.WaitGroup, m *machine, read func() portRead) {
	var held atomic.Pointer[portReply]
	record := func(reply *portReply) {
		blocked := portRead{}
		for _, polled := range read().names {
			name := *polled
			name.Text, name.Form = name.Text+", blocked", name.Form+", blocked"
			blocked.names = append(blocked.names, &name)
		}
		since := reply.asked
		if reply.status == http.StatusOK {
			since = max(since, w.now()-wakeLimit)
		}
		w.recordReply(m, blocked, reply, since)
	}
	wg.Go(func() {
		for pause := pollPause; w.rest(ctx, pause); {
			reply := w.fetch(ctx, m, read(), held.Load())
			if reply != nil {
				record(reply)
			}
			pause = time.Millisecond
			if reply == nil || reply.status != http.StatusOK {
				reply, pause = nil, pollPause
			}
			held.Store(reply)
		}
	})
	wg.Go(func() {
		for w.rest(ctx, time.Second) {
			if reply := held.Load(); reply != nil {
				record(reply)
			}
		}
	})
}
