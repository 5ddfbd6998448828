package failing

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/metrics"
	"consul.internal/model/condition"
)

const (
	// maxListed limits the series of each gauge, and the names of a Report.
	maxListed = 100
	// maxNamed limits the names in a sentence.
	maxNamed = 5
)

// Name is a name whose clients get no answer.
type Name struct {
	Subject
	Since time.Time
	// Gone is set after an hour, if the name has no instance or record left.
	Gone bool `json:",omitempty"`
}

// Names returns the failing names, the longest failing first.
func (t *Table) Names() (all []Name) {
	now := t.stamp(time.Now())
	for e := range t.all {
		if e.isFailing(now) {
			first := e.firstFailed.Load()
			all = append(all, Name{e.Subject, t.start.Add(time.Duration(first) * time.Second), e.missing.Load() && now-first > memory})
		}
	}
	slices.SortFunc(all, func(a, b Name) int {
		return cmp.Or(a.Since.Compare(b.Since), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Datacenter, b.Datacenter))
	})
	return all
}

// Publish registers the gauges.
func (t *Table) Publish(r *metrics.Registry) {
	series := func(gone bool) (out []metrics.GaugeSeries, all int) {
		seen := map[[2]string]bool{} // the names of two unnamed queries may look alike
		for _, n := range t.Names() {
			if id := [2]string{n.Name, n.Datacenter}; n.Gone == gone && !seen[id] {
				if all, seen[id] = all+1, true; all <= maxListed {
					labels := []metrics.Label{{Name: "name", Value: n.Name}, {Name: "datacenter", Value: n.Datacenter}}
					out = append(out, metrics.GaugeSeries{Labels: labels, Value: 1})
				}
			}
		}
		return out, all
	}
	r.GaugeSet(metrics.DNSNameFailing, func() []metrics.GaugeSeries {
		out, all := series(false)
		r.Gauge(metrics.DNSNamesFailing).Set(float64(all))
		return out
	})
	r.GaugeSet(metrics.DNSNameGone, func() []metrics.GaugeSeries {
		out, _ := series(true)
		return out
	})
}

// Report is the body of GET /v1/agent/dns/failing.
type Report struct {
	Failing int    // counts also the names that Names lacks, but not those that are gone
	Names   []Name // the first that the token may read
}

// ReportOf returns the report for a token.
func ReportOf(all []Name, mayRead func(acl.Resource, string) bool) Report {
	r := Report{Names: []Name{}}
	for _, gone := range []bool{false, true} {
		for _, n := range all {
			if n.Gone == gone && len(r.Names) < maxListed && mayRead(n.Resource, n.Object) {
				r.Names = append(r.Names, n)
			}
			if !gone && !n.Gone {
				r.Failing++
			}
		}
	}
	return r
}

// Conditions reports the failing names as one fault, and those that are gone as one note.
func (r Report) Conditions() (l condition.List) {
	var failing, gone []string
	var since time.Time
	for _, n := range r.Names {
		if n.Gone {
			gone = append(gone, n.Name)
		} else if since = cmp.Or(since, n.Since); !slices.Contains(failing, n.Name) {
			failing = append(failing, n.Name)
		}
	}
	if r.Failing > 0 {
		example := cmp.Or(append(failing, "NAME")...)
		l.Add(condition.NameFails.With(example), "clients of this agent get no answer for %s", phrase(failing, r.Failing))
		l[0].Since = since
	}
	if len(gone) > 0 {
		l.Add(condition.NameGone.With(gone[0]), "clients of this agent still ask for what has been gone for over an hour: %s", phrase(gone, len(gone)))
	}
	return l
}

// phrase lists the first names of all.
func phrase(names []string, all int) string {
	names = names[:min(len(names), maxNamed)]
	switch {
	case len(names) == 0:
		return "names that the token may not read"
	case all > len(names):
		return fmt.Sprintf("%s and %d more", strings.Join(names, ", "), all-len(names))
	}
	return strings.Join(names, ", ")
}
