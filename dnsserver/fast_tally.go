package dnsserver

import (
	"bytes"
	"time"

	"consul.internal/dnsserver/fastpath"
)

// tally counts the answers of a batch, so that the shared counters are updated once.
type tally struct {
	rcodes    [maxPackedRcode + 1]uint32
	truncated uint32
	stale     uint32
	total     uint32
	types     [len(timedTypes)]uint32
	// labels[:labelled] counts the answers for names with a traffic policy or a drain, by metric label.
	labels   [batch]labelCount
	labelled int
	// others counts queries whose type is not in timedTypes; reverse counts reverse lookups.
	others, reverse uint32
	// hits counts the answers served from the upstream cache. recursion counts the subset that the metrics report as recursor
	// queries.
	hits, recursion uint32
}

type labelCount struct {
	fastpath.Label
	n uint32
}

// addLabel counts one answer for a name with a traffic policy or a drain.
func (t *tally) addLabel(l fastpath.Label) {
	for i := range t.labelled {
		if t.labels[i].Label == l {
			t.labels[i].n++
			return
		}
	}
	t.labels[t.labelled] = labelCount{l, 1}
	t.labelled++
}

// arpa is the suffix of reverse-lookup names, in wire format.
var arpa = []byte("\x04arpa\x00")

// maxPackedRcode is a mask for the response codes of packed answers.
const maxPackedRcode = 7

func (t *tally) add(q *fastpath.Query, rcode int, cut, stale bool) {
	t.total++
	t.rcodes[rcode&maxPackedRcode]++
	if cut {
		t.truncated++
	}
	if stale {
		t.stale++
	}
	if bytes.HasSuffix(q.Name(), arpa) {
		t.reverse++
		return
	}
	for i, ty := range timedTypes {
		if ty == q.Type {
			t.types[i]++
			return
		}
	}
	t.others++
}

// addOutside counts an answer served from the upstream cache. recursive means that the reply has RA set and AA clear, which selects
// the recursor timer as in timers.observe.
func (t *tally) addOutside(q *fastpath.Query, rcode int, recursive bool) {
	t.hits++
	if !recursive || bytes.HasSuffix(q.Name(), arpa) {
		t.add(q, rcode, false, false)
		return
	}
	t.total++
	t.rcodes[rcode&maxPackedRcode]++
	t.recursion++
}

// flush adds the tally to the server's counters and resets it. The elapsed time is divided
// evenly among the batch's n queries.
func (t *tally) flush(s *Server, began time.Time, n int) {
	if t.total == 0 {
		return
	}
	for code, n := range t.rcodes {
		if n > 0 {
			s.count.rcodes[code].Add(uint64(n))
		}
	}
	if t.truncated > 0 {
		s.count.truncated.Add(uint64(t.truncated))
	}
	if t.stale > 0 {
		s.count.stale.Add(uint64(t.stale))
	}
	if t.hits > 0 {
		s.recursor.CountHits(uint64(t.hits))
	}
	for _, l := range t.labels[:t.labelled] {
		s.count.steered.add(l.Label, uint64(l.n))
	}
	if s.timers.on {
		each := time.Since(began) / time.Duration(n)
		for i, k := range t.types {
			s.timers.byIndex[i].ObserveN(each, int(k))
		}
		s.timers.other.ObserveN(each, int(t.others))
		s.timers.recursion.ObserveN(each, int(t.recursion))
		s.timers.reverse.ObserveN(each, int(t.reverse))
	}
	*t = tally{}
}
