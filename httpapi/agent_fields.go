package httpapi

import (
	"consul.internal/httpapi/edge"
	"consul.internal/internal/fields"
)

// The decoder of package definition refuses unknown fields, namespaces and partitions in a registration at the agent. The types in
// this file describe what it lets through.

type agentCheckFields struct{ PeerName fields.Default }

type agentServiceFields struct {
	sidecarFields
	Connect struct{ SidecarService sidecarFields }
}

type sidecarFields struct {
	PeerName fields.Default
	Check    agentCheckFields
	Checks   []agentCheckFields
	Proxy    edge.ProxyObjects
}
