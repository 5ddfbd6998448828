package ui

import (
	"strconv"

	"consul.internal/acl"
)

// queryRate returns the DNS queries a second that this agent answers now, formatted for a page. It returns "" if the DNS server
// is off, or if the token lacks agent:read.
func (c *call) queryRate() string {
	if c.Counts == nil || !c.allowed(acl.Agent, c.Settings().NodeName, acl.Read) {
		return ""
	}
	return perSecond(c.Counts.Traffic().PerSecond())
}

// perSecond formats a rate with no more digits than a reader needs.
func perSecond(rate float64) string {
	switch {
	case rate == 0 || rate >= 9.95:
		return grouped(uint64(rate + 0.5))
	case rate < 0.05:
		return "< 0.1"
	}
	return strconv.FormatFloat(rate, 'f', 1, 64)
}

// grouped formats n with commas between the thousands.
func grouped(n uint64) string {
	s := strconv.FormatUint(n, 10)
	for i := len(s) - 3; i > 0; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	return s
}
