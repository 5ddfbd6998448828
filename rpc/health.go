package rpc

import "consul.internal/model/catalog"

// Operations on health.
var (
	HealthService = Method[ServiceRequest, InstancesReply]{Name: "Health.Service", Idempotent: true}
	HealthNode    = Method[NodeRequest, ChecksReply]{Name: "Health.Node", Idempotent: true}
	HealthChecks  = Method[ChecksRequest, ChecksReply]{Name: "Health.Checks", Idempotent: true}
	HealthState   = Method[StateRequest, ChecksReply]{Name: "Health.State", Idempotent: true}
)

// ChecksRequest asks for the checks of a service.
type ChecksRequest struct {
	ReadOptions
	Service string
}

// StateRequest asks for the checks with the given status. catalog.Any matches every check.
type StateRequest struct {
	ReadOptions
	State catalog.Status
	// Members asks for the serfHealth checks in any state. A leader asks only itself for them.
	Members bool `cbor:",omitempty"`
}

// ChecksReply lists checks, sorted by node and check ID.
type ChecksReply struct {
	ReadMeta
	Checks []*catalog.Check
	Next   string `cbor:",omitempty"` // Page.From of the next page, if there is one
}
