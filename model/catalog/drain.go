package catalog

import (
	"slices"
	"time"

	"consul.internal/model/condition"
)

// MaxDrain is the maximum duration of a drain.
const MaxDrain = 72 * time.Hour

// drainedNodeKey is the key of Drain.NodeMeta that selects a node by its name.
// It is not a valid node metadata key. Stored drains contain it, so it must not change.
const drainedNodeKey = "consul:node"

// Drain temporarily removes instances from DNS answers. It applies only to the datacenter that stores it. An instance is drained if
// it matches every selector that is set: Zone, NodeMeta and Service. A Drain is immutable.
type Drain struct {
	ID       string
	Zone     string            `json:",omitempty"`
	NodeMeta map[string]string `json:",omitempty"`
	Service  string            `json:",omitempty"`
	Reason   string            `json:",omitempty"`
	Since    time.Time         // in whole seconds
	Until    time.Time         // in whole seconds
}

// Whole reports whether d drains the whole datacenter rather than a zone or some nodes. d may still be limited to one service.
func (d *Drain) Whole() bool { return d.Zone == "" && len(d.NodeMeta) == 0 }

// Node returns the name of the only node that d selects, or "".
func (d *Drain) Node() string { return d.NodeMeta[drainedNodeKey] }

// Affects reports whether d applies to a service.
func (d *Drain) Affects(service string) bool { return d.Service == "" || EqualFold(d.Service, service) }

// Covers reports whether i matches d's Zone and NodeMeta. It does not check the service; use Affects for that.
func (d *Drain) Covers(i *Instance) bool {
	return d.MatchesNode(i.Node) && (d.Zone == "" || EqualFold(d.Zone, i.Locality().Zone))
}

// MatchesNode reports whether n matches d's NodeMeta, which may select a node by its name.
func (d *Drain) MatchesNode(n *Node) bool {
	for key, want := range d.NodeMeta {
		if key == drainedNodeKey {
			if !EqualFold(n.Name, want) {
				return false
			}
		} else if have, ok := n.Meta[key]; !ok || have != want {
			return false
		}
	}
	return true
}

// DrainedBy reports whether one of the drains applies to i.
func (i *Instance) DrainedBy(drains ...*Drain) bool {
	return slices.ContainsFunc(drains, func(d *Drain) bool { return d.Affects(i.Service.Name) && d.Covers(i) })
}

// Touches reports whether d applies to a node as a whole, or to one of its services.
func (d *Drain) Touches(n *Node, services []*Service) bool {
	isDrained := func(s *Service) bool { return (&Instance{Node: n, Service: s}).DrainedBy(d) }
	return isDrained(new(Service)) || slices.ContainsFunc(services, isDrained)
}

// Includes reports whether d covers every instance that o covers. It ignores the Service of both drains.
func (d *Drain) Includes(o *Drain) bool {
	return d.Covers(&Instance{Node: &Node{Name: o.Node(), Meta: o.NodeMeta}, Service: &Service{Locality: &Locality{Zone: o.Zone}}})
}

// Conditions returns an advisory about the drain, so that operators can see why instances are missing from DNS.
func (d *Drain) Conditions() (l condition.List) {
	l.Add(condition.DrainActive.With(d.ID),
		"a drain takes %s out of the answers until %s", d.Selection(), d.Until.UTC().Format(time.RFC3339))
	return l
}
