package link

import (
	"testing"
	"time"

	"consul.internal/internal/roundtrip"
	"consul.internal/test/memnet"
)

// TestStreamTellsTheRoundTrip checks that the first connection over a far link gets its slack, although it opens at once.
func TestStreamTellsTheRoundTrip(t *testing.T) {
	withLab(t, func(l *lab) {
		const trip = 700 * time.Millisecond
		l.net.SetDefault(memnet.Rule{Delay: trip / 2})
		hub := l.start(spec{ip: "10.0.0.1", dc: "hub"})
		l.start(spec{ip: "10.1.0.1", dc: "site", hubs: []string{hubAddr}})
		<-time.After(10 * time.Second)
		var e roundtrip.Estimate
		defer must(hub.All()[0].Open(e.Dialing(l.t.Context()))).Close()
		if got, want := e.Excess(), trip-roundtrip.Near; got != want {
			l.t.Errorf("after Open, the excess is %v, want %v", got, want)
		}
	})
}
