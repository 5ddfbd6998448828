package httpapi

import (
	"consul.internal/agent/sources"
	"consul.internal/agent/tokens"
	"consul.internal/lan/events"
	"consul.internal/view/datacenters"
)

// withStubs adds the parts of an agent that has no tokens, sources, events or names.
func withStubs(d Deps) Deps {
	d.Tokens, d.Sources, d.Events = new(tokens.Store), new(sources.Set), events.NewRing("me", nil)
	d.FlushDNS = func(string) int { return 0 }
	d.FullCopies = func() []datacenters.FullCopy { return []datacenters.FullCopy{} }
	return d
}
