package drainops

import (
	"maps"
	"slices"

	"consul.internal/model/arrival"
	"consul.internal/model/inquiry"
)

// waiver says which gaps a wait ignores. A server outside a branch is never waived, because it could undo the confirmations of others.
type waiver struct {
	ignore   inquiry.Ignore
	isBranch func(datacenter string) bool
	namer    func(datacenter string) func(node string) bool // a pattern must not reveal a name that the caller may not read
}

func (v waiver) hasBranch(dc string) bool { return v.ignore.Matches(dc) && v.isBranch(dc) }

// clientsOf returns the test for the waived client agents of a datacenter.
func (v waiver) clientsOf(dc string) func(node string) bool {
	if all := v.hasBranch(dc); all || len(v.ignore) == 0 {
		return func(string) bool { return all }
	}
	mayName := v.namer(dc)
	return func(node string) bool { return v.ignore.Matches(node) && mayName(node) }
}

// refuses reports whether a pattern matches a gap that cannot be waived.
func (v waiver) refuses(g arrival.Gap) bool {
	return (g.Server && v.ignore.Matches(g.Node)) || v.ignore.Matches(g.Datacenter)
}

// unmatched returns the patterns that match neither a datacenter, nor an agent that the caller may read.
func (w *wait) unmatched(namer func(datacenter string) func(node string) bool) inquiry.Ignore {
	rest := w.waiver.ignore
	for dc, agents := range w.expected {
		if rest = rest.Without(dc); len(rest) == 0 {
			break
		}
		nodes, mayName := slices.Collect(maps.Keys(agents)), namer(dc)
		if s := w.sites[dc]; s != nil { // a gap need not be expected
			nodes = slices.AppendSeq(slices.AppendSeq(nodes, maps.Keys(s.gaps)), maps.Keys(s.ignored))
		}
		for _, node := range nodes {
			if rest.Matches(node) && mayName(node) {
				rest = rest.Without(node)
			}
		}
	}
	return rest
}
