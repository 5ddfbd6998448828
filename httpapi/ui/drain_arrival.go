package ui

import (
	"cmp"
	"time"

	"consul.internal/model/arrival"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
)

type drainArrivalData struct {
	*arrival.Report
	Drain   *catalog.Drain
	Shown   []arrival.Gap
	More    int
	Back    string
	TTLEnds string
}

// drainArrival asks the agents once about the drain whose ID is in ?arrival. The page does not refresh itself, because asking wakes
// every agent.
func drainArrival(c *call, pg *page) error {
	pg.template, pg.static = "drain_arrival", true
	active, at, err := findDrain(c, c.q.Get("arrival"))
	if err = cmp.Or(c.unblocked(arrival.DrainPath+c.q.Get("arrival")), err); err != nil {
		return err
	}
	r, err := rpc.Call(c.r.Context(), c.Caller, rpc.DrainArrival, &rpc.DrainArrivalRequest{Target: c.current().Target, ID: active[at].ID})
	if err != nil {
		return err
	}
	shown := r.Gaps[:min(len(r.Gaps), itemsPerPage)]
	pg.Title = "Arrival of the drain of " + active[at].Selection()
	pg.Data = &drainArrivalData{
		Report: r, Drain: active[at], Shown: shown, More: len(r.Gaps) - len(shown), Back: c.afterDrain(c.q),
		TTLEnds: time.Now().Add(time.Duration(r.TTLSeconds) * time.Second).UTC().Format(time.DateTime + " MST"),
	}
	return nil
}
