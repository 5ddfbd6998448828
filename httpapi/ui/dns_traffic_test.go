package ui

import "testing"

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
