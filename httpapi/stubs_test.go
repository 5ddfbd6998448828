package httpapi

import (
	"context"

	"consul.internal/agent/sources"
	"consul.internal/agent/tokens"
	"consul.internal/dnsserver/readiness"
	"consul.internal/lan/events"
	"consul.internal/view/datacenters"
)

// withStubs adds the parts of an agent that has no tokens, sources, events or names.
func withStubs(d Deps) Deps {
	d.Tokens, d.Sources, d.Events = new(tokens.Store), new(sources.Set), events.NewRing("me", nil)
	d.FlushDNS = func(string) int { return 0 }
	if d.DNSState == nil {
		d.DNSState = func(context.Context) readiness.Status { return readiness.Status{State: readiness.Ready} }
	}
	d.FullCopies = func() []datacenters.FullCopy { return []datacenters.FullCopy{} }
	return d
}
