package judge

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"consul.internal/model/lookups"
	"consul.internal/test/judge/model"
)

// Members seldom look a service up, and an operator asks for its users. The report must list each of them, or have a
// gap that covers it.

const (
	retired      = "retired"
	retiredQuery = "geo-" + retired
	longestSince = 40 * time.Second // of a report
)

// lookup is the last use of a datacenter's service retired at a machine.
type lookup struct {
	at     time.Time
	agent  *Agent
	resets int  // of the machine's disk
	query  bool // it has used the prepared query
}

func (w *world) startLookups(ctx context.Context, wg *sync.WaitGroup) {
	for dc := range w.layout.datacenters() {
		c, asked := &changer{world: w, ctx: ctx, dc: dc}, map[*machine]lookup{}
		var used time.Time
		w.repeat(ctx, wg, w.generator(lookupStream, int(dc)), 3*time.Second, func(r *rand.Rand) {
			if !w.paused.Load() {
				c.useRetired(r, asked)
				used = time.Now()
			}
			if time.Since(used) < longestSince { // the workload pauses when the faults end, and only then can all agents answer
				c.demandUsers(r, asked)
			}
		})
	}
}

// useRetired looks the service up at some machines. A lookup that fails counts too. After a restart it pauses at that machine, because
// a new lookup would hide the loss of the former one.
func (c *changer) useRetired(random *rand.Rand, asked map[*machine]lookup) {
	service := object{"Service": retired, "Address": address(c.dc, patchedBlock, 3)}
	c.try(c.ctx, pick(random, c.all(c.dc)), http.MethodPut, "/v1/catalog/register", object{"Node": retired, "Address": "10.9.0.3", "Service": service})
	for range 3 {
		m, label := pick(random, c.active()), pick(random, []string{retired + ".service", retiredQuery + ".query"})
		a := model.Answer{Name: c.namer(m.DC).in(c.dc, "", label, model.Target{})}
		l := lookup{time.Now(), c.running(m), c.resetsOf(m), strings.HasPrefix(label, retiredQuery)}
		if last := asked[m]; l.agent == nil || (l.agent != last.agent && time.Since(last.at) < longestSince) {
			continue
		}
		if dig(l.agent, &a) == nil && (a.Failed || len(a.Addrs) > 0) {
			asked[m] = l
		}
	}
}

func (c *changer) demandUsers(random *rand.Rand, asked map[*machine]lookup) {
	began, since := c.waitScope(), between(random, 5*time.Second, longestSince).Truncate(time.Second)
	path := fmt.Sprintf("%s?name=%s.service.%s&since=%v", lookups.Path, retired, c.dc, since)
	reply, err := c.operate(c.ctx, pick(random, c.all(c.dc)), http.MethodGet, path, nil)
	var r lookups.Report
	if err != nil || json.Unmarshal(reply, &r) != nil {
		c.count(&c.counts.Commands, "lookups: unknown")
		return
	}
	c.count(&c.counts.Commands, fmt.Sprint("lookups: complete is ", r.Complete))
	for _, m := range c.machines {
		l, ok := asked[m]
		listed := slices.ContainsFunc(r.Users, func(u lookups.User) bool {
			return c.isNodeOf(m, u) && !strings.HasPrefix(u.Name, lookups.Any) && u.Last.After(l.at.Add(-2*time.Second))
		})
		used := ok && time.Since(l.at) < since && !c.isInGap(m, l, r.Unknown)
		if used && listed {
			c.countJudged(Lookups)
		}
		if used && !listed && !c.isOutsideReport(m, l, began) && (!l.query || !c.lacksQuery(random)) {
			c.world.fail(Failure{Lookups, fmt.Sprintf("at %s a report omits that %s has asked for %s of %s %v ago: %s\n%s",
				model.Clock(c.now()), m, retired, c.dc, time.Since(l.at), reply, c.timeline(nil, c.now()-since, c.now()))})
		}
	}
}

// isInGap reports whether one of the gaps may concern a lookup at a machine.
func (w *world) isInGap(m *machine, l lookup, gaps []lookups.Gap) bool {
	return slices.ContainsFunc(gaps, func(g lookups.Gap) bool {
		if g.Cause == lookups.FailedQuery { // most reports have it, because other names of the template fail
			return l.query
		}
		return g.Agents == 0 || len(g.Nodes) < g.Agents || slices.ContainsFunc(g.Nodes, func(node string) bool {
			return w.isNodeOf(m, lookups.User{Datacenter: g.Datacenter, Node: node})
		})
	})
}

// isOutsideReport reports whether a report may omit a lookup. A machine that goes while the agents are asked has no excuse.
func (w *world) isOutsideReport(m *machine, l lookup, began waitScope) bool {
	return w.exempt(model.OutsideWait, !slices.Contains(began.members, m) || w.resetsOf(m) != l.resets)
}

func (w *world) isNodeOf(m *machine, u lookups.User) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return u.Datacenter == m.DC.String() && strings.EqualFold(u.Node, m.node)
}

func (w *world) resetsOf(m *machine) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return m.resets
}

// lacksQuery reports whether the datacenter has lost the prepared query with its data. A report has only the names that lead to the
// service today (docs/guides/retire.md).
func (c *changer) lacksQuery(random *rand.Rand) bool {
	_, err := c.operate(c.ctx, pick(random, c.servers(c.dc)), http.MethodGet, "/v1/query/"+retiredQuery+"/explain", nil)
	return err != nil && strings.Contains(err.Error(), ": 404 ")
}
