package rpc

import (
	"time"

	"consul.internal/model/condition"
)

// FederationOverview describes all datacenters as one server sees them. It needs no leader.
var FederationOverview = Method[FederationOverviewRequest, condition.Overview]{
	Name: "Operator.FederationOverview", Idempotent: true, Takes: 2 * OverviewWait,
}

// OverviewWait is how long FederationOverview waits for other servers. It allows for a new connection to a near one; see WithTimeout.
const OverviewWait = 1500 * time.Millisecond

// FederationOverviewRequest asks for the state of the federation.
type FederationOverviewRequest struct {
	Target
	// Local asks only for the answering server's own links and problems. That server then calls no other server.
	Local bool
}
