package summary

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
)

// Group combines the causes that have the same error message.
type Group struct {
	Cause
	State, Text string
	Services    Names // services with a failing service-level check
	Varies      bool  // Text is the output of the first cause, and other causes have other addresses
}

// Groups merges the causes whose checks have the same status and output, and returns the most severe first. It ignores addresses
// with ports, because the same fault produces a different address for each instance.
func Groups(causes []*Cause) (groups []*Group) {
	type key struct{ state, text, nodeCheck string }
	known := map[key]*Group{}
	address := regexp.MustCompile(`(\d+\.\d+\.\d+\.\d+|\[[0-9a-f:]+\]|localhost):\d+`)
	for _, cause := range causes {
		check := cause.Check
		g := &Group{Cause: *cause, State: string(OfCheck(check))}
		g.Text = cmp.Or(strings.TrimSpace(check.ShownOutput()), strings.TrimSpace(check.Notes))
		k := key{g.State, address.ReplaceAllString(g.Text, "ADDRESS"), check.CheckID}
		if check.ServiceID != "" {
			g.Services, k.nodeCheck = Few([]string{check.ServiceName}), ""
		}
		o := known[k]
		if o == nil || g.Text == "" {
			known[k], groups = g, append(groups, g)
			continue
		}
		o.Services, o.Nodes = union(o.Services, g.Services), union(o.Nodes, g.Nodes)
		o.Down, o.Degraded = union(o.Down, g.Down), union(o.Degraded, g.Degraded)
		o.Varies = o.Varies || o.Text != g.Text
		if g.Since.At.Before(o.Since.At) {
			o.Since = g.Since
		}
	}
	slices.SortStableFunc(groups, func(a, b *Group) int { return a.Compare(&b.Cause) })
	return groups
}

// union merges two truncated lists of names. The omitted names of a and b may overlap, so the resulting Count is a lower bound.
func union(a, b Names) Names {
	all := slices.Concat(a.First, b.First)
	slices.Sort(all)
	all = slices.Compact(all)
	return Names{First: all, Count: max(len(all), a.Count, b.Count)}
}

// Few truncates a list of names to fit on one line.
func (*Group) Few(n Names) Names { return Names{First: Few(n.First).First, Count: n.Count} }
