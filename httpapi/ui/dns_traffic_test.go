package ui

import (
	"testing"
	"time"

	"consul.internal/dnsserver/observe"
)

func TestPerSecond(t *testing.T) {
	for rate, want := range map[float64]string{0: "0", 0.01: "< 0.1", 0.26: "0.3", 9.96: "10", 999.4: "999", 1234567: "1,234,567"} {
		if got := perSecond(rate); got != want {
			t.Errorf("%v is shown as %q, want %q", rate, got, want)
		}
	}
}

func TestQueryRateWithoutDNS(t *testing.T) {
	if got := (&call{app: new(app)}).queryRate(); got != "" {
		t.Errorf("an agent without DNS has the rate %q", got)
	}
}

func TestQueryChart(t *testing.T) {
	var samples observe.Traffic
	for i, totals := range []observe.Totals{{}, {Replies: 1000}, {Replies: 3000, Failed: 500}, {Replies: 3000, Failed: 500}} {
		samples = append(samples, observe.Sample{At: time.Unix(0, 0).Add(time.Duration(i) * observe.Step), Totals: totals})
	}
	want := queryChart{
		Span: "1 min ago", Half: "30 s ago", Top: "200", Middle: "100", Peak: "200", Before: 360, Young: true,
		Replies: "M360 200V100H480V0H600V200", Failed: "M480 200V150H600V200",
	}
	if got := chartOf(samples); got != want {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
}
