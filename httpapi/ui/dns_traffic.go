package ui

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"consul.internal/acl"
	"consul.internal/dnsserver/observe"
	"consul.internal/model/dnszone"
)

const (
	// trafficInterval is how often the DNS traffic is updated.
	trafficInterval = 5 * time.Second
	// namesPerList limits each list of queried names.
	namesPerList = 10
	// The chart's size in SVG units. The browser scales the chart to the available space.
	chartWidth, chartHeight = 720, 200
	// chartRows is the number of rows in the table of the chart.
	chartRows = 12
)

// queryTraffic holds the query statistics of this agent's DNS server.
type queryTraffic struct {
	Node                        string
	Now                         queryRates
	Total                       string // number of replies in the period that the chart covers
	Chart                       queryChart
	Rows                        []queryRates // the chart as a table, newest first
	Busiest, Failing, StaleOnes nameList
}

// queryRates holds the formatted per-second rates for one period.
type queryRates struct {
	Until                           string
	Replies, Missing, Failed, Stale string
}

// queryChart holds the chart's labels and SVG paths. A path is empty if no reply of its kind occurred.
type queryChart struct {
	Span, Half                      string // time labels for the left edge and the middle, such as "30 min ago"
	Top, Middle, Peak               string // rates at the top and middle of the scale, and the highest rate
	Replies, Missing, Failed, Stale string
	Before                          int  // width of the part before the agent's start
	Young                           bool // the agent has run for less than an hour
}

type nameList struct {
	ID, Title, Empty string
	Rows             []nameRow
	More             int
}

type nameRow struct {
	observe.Count
	Link, Queries string
	Percent       uint64 // relative to the largest count in the list
}

// mayCount reports whether the token may see the DNS query statistics. Like /v1/internal/dns/top, it requires agent:read.
func (c *call) mayCount() bool {
	return c.Counts != nil && c.allowed(acl.Agent, c.Settings().NodeName, acl.Read)
}

// queryTraffic returns the DNS query statistics, or nil if the DNS server is off or the token lacks agent:read.
func (c *call) queryTraffic() *queryTraffic {
	if !c.mayCount() {
		return nil
	}
	samples, top := c.Counts.Traffic(), c.Counts.Top(observe.MaxNames)
	if n := len(samples); n > 2 && samples[n-1].At.Sub(samples[n-2].At) < observe.Step {
		// Merge the last two periods, so that the end of the chart matches the current rates.
		samples = append(samples[:n-2:n-2], samples[n-1])
	}
	hour := samples.Last(observe.Span)
	t := &queryTraffic{
		Node: c.Settings().NodeName, Now: ratesOf(samples.Last(observe.Step)), Total: grouped(hour.Replies),
		Chart:     chartOf(samples),
		Busiest:   nameList{ID: "busiest", Title: "Busiest names", Empty: "No queries."},
		Failing:   nameList{ID: "failing", Title: "Failing names", Empty: "No name fails."},
		StaleOnes: nameList{ID: "stale", Title: "Stale answers", Empty: "No answer is stale."},
	}
	step := (len(samples) + chartRows - 2) / chartRows
	for i := len(samples) - 1; i > 0; i -= step {
		row := ratesOf(samples[i].Since(samples[max(0, i-step)]))
		row.Until = ago(hour.To.Sub(samples[i].At))
		t.Rows = append(t.Rows, row)
	}
	for _, n := range top.Names {
		c.addName(&t.Busiest, n)
		if n.Status != "NOERROR" {
			c.addName(&t.Failing, n)
		}
		if n.Stale {
			c.addName(&t.StaleOnes, n)
		}
	}
	return t
}

