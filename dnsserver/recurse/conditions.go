package recurse

import (
	"cmp"
	"strings"

	"consul.internal/model/condition"
)

// Statuses describes all upstreams of an agent.
type Statuses []Status

// Conditions returns a condition for each upstream with a problem, and one summary for all healthy upstreams.
func (all Statuses) Conditions() (l condition.List) {
	good, slowest := 0, 0.0
	for _, s := range all {
		switch {
		case s.Health == Self:
			l.Add(condition.UpstreamIsSelf, "%s is this agent itself, and is left out", s.label())
		case s.Health == Down:
			l.Add(condition.UpstreamDown, "%s does not answer: %s", s.label(), cmp.Or(s.ProbeError, s.LastError))
		case s.ProbeError != "":
			l.Add(condition.UpstreamRefuses, "%s gave no usable answer to the probe: %s", s.label(), s.ProbeError)
		default:
			good, slowest = good+1, max(slowest, s.DelaySeconds)
		}
	}
	if good > 0 {
		l.Pass("upstreams", "%d of %d upstream DNS servers answer, the slowest in %.1f ms", good, len(all), 1000*slowest)
	}
	return append(l, all.validation()...)
}

func (s *Status) label() string {
	text := "the DNS server " + s.Address.String()
	if s.Recursor {
		text = "the recursor " + s.Address.String()
	}
	if len(s.Zones) > 0 {
		text += " (for " + strings.Join(s.Zones, ", ") + ")"
	}
	return text
}
