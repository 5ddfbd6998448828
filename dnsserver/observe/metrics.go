package observe

import (
	"time"

	"consul.internal/internal/metrics"
)

// At most topShown names are exported as metrics, each with at least topLeast queries, so that a
// flood of distinct names does not create a time series for each.
const (
	topShown = 10
	topLeast = 100
)

// Publish sets the gauges for the most frequent names. Because the names change over time, it
// relies on the sink to expire gauges that are no longer updated.
func (t *Top) Publish(r *metrics.Registry) {
	sum := t.Summary(topShown, time.Now())
	for _, c := range sum.Names {
		if c.Questions-c.Surplus >= topLeast && sum.Seconds > 0 {
			r.Sink().SetGaugeWithLabels([]string{metrics.DNSTopQuestions}, float32(float64(c.Questions)/sum.Seconds),
				[]metrics.Label{{Name: "name", Value: c.Name}, {Name: "type", Value: c.Type}})
		}
	}
}

// Publish exports the counts of written and dropped exchanges to r.
func (o *Observer) Publish(r *metrics.Registry) {
	c := o.Counts()
	for _, v := range []struct {
		to, outcome string
		n           uint64
	}{{"dnstap", "written", c.Tapped}, {"dnstap", "dropped", c.TapDropped},
		{"query_log", "written", c.Logged}, {"query_log", "dropped", c.LogDropped}} {
		if v.n > 0 {
			r.Counter(metrics.DNSObserved, metrics.Label{Name: "to", Value: v.to},
				metrics.Label{Name: "outcome", Value: v.outcome}).Reach(v.n)
		}
	}
}