// addName appends a queried name to l. Query counts are estimates, so the row shows the guaranteed minimum, by which the names are
// also sorted.
func (c *call) addName(l *nameList, n observe.Count) {
	if len(l.Rows) == c.limit(namesPerList) {
		l.More++
		return
	}
	n.Questions -= n.Surplus
	row := nameRow{Count: n, Link: c.explainLink(n.Name, n.Type), Queries: grouped(n.Questions), Percent: 100}
	row.Name = dnszone.Display(n.Name)
	if len(l.Rows) > 0 {
		row.Percent = max(1, 100*n.Questions/max(1, l.Rows[0].Questions))
	}
	l.Rows = append(l.Rows, row)
}

func ratesOf(p observe.Period) queryRates {
	return queryRates{
		Replies: perSecond(p.Rate(p.Replies)), Missing: perSecond(p.Rate(p.Missing)),
		Failed: perSecond(p.Rate(p.Failed)), Stale: perSecond(p.Rate(p.Stale)),
	}
}

// ago formats an age, for example as "5 min ago".
func ago(d time.Duration) string {
	switch d = d.Round(time.Second); {
	case d == 0:
		return "now"
	case d < 5*time.Minute && d%time.Minute != 0:
		return text(int(d.Seconds())) + " s ago"
	}
	return text(int(d.Round(time.Minute).Minutes())) + " min ago"
}

// chartOf draws the samples. For an agent that has just started, the chart covers less than an hour.
func chartOf(samples observe.Traffic) (ch queryChart) {
	whole := samples.Last(observe.Span)
	span := observe.Span
	for _, minutes := range []time.Duration{30, 10, 4, 1} {
		if whole.To.Sub(whole.From) <= minutes*time.Minute {
			span = minutes * time.Minute
		}
	}
	ch.Young = whole.To.Sub(whole.From) < observe.Span-observe.Step
	var peak float64
	for i := 1; i < len(samples); i++ {
		p := samples[i].Since(samples[i-1])
		peak = max(peak, p.Rate(p.Replies))
	}
	top := roundUp(peak)
	tick := func(rate float64) string { return strings.TrimSuffix(perSecond(rate), ".0") }
	ch.Span, ch.Half, ch.Top, ch.Middle, ch.Peak = ago(span), ago(span/2), tick(top), tick(top/2), perSecond(peak)
	x := func(at time.Time) float64 { return chartWidth * max(0, 1-whole.To.Sub(at).Seconds()/span.Seconds()) }
	ch.Before = int(x(whole.From))
	// A path skips periods whose count is zero, so that an hour without failures has no red line along the baseline.
	path := func(count func(observe.Period) uint64) string {
		var b strings.Builder
		var open bool
		for i := 1; i < len(samples); i++ {
			p := samples[i].Since(samples[i-1])
			n := count(p)
			if n > 0 && !open {
				fmt.Fprintf(&b, "M%.0f %d", x(p.From), chartHeight)
			}
			if n > 0 {
				fmt.Fprintf(&b, "V%.0fH%.0f", min(chartHeight-2, chartHeight*(1-p.Rate(n)/top)), x(p.To))
			}
			if (n == 0 && open) || (n > 0 && i == len(samples)-1) {
				fmt.Fprintf(&b, "V%d", chartHeight)
			}
			open = n > 0
		}
		return b.String()
	}
	ch.Replies = path(func(p observe.Period) uint64 { return p.Replies })
	ch.Missing = path(func(p observe.Period) uint64 { return p.Missing })
	ch.Failed = path(func(p observe.Period) uint64 { return p.Failed })
	ch.Stale = path(func(p observe.Period) uint64 { return p.Stale })
	return ch
}

// roundUp returns a round number for the top of a scale. It is at least 1.
func roundUp(peak float64) float64 {
	unit := math.Pow(10, math.Floor(math.Log10(max(1, peak))))
	for _, factor := range []float64{1, 2, 4, 6, 8} {
		if factor*unit >= peak {
			return factor * unit
		}
	}
	return 10 * unit
}

// queryRate returns this agent's current DNS queries per second, formatted for a page. It returns "" if the DNS server is off or
// the token lacks agent:read.
func (c *call) queryRate() string {
	if !c.mayCount() {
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
