package judge

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"time"

	"consul.internal/test/judge/model"
)

// This file has readers with ?cached, whose token is not the DNS token. A reply from memory must be as recent as its Age says.

const (
	cachedService = "web"
	// pushLimit is how late a change may reach an agent that counts as current, and so adds to the Age (R3).
	pushLimit = 2 * time.Second
	// afterRestore is how long the former state may stay in the replies.
	afterRestore = time.Minute
)

type cachedCheck struct{ Status string }

func (w *world) startCachedReaders(ctx context.Context, wg *sync.WaitGroup) {
	for _, m := range w.machines {
		w.repeat(ctx, wg, w.generator(cachedStream, m.index), time.Second, func(r *rand.Rand) {
			// A server answers for its own datacenter from its state.
			if dc := model.Datacenter(r.IntN(int(w.layout.datacenters()))); !w.paused.Load() && (!m.Server || dc != m.DC) {
				w.readCached(ctx, m, dc)
			}
		})
	}
}

func (w *world) readCached(ctx context.Context, m *machine, dc model.Datacenter) {
	agent, asked := w.running(m), w.now()
	if agent == nil {
		return
	}
	reply := request(ctx, agent, mayAll.secret(), http.MethodGet, fmt.Sprintf("/v1/health/service/%s?cached&dc=%s", cachedService, dc), nil)
	header := reply.Header()
	age, err := strconv.Atoi(header.Get("Age"))
	confirmed := header.Get("X-Cache") == "HIT" && header.Get("X-Consul-Knownleader") == "true"
	if err != nil || !confirmed || header.Get("X-Consul-Results-Filtered-By-Acls") != "" {
		return
	}
	var instances []struct {
		Service struct{ Address netip.Addr }
		Checks  []cachedCheck
	}
	if err := json.Unmarshal(reply.Body.Bytes(), &instances); err != nil {
		w.fail(Failure{Cached, fmt.Sprintf("%s has answered a cached read with %s: %v", m, reply.Body, err)})
	}
	var got []netip.Addr
	for _, i := range instances {
		if !slices.Contains(i.Checks, cachedCheck{"critical"}) {
			got = append(got, i.Service.Address)
		}
	}
	since := asked - time.Duration(age+1)*time.Second - pushLimit - w.layout.farRoundTrip()
	if states := w.catalogsSince(dc, since); len(states) > 0 {
		w.countJudged(Cached)
		if slices.SortFunc(got, netip.Addr.Compare); !wasTrue(got, states) {
			w.fail(Failure{Cached, fmt.Sprintf("at %s, %s has answered %s of %s from memory with %v and the Age %d, which was not true then\n%s",
				model.Clock(asked), m, cachedService, dc, got, age, w.timeline(nil, since, w.now()))})
		}
	}
}

// catalogsSince returns the states that a datacenter has had since a time. It returns nil if a restore or a second history is near.
func (w *world) catalogsSince(dc model.Datacenter, since time.Duration) []model.Catalog {
	w.stillness.mu.Lock()
	forked := w.stillness.permits[dc] != nil
	w.stillness.mu.Unlock()
	w.mu.Lock()
	defer w.mu.Unlock()
	all := w.record.Catalogs[dc]
	if forked || slices.ContainsFunc(all, func(c model.Catalog) bool { return c.Restored && c.At > since-afterRestore }) {
		return nil
	}
	first := len(all)
	for first > 0 && all[first-1].At > since {
		first--
	}
	return slices.Clone(all[max(first-1, 0):])
}

// wasTrue reports whether one of the states has the sorted addresses. A batch may hide the state that had them.
func wasTrue(got []netip.Addr, states []model.Catalog) bool {
	return slices.ContainsFunc(states[1:], func(c model.Catalog) bool { return c.Batch }) || slices.ContainsFunc(states, func(c model.Catalog) bool {
		var healthy []netip.Addr
		for _, i := range c.Healthy[cachedService] {
			healthy = append(healthy, i.Addr)
		}
		slices.SortFunc(healthy, netip.Addr.Compare)
		return slices.Equal(got, healthy)
	})
}
