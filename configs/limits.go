package configs

import "time"

type requestLimitsFile struct {
	Mode            *string  `hcl:"mode" doc:"disabled, permissive (requests above a limit are only counted and logged) or enforcing"`
	ReadRate        *float64 `hcl:"read_rate" doc:"maximum reads per second; -1 means no limit"`
	WriteRate       *float64 `hcl:"write_rate" doc:"maximum writes per second; -1 means no limit"`
	SourceReadRate  *float64 `hcl:"source_read_rate" doc:"maximum reads per second from one address; -1 means no limit"`
	SourceWriteRate *float64 `hcl:"source_write_rate" doc:"maximum writes per second from one address; -1 means no limit"`
}

// RequestLimits configures a server's request rate limits. A negative rate means no limit.
type RequestLimits struct {
	Mode            string // disabled, permissive or enforcing
	ReadRate        float64
	WriteRate       float64
	SourceReadRate  float64
	SourceWriteRate float64
}

func (r *resolver) limits() Limits {
	f := r.f.Limits
	l := Limits{
		HTTPMaxConnsPerClient: value(f.HTTPMaxConnsPerClient), HTTPSHandshakeTimeout: value(f.HTTPSHandshakeTimeout),
		RPCMaxConnsPerClient: value(f.RPCMaxConnsPerClient), RPCHandshakeTimeout: value(f.RPCHandshakeTimeout),
		RPCClientTimeout: value(f.RPCClientTimeout), RPCRate: or(f.RPCRate, -1), RPCMaxBurst: value(f.RPCMaxBurst),
		KVMaxValueSize: value(f.KVMaxValueSize), TxnMaxReqLen: value(f.TxnMaxReqLen),
	}
	q := f.RequestLimits
	l.Requests = RequestLimits{
		Mode: or(q.Mode, "disabled"), ReadRate: or(q.ReadRate, -1), WriteRate: or(q.WriteRate, -1),
		SourceReadRate: or(q.SourceReadRate, -1), SourceWriteRate: or(q.SourceWriteRate, -1),
	}
	for _, d := range []struct {
		key   string
		given time.Duration
	}{{"limits.https_handshake_timeout", l.HTTPSHandshakeTimeout}, {"limits.rpc_handshake_timeout", l.RPCHandshakeTimeout}} {
		if d.given <= 0 {
			r.errorf(d.key, "%s cannot be %s. Must be greater than 0", d.key, d.given)
		}
	}
	return l
}

type limitsFile struct {
	HTTPMaxConnsPerClient *int              `hcl:"http_max_conns_per_client" reload:"yes" doc:"maximum concurrent HTTP connections per client address; 0 means no limit"`
	HTTPMaxBodySize       *int              `hcl:"http_max_request_body_size" reload:"yes" doc:"maximum size of a request's body in bytes, except for KV values, transactions and snapshots; unset or 0 means 1 MiB"`
	HTTPSHandshakeTimeout *time.Duration    `hcl:"https_handshake_timeout" doc:"timeout for the TLS handshake on HTTPS connections"`
	RPCHandshakeTimeout   *time.Duration    `hcl:"rpc_handshake_timeout" doc:"timeout for the handshake on incoming RPC connections"`
	RPCClientTimeout      *time.Duration    `hcl:"rpc_client_timeout" reload:"yes" doc:"how long a client agent waits for the response to a non-blocking RPC; the time above performance.rpc_hold_timeout (7s) counts only for a large or far request, and for a read that waits for its turn"`
	RPCMaxConnsPerClient  *int              `hcl:"rpc_max_conns_per_client" reload:"yes" doc:"maximum concurrent RPC connections per client address; 0 means no limit"`
	RPCRate               *float64          `hcl:"rpc_rate" reload:"yes" doc:"maximum requests per second from this agent to the servers; -1 means no limit"`
	RPCMaxBurst           *int              `hcl:"rpc_max_burst" reload:"yes" doc:"burst size for rpc_rate"`
	KVMaxValueSize        *int              `hcl:"kv_max_value_size" reload:"yes" doc:"maximum size of a KV value, in bytes"`
	TxnMaxReqLen          *int              `hcl:"txn_max_req_len" reload:"yes" doc:"maximum size of a transaction's request body, in bytes"`
	RequestLimits         requestLimitsFile `hcl:"request_limits" reload:"yes" doc:"request rate limits on a server, overall and per source address"`
}

// Limits holds the limits on incoming connections and requests, and on the agent's own RPCs.
type Limits struct {
	HTTPMaxConnsPerClient int
	HTTPSHandshakeTimeout time.Duration
	RPCMaxConnsPerClient  int
	RPCHandshakeTimeout   time.Duration
	RPCClientTimeout      time.Duration // for calls that are not blocking queries
	RPCRate               float64       // outgoing RPCs per second; negative means no limit
	RPCMaxBurst           int           // burst size for RPCRate
	Requests              RequestLimits
	KVMaxValueSize        int // bytes
	TxnMaxReqLen          int // bytes
}
