package dnsserver

import (
	"context"

	"consul.internal/agent/usage"
	"consul.internal/internal/fault"
	"consul.internal/model/lookups"
	"consul.internal/model/roster"
)

// withStubs fills in the required dependencies that a test has not set.
func withStubs(d Deps) Deps {
	if d.Datacenters == nil {
		d.Datacenters = roster.Of("dc1")
	}
	d.Lookups = usage.NewTable(lookups.Agents) // as in an agent, so that the tests of allocations and the benchmarks include it
	if d.Caller == nil {
		d.Caller = noServers{}
	}
	return d
}

// noServers is the Caller of an agent that reaches no server.
type noServers struct{}

func (noServers) Call(context.Context, string, any, any) error { return fault.Unavailable }

// keepRefusal is a MirrorDeps.Refused that reports the error unchanged.
func keepRefusal(_ string, err error) error { return err }
