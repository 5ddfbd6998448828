package summary

import (
	"fmt"
	"strings"
)

// Verdict describes the health of a whole service. Checks and instances use passing, warning and critical instead.
type Verdict string

const (
	Down     Verdict = "down"        // an instance is critical, and none is passing or warning
	Degraded Verdict = "degraded"    // not down, but an instance or a sidecar is critical or warning
	Planned  Verdict = "maintenance" // nothing fails, and an instance is in maintenance
	Healthy  Verdict = "healthy"
)

// VerdictOf converts a service's Row.State to a Verdict.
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

// Verdict returns the health of the service that r describes.
func (r Row) Verdict() Verdict { return VerdictOf(r.State()) }

// Counts holds the number of a datacenter's services with each Verdict.
type Counts struct {
	All            int
	Down, Degraded Names
	Maintenance    int
}

// Count counts the services listed by the ask function. It relies on failing services being listed first.
func Count(ask func(Query) (Result, error)) (Counts, error) {
	r, err := ask(Query{List: Services, Size: 2 * maxNames})
	if r.States.Critical > maxNames && r.States.Warning > 0 {
		r, err = ask(Query{List: Services, Size: r.States.Critical + maxNames})
	}
	names := map[Verdict][]string{}
	for _, row := range r.Rows {
		names[row.Verdict()] = append(names[row.Verdict()], row.Name)
	}
	n := Counts{All: r.Matches, Down: Few(names[Down]), Degraded: Few(names[Degraded]), Maintenance: r.States.Maintenance}
	n.Down.Count, n.Degraded.Count = r.States.Critical, r.States.Warning
	return n, err
}

// Few truncates a list of names.
func Few(all []string) Names { return Names{First: all[:min(len(all), maxNames)], Count: len(all)} }

// Phrase formats the names as in "a and b" or "a, b and 3 more". The argument limits how many names are listed.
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
