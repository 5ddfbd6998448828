// Package datacenters routes catalog lookups by datacenter. Local lookups go to the agent's view,
// and remote lookups go to a per-datacenter mirror. A mirror is created on first use, or eagerly
// if so configured, and is discarded when its datacenter is removed.
//
// The package neither connects to servers nor handles DNS messages.
package datacenters
