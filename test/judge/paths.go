package judge

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"time"

	"consul.internal/test/judge/model"
	"consul.internal/test/lab"
	"consul.internal/test/memnet"
)

// This file has the far and the narrow uplink of a datacenter, and the episode that checks calls across them (G18).

const (
	pathUsed = "path in use"
	// lostLine begins the warning of an agent that passes over a datacenter.
	lostLine = "a datacenter is lost"

	largeValue = 500_000 // bytes
	// The episode makes farWrites small writes on a far path.
	farWrites  = 200
	writePause = 200 * time.Millisecond
)

// remote returns the datacenters with a far or narrow uplink, of which there is at most one.
func (l *Layout) remote() []model.Datacenter { return slices.Concat(l.Far, l.Narrow) }

func hasUplink(l *Layout) bool { return len(l.remote()) > 0 }

// farRoundTrip returns the round trip of the far uplink, or 0 if there is none.
func (l *Layout) farRoundTrip() time.Duration {
	if len(l.Far) == 0 {
		return 0
	}
	return lab.Far().RoundTrip
}

// isTransit reports whether links lead through a datacenter. Calls between two others would cross its uplink twice, which G18 does
// not cover.
func (l *Layout) isTransit(dc model.Datacenter) bool { return linked(l) && three(l) && dc == l.Hub }

// pathKinds lists the episode with which a plan with an uplink begins.
func pathKinds() []kind { return []kind{{pathUsed, episode, 1, hasUplink, whole((*world).usePath)}} }

// drawUplink gives a far or a narrow uplink to a third of the plans with several datacenters. It has its own generator, as
// drawReaders has.
func (p *Plan) drawUplink() {
	r, l := rand.New(rand.NewPCG(p.Seed, 5)), &p.Layout
	if !several(l) || r.IntN(3) > 0 {
		return
	}
	dc := model.Datacenter(r.IntN(len(l.Servers)))
	if l.isTransit(dc) {
		dc = pick(r, l.Linked)
	}
	// The askers and their changes take half of a narrow line between two datacenters, and all of it among three.
	if overloads := l.Asked && three(l); r.IntN(2) == 0 || overloads {
		l.Far = []model.Datacenter{dc}
	} else {
		l.Narrow = []model.Datacenter{dc}
	}
	p.Rounds = slices.Insert(p.Rounds, 0, Round{Focus: dc, Steps: []Step{{Kind: pathUsed, Seed: r.Uint32()}}})
}

// shapeUplink changes the paths of the layout's far or narrow datacenter. The others keep their order by distance from it.
func (w *world) shapeUplink() {
	for _, dc := range w.layout.Far {
		far := lab.Far().Rule()
		extra := far.Delay - w.paths[dc][0].Delay
		for other := range w.layout.datacenters() {
			extra = min(extra, far.Delay-w.paths[dc][other].Delay)
		}
		w.record.Uplinks[dc] = model.FarUplink()
		w.eachPath(dc, func(out, in *memnet.Rule) {
			out.Delay, out.Loss = out.Delay+extra, far.Loss
			*in = *out
		})
	}
	for _, dc := range w.layout.Narrow {
		up, down := lab.Narrow().Rule().Line, lab.Narrow().Rule().Line
		w.record.Uplinks[dc] = model.NarrowUplink()
		w.eachPath(dc, func(out, in *memnet.Rule) { out.Line, in.Line = up, down })
	}
}

// eachPath calls change with both directions between dc and each other datacenter.
func (w *world) eachPath(dc model.Datacenter, change func(out, in *memnet.Rule)) {
	for other := range w.layout.datacenters() {
		if other != dc {
			change(&w.paths[dc][other], &w.paths[other][dc])
		}
	}
}

