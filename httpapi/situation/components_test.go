package situation

import (
	"testing"

	"consul.internal/dnsserver/observe"
	"consul.internal/model/condition"
)

func TestDroppedQueriesAreAFinding(t *testing.T) {
	traffic := observe.Traffic{{}, {Overload: observe.Overload{SocketDropped: 500}}}
	r := &reportBuilder{Reader: &Reader{Traffic: func() observe.Traffic { return traffic }}, local: true, loopback: true}
	for _, c := range Components() {
		if c.Source == Machine {
			r.readComponent(t.Context(), c)
		}
	}
	if got := r.report.Findings; len(got) != 1 || got[0].Code != condition.DNSSocketFull.Code || got[0].State != Note {
		t.Errorf("after 500 dropped queries the findings are %+v, want the note dns-socket-full", got)
	}
}
