package catalog

import (
	"maps"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"consul.internal/internal/fault"
)

// Limits on drains. They are small because each drain is pushed to agents with every service that it affects.
const (
	MaxDrains     = 64  // in one datacenter
	maxDrainText  = 256 // maximum bytes for each of Zone, Service, Reason and the combined NodeMeta
	maxDrainPairs = 8
)

// TooManyDrains returns the error for a drain beyond MaxDrains.
func TooManyDrains() error {
	return fault.Newf(fault.Conflict, "the datacenter has %d drains, which is the limit; cancel one with \"consul drain cancel\"", MaxDrains)
}

// DrainOrder is an operator's request for a drain.
type DrainOrder struct {
	Zone     string
	NodeMeta map[string]string
	// Node selects one node by its name. It cannot be combined with Zone or NodeMeta.
	Node string `json:",omitempty" cbor:",omitempty"`
	// WholeDatacenter drains all nodes, and cannot be combined with Zone or NodeMeta. It must be explicit, so that a forgotten
	// selector does not drain everything.
	WholeDatacenter bool
	Service         string `json:",omitempty"`
	Reason          string
	For             time.Duration
}

// Validate returns a fault.Invalid error that identifies the invalid field.
func (o *DrainOrder) Validate() error {
	bad := func(format string, args ...any) error {
		return fault.Newf(fault.Invalid, "invalid drain: "+format, args...)
	}
	part := o.Zone != "" || len(o.NodeMeta) > 0
	_, unnamed := o.NodeMeta[""]
	switch {
	case o.For == 0:
		return bad("For is missing: a drain must end, so give a duration such as 2h")
	case o.For < 0:
		return bad("For is %s: give a positive duration such as 2h", o.For)
	case o.For > MaxDrain:
		return bad("For is %s, and the limit is %.0fh: start another drain before this one ends", o.For, MaxDrain.Hours())
	case o.Node != "" && (part || o.WholeDatacenter):
		return bad("Node cannot be combined with Zone, NodeMeta or WholeDatacenter: keep one")
	case !part && !o.WholeDatacenter && o.Node == "":
		return bad("nothing is selected: set Zone, NodeMeta or WholeDatacenter")
	case part && o.WholeDatacenter:
		return bad("WholeDatacenter cannot be combined with Zone or NodeMeta: keep one")
	case len(o.NodeMeta) > maxDrainPairs:
		return bad("NodeMeta has %d pairs, and the limit is %d", len(o.NodeMeta), maxDrainPairs)
	case unnamed:
		return bad("NodeMeta has an empty key")
	}
	for _, f := range []struct{ name, text string }{
		{"Zone", o.Zone}, {"Node", o.Node}, {"NodeMeta", pairs(o.NodeMeta)}, {"Service", o.Service}, {"Reason", o.Reason},
	} {
		if len(f.text) > maxDrainText {
			return bad("%s has %d bytes, and the limit is %d", f.name, len(f.text), maxDrainText)
		}
		if !Printable(f.text) || !utf8.ValidString(f.text) {
			return bad("%s must be one line of printable text", f.name)
		}
	}
	return nil
}

// At returns the requested Drain, starting at now and without an ID. The end time is rounded up to a whole second, and the duration
// is capped at MaxDrain.
func (o *DrainOrder) At(now time.Time) *Drain {
	since := now.UTC().Truncate(time.Second)
	lasts := (now.Sub(since) + o.For + time.Second - 1).Truncate(time.Second)
	meta := maps.Clone(o.NodeMeta)
	if o.Node != "" {
		meta = map[string]string{drainedNodeKey: o.Node}
	}
	return &Drain{
		Zone: o.Zone, NodeMeta: meta, Service: o.Service, Reason: o.Reason,
		Since: since, Until: since.Add(min(lasts, MaxDrain)),
	}
}

// Selection describes which instances d drains, such as "service web in zone b".
func (d *Drain) Selection() string {
	var parts []string
	if d.Service != "" {
		parts = append(parts, "service "+d.Service)
	}
	if d.Node() != "" && len(d.NodeMeta) == 1 {
		parts = append(parts, "node "+d.Node())
	} else if len(d.NodeMeta) > 0 {
		parts = append(parts, "nodes with "+pairs(d.NodeMeta))
	}
	if d.Zone != "" {
		parts = append(parts, "zone "+d.Zone)
	}
	if d.Whole() {
		parts = append(parts, "the whole datacenter")
	}
	return strings.Join(parts, " in ")
}

func pairs(meta map[string]string) string {
	var list []string
	for _, key := range slices.Sorted(maps.Keys(meta)) {
		list = append(list, key+"="+meta[key])
	}
	return strings.Join(list, ",")
}

// ActiveDrains returns a new slice of the drains that are still active at now, sorted by end time.
func ActiveDrains(all []*Drain, now time.Time) []*Drain {
	active := slices.DeleteFunc(slices.Clone(all), func(d *Drain) bool { return !now.Before(d.Until) })
	slices.SortStableFunc(active, func(a, b *Drain) int { return a.Until.Compare(b.Until) })
	return active
}
