package lab

import (
	"strings"
	"time"

	"consul.internal/test/memnet"
)

// Path describes the network between two sites. Loss, Rate and Queue apply to each direction.
type Path struct {
	RoundTrip time.Duration
	Loss      float64       // 0 to 1
	Rate      int           // bits per second; 0 is unlimited
	Queue     time.Duration // how long the line needs to empty a full queue
}

// Far returns the path of a satellite link.
func Far() Path { return Path{RoundTrip: 700 * time.Millisecond, Loss: 0.02} }

// Narrow returns the path of a slow DSL line whose modem has a large buffer.
func Narrow() Path {
	return Path{RoundTrip: 60 * time.Millisecond, Rate: 512_000, Queue: 2 * time.Second}
}

// Rule returns the rule for one direction. The hosts that get the same result share its bandwidth.
func (p Path) Rule() memnet.Rule {
	r := memnet.Rule{Delay: p.RoundTrip / 2, Loss: p.Loss}
	if p.Rate > 0 {
		r.Line = &memnet.Line{Rate: p.Rate, Queue: p.Queue}
	}
	return r
}

// route is a path between two groups of machines, which a and b name by the beginning of their keys.
type route struct {
	a, b        string
	there, back memnet.Rule
}

// Path puts p between the machines whose keys begin with a and the other machines whose keys begin with b. All of them share its
// bandwidth, so an empty b makes p the uplink of a. The path also applies to machines that are added or moved later. Cuts stay.
func (c *Cluster) Path(a, b string, p Path) { c.UnevenPath(a, b, p, p) }

// UnevenPath is like Path, with one path from a to b and another one back.
func (c *Cluster) UnevenPath(a, b string, there, back Path) {
	c.routes = append(c.routes, route{a, b, there.Rule(), back.Rule()})
	for _, key := range c.Order {
		c.applyRoutes(c.Nodes[key])
	}
}

// applyRoutes sets the rules between n and the other machines.
func (c *Cluster) applyRoutes(n *Node) {
	for _, r := range c.routes {
		for _, key := range c.Order {
			r.apply(c.Net, n, c.Nodes[key])
			r.apply(c.Net, c.Nodes[key], n)
		}
	}
}

func (r route) apply(net *memnet.Net, x, y *Node) {
	if strings.HasPrefix(x.Key, r.a) && strings.HasPrefix(y.Key, r.b) && !strings.HasPrefix(y.Key, r.a) {
		net.Shape(x.IP, y.IP, r.there)
		net.Shape(y.IP, x.IP, r.back)
	}
}
