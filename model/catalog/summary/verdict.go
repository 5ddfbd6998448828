package summary

import (
	"fmt"
	"strings"
)

// Verdict is the word for the health of a whole service. Checks and instances are passing, warning or critical instead.
type Verdict string

const (
	Down     Verdict = "down"        // an instance is critical, and none is passing or warning
	Degraded Verdict = "degraded"    // not down, but an instance or a sidecar is critical or warning
	Planned  Verdict = "maintenance" // nothing fails, and an instance is in maintenance
	Healthy  Verdict = "healthy"
)

// VerdictOf returns the word for the Row.State of a service.
func VerdictOf(state string) Verdict {
	switch state {
	case "critical":
		return Down
	case "warning":
		return Degraded
	case "maintenance":
		return Planned
	}
	return Healthy
}

// Verdict judges a service.
func (r Row) Verdict() Verdict { return VerdictOf(r.State()) }

// Counts sums up the services of a datacenter by their verdicts.
type Counts struct {
	All            int
	Down, Degraded Names
	AtLeast        bool `json:",omitempty"` // Down is a lower bound, because an older server has truncated the list
	Maintenance    int
}

// Count counts the services that ask lists. It relies on failing services being listed first.
func Count(ask func(Query) (Result, error)) (Counts, error) {
	r, err := ask(Query{List: Services, Size: 2 * maxNames})
	if r.States.Critical > maxNames && (!r.Verdicts || r.States.Warning > 0) {
		r, err = ask(Query{List: Services, Size: r.States.Critical + maxNames})
	}
	names := map[Verdict][]string{}
	for _, row := range r.Rows {
		names[row.Verdict()] = append(names[row.Verdict()], row.Name)
	}
	n := Counts{All: r.Matches, Down: Few(names[Down]), Degraded: Few(names[Degraded]), Maintenance: r.States.Maintenance}
	if r.Verdicts {
		n.Down.Count = r.States.Critical
	}
	n.Degraded.Count = r.States.Critical + r.States.Warning - n.Down.Count
	n.AtLeast = !r.Verdicts && n.Down.Count == MaxSize && n.Degraded.Count > 0
	return n, err
}

// Few truncates a list of names.
func Few(all []string) Names { return Names{First: all[:min(len(all), maxNames)], Count: len(all)} }

// Phrase lists up to most names, as in "a and b" or "a, b and 3 more".
func (n Names) Phrase(most int) string {
	first := n.First[:min(len(n.First), most)]
	switch last := len(first) - 1; {
	case n.Count > len(first):
		return fmt.Sprintf("%s and %d more", strings.Join(first, ", "), n.Count-len(first))
	case last > 0:
		return strings.Join(first[:last], ", ") + " and " + first[last]
	}
	return strings.Join(first, "")
}
