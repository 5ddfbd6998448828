package configs

import "time"

type requestLimitsFile struct {
	Mode            *string  `hcl:"mode" doc:"disabled, permissive (requests above a limit are only counted and logged) or enforcing"`
	ReadRate        *float64 `hcl:"read_rate" doc:"reads a second; -1 is no limit"`
	WriteRate       *float64 `hcl:"write_rate" doc:"writes a second; -1 is no limit"`
	SourceReadRate  *float64 `hcl:"source_read_rate" doc:"reads a second from one address; -1 is no limit"`
	SourceWriteRate *float64 `hcl:"source_write_rate" doc:"writes a second from one address; -1 is no limit"`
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
			r.errorf(d.key, "%s cannot be %s. Must be more than 0", d.key, d.given)
		}
	}
	return l
}

type limitsFile struct {
	HTTPMaxConnsPerClient *int              `hcl:"http_max_conns_per_client" reload:"yes" doc:"HTTP connections of one address; 0 is no limit"`
	HTTPSHandshakeTimeout *time.Duration    `hcl:"https_handshake_timeout" doc:"how long a TLS handshake of HTTPS may take"`
	RPCHandshakeTimeout   *time.Duration    `hcl:"rpc_handshake_timeout" doc:"how long the first bytes of an RPC connection may take"`
	RPCClientTimeout      *time.Duration    `hcl:"rpc_client_timeout" reload:"yes" doc:"how long a client waits for an answer that does not block"`
	RPCMaxConnsPerClient  *int              `hcl:"rpc_max_conns_per_client" reload:"yes" doc:"RPC connections of one address; 0 is no limit"`
	RPCRate               *float64          `hcl:"rpc_rate" reload:"yes" doc:"requests a second that this agent may send to servers; -1 is no limit"`
	RPCMaxBurst           *int              `hcl:"rpc_max_burst" reload:"yes" doc:"requests above rpc_rate in one moment"`
	KVMaxValueSize        *int              `hcl:"kv_max_value_size" reload:"yes" doc:"bytes of one key's value"`
	TxnMaxReqLen          *int              `hcl:"txn_max_req_len" reload:"yes" doc:"bytes of one transaction"`
	RequestLimits         requestLimitsFile `hcl:"request_limits" reload:"yes" doc:"limits of a server on requests, in all and of each source"`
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