// usePath calls across the uplink without any fault. No datacenter may be lost meanwhile.
func (w *world) usePath() {
	from, to := w.layout.Hub, w.layout.remote()[0] // a branch may not write to others
	if from == to {
		to = (from + 1) % w.layout.datacenters()
	}
	m, lost := pick(w.random, w.all(from)), w.losses.Load()
	w.note("COMMAND %s calls %s", m, to)
	if len(w.layout.Far) > 0 {
		w.askNewQuery(m, to)
		failed := w.writeDuring(m, to, func() { time.Sleep(farWrites * writePause) })
		w.countWrites(farWrites, len(failed))
		if len(failed) > writesInSpell() {
			w.abort(G18, "%d of %d forwarded writes have failed on a far path, such as: %v", len(failed), farWrites, failed[0])
		}
	} else {
		var err error
		failed := w.writeDuring(m, to, func() { err = w.sendLargeValue(m, to, w.freeRate()) })
		if err != nil {
			w.abort(G18, "%v", err)
		}
		if len(failed) > 0 {
			w.abort(G18, "%d small writes have failed beside a large value, such as: %v", len(failed), failed[0])
		}
	}
	if n := w.losses.Load() - lost; n > 0 {
		w.abort(G18, "agents have declared a healthy datacenter lost %d times", n)
	}
}

// askNewQuery asks for a prepared query of another datacenter that no asker uses. The askers' first lookups all come so soon after a
// start that no answer is demanded.
func (w *world) askNewQuery(m *machine, dc model.Datacenter) {
	if w.layout.Asked {
		var again sync.WaitGroup
		defer again.Wait()
		w.ask(w.t.Context(), &again, m, asQuery(w.namer(m.DC).in(dc, "query with Near", "near-q.query", model.Target{Service: "web"})))
	}
}

// writeDuring makes small writes to a datacenter until do returns, and returns the errors.
func (w *world) writeDuring(m *machine, dc model.Datacenter, do func()) (failed []error) {
	ctx, stop := context.WithCancel(w.t.Context())
	var writing sync.WaitGroup
	var mu sync.Mutex
	writing.Go(func() {
		for w.rest(ctx, writePause) {
			writing.Go(func() {
				if _, err := w.operate(w.t.Context(), m, http.MethodPut, "/v1/kv/probe?dc="+dc.String(), nil); err != nil {
					mu.Lock()
					defer mu.Unlock()
					failed = append(failed, err)
				}
			})
		}
	})
	do()
	stop()
	writing.Wait()
	return failed
}

// freeRate measures the bits per second that the workload leaves in the busier direction of the narrow uplink. It counts at least a
// quarter of the line, so that a transfer always has a deadline.
func (w *world) freeRate() int {
	const seconds = 5
	site := w.all(w.layout.Narrow[0])
	outBefore, inBefore := w.carried(site, w.others(site)), w.carried(w.others(site), site)
	time.Sleep(seconds * time.Second)
	used := 8 * int(max(w.carried(site, w.others(site))-outBefore, w.carried(w.others(site), site)-inBefore)) / seconds
	w.note("        the workload uses %d kbit/s", used/1000)
	return max(lab.Narrow().Rate-used, lab.Narrow().Rate/4)
}

// carried returns the bytes that some machines have sent to others so far.
func (w *world) carried(from, to []*machine) (bytes int64) {
	for _, a := range from {
		for _, b := range to {
			bytes += w.net.Counters(a.ip, b.ip).WireBytes()
		}
	}
	return bytes
}

// sendLargeValue writes and reads a value in a datacenter. Each call gets twice the time that the bytes need at a rate, plus five seconds.
func (w *world) sendLargeValue(m *machine, dc model.Datacenter, rate int) error {
	limit := 2*largeValue*8*time.Second/time.Duration(rate) + 5*time.Second
	path, value := "/v1/kv/large?raw&dc="+dc.String(), make([]byte, largeValue)
	for i := range value {
		value[i] = byte(w.random.Uint32())
	}
	timed := func(method string, body []byte) ([]byte, error) {
		ctx, cancel := context.WithTimeout(w.t.Context(), limit)
		defer cancel()
		began := w.now()
		reply, err := w.operate(ctx, m, method, path, body)
		if err != nil {
			return nil, fmt.Errorf("a value of %d bytes may take %v, and has failed after %v: %w", largeValue, limit, w.now()-began, err)
		}
		w.note("        %s %s has taken %v", method, path, w.now()-began)
		return reply, nil
	}
	if _, err := timed(http.MethodPut, value); err != nil {
		return err
	}
	got, err := timed(http.MethodGet, nil)
	if err == nil && !bytes.Equal(got, value) {
		return errors.New("the large value differs from the one that was written")
	}
	if err == nil {
		_, err = timed(http.MethodDelete, nil) // the frequent snapshots stay small
	}
	return err
}
