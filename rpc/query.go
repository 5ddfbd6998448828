package rpc

import (
	"time"

	"consul.internal/model/catalog"
	"consul.internal/model/lookups"
	"consul.internal/model/query"
	"consul.internal/steer"
)

// Operations on prepared queries.
var (
	QueryApply         = Method[QueryApplyRequest, QueryApplyReply]{Name: "Query.Apply"}
	QueryGet           = Method[QueryGetRequest, QueriesReply]{Name: "Query.Get", Idempotent: true}
	QueryList          = Method[QueryListRequest, QueriesReply]{Name: "Query.List", Idempotent: true}
	QueryExplain       = Method[QueryExecuteRequest, QueryExplainReply]{Name: "Query.Explain", Idempotent: true}
	QueryExecute       = Method[QueryExecuteRequest, QueryExecuteReply]{Name: "Query.Execute", Idempotent: true}
	QueryExecuteRemote = Method[QueryRemoteRequest, QueryExecuteReply]{Name: "Query.ExecuteRemote", Idempotent: true}
)

// QueryOp is a write operation on a prepared query.
type QueryOp uint8

const (
	QueryCreate QueryOp = iota
	QueryUpdate
	QueryDelete
)

// QueryApplyRequest creates, updates or deletes a prepared query. A new query gets its ID from
// the server.
type QueryApplyRequest struct {
	Target
	Op    QueryOp
	Query *query.Query
	// Restore lets QueryUpdate create the query under its ID. It needs acl:write.
	Restore bool `cbor:",omitempty"`
}

// QueryApplyReply carries the ID of the affected query.
type QueryApplyReply struct{ ID string }

// QueryGetRequest asks for the definition of one query.
type QueryGetRequest struct {
	ReadOptions
	ID string
}

// QueryListRequest asks for all prepared query definitions.
type QueryListRequest struct{ ReadOptions }

// QueriesReply lists prepared query definitions, sorted by ID.
type QueriesReply struct {
	ReadMeta
	Queries []*query.Query
}

// QueryExecuteRequest executes or explains a prepared query. Its Near option overrides the
// definition's. If MinIndex is set, the request is a blocking query.
type QueryExecuteRequest struct {
	ReadOptions
	Query   string // ID or name
	Limit   int    // maximum number of instances; 0 means all
	Connect bool   // return mesh-capable instances, whatever the definition says
	Origin  QueryOrigin
	// Brief asks only for what DNS uses; see query.Brief. The server can then answer for remote datacenters from memory.
	Brief bool
	// NoFailover asks for the local result only, which is fast. NeedsFailover in the reply says whether the query would have failed
	// over.
	NoFailover bool `cbor:",omitempty"`
	// Steers says that the caller applies traffic policies itself, and asks for QueryExecuteReply.Candidates.
	Steers bool `cbor:",omitempty"`
	// Floor is the position of the caller's last result. A follower that has not reached it leaves the request to the leader.
	Floor query.Position `cbor:",omitempty"`
}

// QueryOrigin describes the client on whose behalf a prepared query is executed.
type QueryOrigin struct {
	Node    string // node name of the agent that received the request
	Segment string // that agent's network segment
	IP      string // the client's IP address
}

// QueryExplainReply carries the query definition that would be executed.
type QueryExplainReply struct {
	ReadMeta
	Query *query.Query
}

// QueryExecuteReply is the result of executing a prepared query.
type QueryExecuteReply struct {
	ReadMeta
	Service    string
	Instances  []*catalog.Instance // in the order in which clients should use them
	DNS        query.DNS
	Datacenter string // datacenter that the instances are in
	Failovers  int    // number of remote datacenters tried
	// Sorted reports that the instances are sorted by distance, not shuffled.
	Sorted bool
	// Varies reports that the result depends on the client.
	Varies bool
	// Stale reports that the instances are the last known answer from an unreachable datacenter.
	Stale bool
	// DataAge is the time since the instances of a remote datacenter were last confirmed as current.
	DataAge time.Duration `cbor:",omitempty"`
	// NeedsFailover reports that the local result is empty or drained, and that NoFailover prevented the failover.
	NeedsFailover bool `cbor:",omitempty"`
	// Unknown lists the datacenters that could not be queried. It is set only if no instance was found and the request has Brief
	// set. Without Brief, the request fails in that situation.
	Unknown []string `cbor:",omitempty"`
	// Parent reports that another query has a name below this one, as primary.db is below db. It is set only if the request has
	// Brief. Such a request gets an empty reply instead of an error if no query has the name itself.
	Parent bool `cbor:",omitempty"`
	// Applied is a position that the server had reached before it read the result. Leads reports that the server was the confirmed
	// leader, whose result is right even below the request's Floor, as after all disks were put back.
	Applied query.Position `cbor:",omitempty"`
	Leads   bool           `cbor:",omitempty"`
	// Remote is like Applied for the log of Datacenter, after a failover.
	Remote query.Position `cbor:",omitempty"`
	// Executed identifies the query for the caller's record of lookups.
	Executed lookups.Execution `cbor:",omitempty"`
	// Reasons says why each datacenter was used or skipped in a failover.
	Reasons []steer.Reason `cbor:",omitempty"`
	// Candidates is set if the request has Steers, and a traffic policy or a drain applies. The caller then picks instances from
	// Candidates. The Instances field reflects drains and Limit, but not traffic policies.
	Candidates *steer.Candidates `cbor:",omitempty"`
}

// QueryRemoteRequest executes a query definition sent by another datacenter, without further
// failover. The reply has Candidates if a drain applies.
type QueryRemoteRequest struct {
	ReadOptions
	Query   *query.Query
	Limit   int
	Connect bool
	Brief   bool `cbor:",omitempty"` // as in QueryExecuteRequest; release 0.8.0 ignores it
}
