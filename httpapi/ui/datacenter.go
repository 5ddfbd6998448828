package ui

import (
	"fmt"
	"slices"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/model/condition"
	"consul.internal/rpc"
)

const (
	// sitesShown is the maximum number of datacenters in the federation diagram and its table.
	sitesShown = 128
	// fanSize is the maximum number of remote datacenters that the diagram draws as a single column. With more, it uses a grid.
	fanSize = 6
	// matrixSize is the maximum number of datacenters for which the page shows the matrix of round-trip times.
	matrixSize = 12
	// linksShown is the maximum number of server links, and of problems, that a page lists.
	linksShown = 24
	// datacentersInterval and serversInterval are the polling intervals for data that does not
	// support blocking queries.
	datacentersInterval = 5 * time.Second
	serversInterval     = 2 * time.Second
)

type datacentersData struct {
	*federation
	Shown, Remote []*site // Remote is Shown without the diagram's central datacenter (Hub)
	Farther       int     // number of datacenters that are not shown
	Fan           []curve // nil if the diagram is a grid
	Matrix        [][]time.Duration
	linkLists
}

// curve is the SVG line from the diagram's central datacenter to a remote datacenter, on a 100 by 100 canvas.
type curve struct {
	wire
	Line string
}

// linkLists is the data of the template "links".
type linkLists struct {
	Rows                    []condition.ServerLink
	Faults                  []string
	MoreLinks, MoreProblems int
}

// linkLists returns the server links and problems that involve the given datacenter. For f.Hub it returns all links and problems.
func (f *federation) linkLists(c *call, of *site) (l linkLists) {
	for _, link := range f.Links {
		if of.Here || link.Datacenter == of.Name {
			l.Rows = append(l.Rows, link)
		}
	}
	for _, p := range f.Problems {
		if of.Here || p.Datacenter == of.Name {
			l.Faults = append(l.Faults, shorten(p.String(), 2*outputShort))
		}
	}
	most := c.limit(linksShown)
	l.MoreLinks, l.Rows = max(0, len(l.Rows)-most), l.Rows[:min(most, len(l.Rows))]
	l.MoreProblems, l.Faults = max(0, len(l.Faults)-most), l.Faults[:min(most, len(l.Faults))]
	return l
}

// datacenters loads the federation diagram. A datacenter's position in the diagram depends only on its name.
func datacenters(c *call, pg *page) error {
	pg.Title = "Datacenters"
	places, err := readPlaces(c)
	if err != nil {
		return err
	}
	f := readFederation(c)
	d := &datacentersData{federation: f, Shown: f.worst(c.limit(sitesShown))}
	// Each datacenter costs two calls, so a large federation is read less often.
	pg.Data, pg.interval = d, datacentersInterval+time.Duration(len(d.Shown))*50*time.Millisecond
	f.inspect(c, pg, d.Shown)
	f.estimate(places)
	d.Farther, d.linkLists = len(f.Sites)-len(d.Shown), f.linkLists(c, f.Hub)
	d.Remote = slices.DeleteFunc(slices.Clone(d.Shown), func(s *site) bool { return s.Here })
	if n := len(d.Remote); n <= fanSize {
		for i, s := range d.Remote {
			y := (float64(i) + 0.5) * 100 / float64(n)
			d.Fan = append(d.Fan, curve{s.Wire, fmt.Sprintf("M0 50C55 50 45 %.2f 100 %.2f", y, y)})
		}
	}
	if n := len(d.Shown); n > 2 && n <= matrixSize {
		for _, from := range d.Shown {
			row := make([]time.Duration, n)
			for i, to := range d.Shown {
				if from != to && !from.Silent() && !to.Silent() {
					row[i], _ = medianRTT(places[from.Name], places[to.Name])
				}
			}
			d.Matrix = append(d.Matrix, row)
		}
	}
	return nil
}

type datacenterData struct {
	Site, Hub *site
	Drains    *drainsSection // nil if the datacenter does not answer
	linkLists
}

// datacenter loads the page of one datacenter. The page works even if the datacenter does not answer.
func datacenter(c *call, pg *page) error {
	pg.Title, pg.interval = c.part(1), datacentersInterval
	places, err := readPlaces(c)
	if err != nil {
		return err
	}
	f := readFederation(c)
	i := slices.IndexFunc(f.Sites, func(s *site) bool { return s.Name == c.part(1) })
	if i < 0 || len(c.at) > 2 {
		return missing("This datacenter does not exist.")
	}
	s := f.Sites[i]
	f.inspect(c, pg, []*site{s})
	f.estimate(places)
	d := &datacenterData{Site: s, Hub: f.Hub, linkLists: f.linkLists(c, s)}
	if pg.Data = d; !s.Silent() {
		leaderless := pg.Leaderless // Preserve the flag of the page's datacenter: drainsOf may overwrite it while reading datacenter s.
		d.Drains = drainsOf(c, pg, s.Name)
		pg.Leaderless = leaderless
	}
	return nil
}

// readPlaces returns the network coordinates of the servers, by datacenter.
func readPlaces(c *call) (map[string][]*catalog.NodeCoordinate, error) {
	out, err := rpc.Call(c.r.Context(), c.Caller, rpc.CoordinateDatacenters,
		&rpc.CoordinateDatacentersRequest{Target: rpc.Target{Token: c.target().Token}})
	if err != nil {
		return nil, err
	}
	places := map[string][]*catalog.NodeCoordinate{}
	for _, dc := range out.Datacenters {
		places[dc.Datacenter] = append(places[dc.Datacenter], dc.Coordinates...)
	}
	return places, nil
}

// estimate uses the network coordinates to fill in missing server counts and round-trip times.
func (f *federation) estimate(places map[string][]*catalog.NodeCoordinate) {
	for _, s := range f.Sites {
		if s.Servers == 0 {
			s.Servers = len(places[s.Name])
		}
		if !s.Here && s.Wire.RTT == 0 && s.Wire.State == healthy {
			s.Wire.RTT, _ = medianRTT(places[f.Hub.Name], places[s.Name])
		}
	}
}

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

func boolFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}
