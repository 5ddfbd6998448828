package ui

import (
	"cmp"
	"math"
	"slices"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/rpc"
)

// dot marks a datacenter on the 400x260 map. The selected datacenter is at the center.
type dot struct {
	Name, Link string
	X, Y, TX   float64
	Here       bool
	RTT        time.Duration
	Known      bool
}

type rttCell struct {
	RTT   time.Duration
	Known bool
	Same  bool
	Level string // CSS class that sets the cell's color
}

type datacentersData struct {
	Dots    []dot
	Names   []string
	Rows    []datacenterRow
	Farther int // number of datacenters that are not on the map
}

type datacenterRow struct {
	Name    string
	Link    string
	Here    bool
	Servers int
	Cells   []rttCell
}

const (
	// mapSize is the maximum number of datacenters shown on the map and in the table.
	mapSize = 24
	// datacentersInterval and serversInterval are the polling intervals for data that does not
	// support blocking queries.
	datacentersInterval = 5 * time.Second
	serversInterval     = 2 * time.Second
)

// medianRTT returns the median round-trip time between the servers of two datacenters.
func medianRTT(a, b []*catalog.NodeCoordinate) (time.Duration, bool) {
	var all []float64
	for _, x := range a {
		for _, y := range b {
			if x != y && x.Coord != nil && y.Coord != nil && len(x.Coord.Vec) == len(y.Coord.Vec) {
				all = append(all, x.Coord.Distance(y.Coord))
			}
		}
	}
	if len(all) == 0 {
		return 0, false
	}
	slices.Sort(all)
	return time.Duration(all[len(all)/2] * float64(time.Second)), true
}

// datacenters loads the round-trip times between datacenters.
func datacenters(c *call, pg *page) error {
	pg.Title, pg.interval = "Datacenters", datacentersInterval
	d := &datacentersData{}
	pg.Data = d
	out, err := rpc.Call(c.r.Context(), c.Caller, rpc.CoordinateDatacenters,
		&rpc.CoordinateDatacentersRequest{Target: rpc.Target{Token: c.target().Token}})
	if err != nil {
		return err
	}
	places := map[string][]*catalog.NodeCoordinate{}
	for _, dc := range out.Datacenters {
		places[dc.Datacenter] = append(places[dc.Datacenter], dc.Coordinates...)
	}
	names := c.datacenters(c)
	far := func(name string) (time.Duration, bool) { return medianRTT(places[c.dc], places[name]) }
	slices.SortStableFunc(names, func(a, b string) int {
		x, _ := far(a)
		y, _ := far(b)
		return cmp.Or(boolFirst(a == c.dc, b == c.dc), cmp.Compare(x, y), cmp.Compare(a, b))
	})
	if len(names) > mapSize {
		names, d.Farther = names[:mapSize], len(names)-mapSize
	}
	d.Names = names
	var longest time.Duration
	for _, name := range names {
		t, _ := far(name)
		longest = max(longest, t)
	}
	for i, name := range names {
		row := datacenterRow{Name: name, Link: c.link(name, "services"), Here: name == c.dc, Servers: len(places[name])}
		for _, other := range names {
			t, ok := medianRTT(places[name], places[other])
			row.Cells = append(row.Cells, rttCell{t, ok, name == other, rttLevel(t)})
		}
		d.Rows = append(d.Rows, row)
		t, ok := far(name)
		one := dot{Name: name, Link: row.Link, Here: row.Here, RTT: t, Known: ok, X: 200, Y: 130}
		if i > 0 {
			// A square-root scale spreads out nearby datacenters and keeps distant ones on the map.
			away := 0.35 + 0.65*math.Sqrt(float64(t)/float64(max(longest, 1)))
			angle := 2*math.Pi*float64(i-1)/float64(len(names)-1) - math.Pi/2 + 0.6
			one.X, one.Y = 200+150*away*math.Cos(angle), 130+92*away*math.Sin(angle)
		}
		d.Dots = append(d.Dots, one)
	}
	return nil
}

func boolFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

// rttLevel returns the CSS class for a round-trip time. The classes roughly correspond to the
// same site, the same country, the same continent, and beyond.
func rttLevel(t time.Duration) string {
	switch {
	case t < 5*time.Millisecond:
		return "near"
	case t < 40*time.Millisecond:
		return "mid"
	case t < 120*time.Millisecond:
		return "far"
	}
	return "away"
}
