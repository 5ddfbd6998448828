package judge

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"time"

	"consul.internal/model/arrival"
	"consul.internal/model/catalog"
	"consul.internal/test/judge/model"
)

// This file has an operator who drains a node and waits for the arrival. After the exit code 0, R7 holds through the later faults.

const (
	// patched has two healthy instances in each datacenter, so its names never need the drained one.
	patched      = "patched"
	patchedBlock = 95
	// patchTime is the length of a drain, and waitTime the -timeout of its wait.
	patchTime, waitTime = 40 * time.Second, 15 * time.Second
	// rareLook is the number of seconds between two queries at an agent, on average. Frequent queries would renew its idle copies.
	rareLook = 8
)

// isPatchDrain reports whether d is this operator's drain. It covers no steered instance, and nobody else cancels it.
func isPatchDrain(d *catalog.Drain) bool { return d.Node() == fmt.Sprint(patched, 1) }

// waitScope is what the limit of R7 depends on.
type waitScope struct {
	members   []*machine
	rollbacks int // restores, and disks that were lost or put back
}

func (w *world) waitScope() (s waitScope) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, truth := range w.truth {
		s.rollbacks += truth.cluster + int(truth.epoch)
	}
	for _, m := range w.machines {
		s.rollbacks += m.resets
		if _, listed := w.truth[m.DC].catalog.Nodes[m.node]; listed && !m.departing && !m.spare.Load() && !w.forgotten[m.DC] {
			s.members = append(s.members, m)
		}
	}
	return s
}

// isOutsideWait reports whether the limit of R7 covers a machine's old answer.
func (w *world) isOutsideWait(m *machine, began, ended waitScope) bool {
	wasMember := slices.Contains(began.members, m) && slices.Contains(ended.members, m)
	return w.exempt(model.OutsideWait, !wasMember || w.waitScope().rollbacks != began.rollbacks)
}

func (w *world) startWaits(ctx context.Context, wg *sync.WaitGroup) {
	for dc := range w.layout.datacenters() {
		c := &changer{world: w, ctx: ctx, dc: dc}
		w.repeat(ctx, wg, w.generator(waitStream, int(dc)), 8*time.Second, func(r *rand.Rand) {
			if !w.paused.Load() {
				c.patch(r)
			}
		})
	}
}

// patch drains the first instance of patched, and judges the answers until the drain ends.
func (c *changer) patch(random *rand.Rand) {
	through := pick(random, c.all(c.dc))
	for _, n := range []int{2, 1} {
		service := object{"Service": patched, "Address": address(c.dc, patchedBlock, n)}
		body := object{"Node": fmt.Sprint(patched, n), "Address": "10.9.0.3", "Service": service}
		if c.try(c.ctx, through, http.MethodPut, "/v1/catalog/register", body) == nil {
			return
		}
	}
	for _, m := range c.active() {
		if random.IntN(2) == 0 {
			c.givesPatched(m)
		}
	}
	began := c.waitScope()
	var d catalog.Drain
	order := object{"Node": fmt.Sprint(patched, 1), "For": patchTime.String()}
	if json.Unmarshal(c.try(c.ctx, through, http.MethodPut, "/v1/drain", order), &d) != nil {
		return
	}
	state := c.awaitArrival(through, d.ID)
	c.count(&c.counts.Commands, "drain -wait: "+string(state))
	if state == arrival.Arrived {
		c.note("        the drain of %s in %s has arrived", d.Node(), c.dc)
		c.demandArrival(random, d.Until, began)
	}
	c.rest(c.ctx, time.Until(d.Until))
}

func (c *changer) awaitArrival(through *machine, id string) arrival.State {
	ctx, cancel := context.WithTimeout(c.ctx, waitTime)
	defer cancel()
	last := arrival.Report{State: arrival.Degraded}
	for !last.Final && c.rest(ctx, 250*time.Millisecond) {
		if reply, err := c.operate(ctx, through, http.MethodGet, arrival.DrainPath+id+"?id=operator", nil); err == nil {
			_ = json.Unmarshal(reply, &last) // the state stays degraded otherwise
		}
	}
	return last.State
}

// demandArrival asks the agents now and then, and each one soon after a restart.
func (c *changer) demandArrival(random *rand.Rand, until time.Time, began waitScope) {
	ended, arrived, seen := c.waitScope(), c.now(), map[*machine]*Agent{}
	for _, m := range c.machines {
		seen[m] = c.running(m)
	}
	for time.Now().Before(until) && c.rest(c.ctx, time.Second) {
		for _, m := range c.active() {
			if c.running(m) == seen[m] && random.IntN(rareLook) > 0 {
				continue
			}
			seen[m] = c.running(m)
			c.count(&c.counts.Forms, "after a wait")
			if name := c.givesPatched(m); name != "" && time.Now().Before(until) && c.ctx.Err() == nil && !c.isOutsideWait(m, began, ended) {
				c.world.fail(Failure{R7, fmt.Sprintf("at %s %s gives the drained instance for %s, although the wait has ended with 0 at %s\n%s",
					model.Clock(c.now()), m, name, model.Clock(arrived), c.timeline(nil, arrived-waitTime, c.now()))})
			}
		}
	}
}

// givesPatched returns a name for which an agent gives the first instance of patched, or "".
func (c *changer) givesPatched(m *machine) (name string) {
	for _, label := range []string{patched + ".service", "geo-" + patched + ".query"} {
		a := model.Answer{Name: c.namer(m.DC).in(c.dc, "", label, model.Target{})}
		if agent := c.running(m); agent != nil && dig(agent, &a) == nil && slices.Contains(a.Addrs, address(c.dc, patchedBlock, 1)) {
			name = a.Name.Text
		}
	}
	return name
}
