package httpapi

import (
	"cmp"
	"fmt"
	"net/netip"
	"time"

	"consul.internal/httpapi/edge"
	"consul.internal/httpapi/metricsproxy"
	"consul.internal/httpapi/ui"
)

type Config struct {
	edge.Settings
	// Addrs lists the "host:port" addresses on which to serve plain HTTP.
	Addrs []string
	// SecureAddrs lists the "host:port" addresses on which to serve HTTPS.
	SecureAddrs []string
	// Steered is where the steered port listens.
	Steered Port
	// HandshakeTimeout bounds a TLS handshake together with the first request header; 0
	// means headerTimeout.
	HandshakeTimeout time.Duration
	// HeaderTimeout is how long a client has to send the request headers; 0 means headerTimeout.
	HeaderTimeout time.Duration
	// BodyTimeout is how long a client has to send the request body; 0 means bodyTimeout.
	BodyTimeout time.Duration
	// WriteTimeout is how long a client has to read a response that is not a stream; 0 means the default of edge.LimitWriting.
	WriteTimeout time.Duration
	// IdleTimeout is how long an idle connection stays open; 0 means idleTimeout.
	IdleTimeout time.Duration
	// MaxBodySize limits the request bodies that have no endpoint-specific limit; 0 means maxBody.
	MaxBodySize int64
	// WriteFrom lists the networks allowed to make write requests. An empty list allows all.
	WriteFrom []netip.Prefix
	// AllowedHosts lists the Host header values accepted in addition to NodeName and Domains.
	// Each entry is a host name, a "*.zone" wildcard, or "*" to accept any host.
	AllowedHosts []string
	// Domains are the DNS zones of the agent.
	Domains []string
	// NoCache makes the server ignore the ?cached parameter.
	NoCache bool
	// Sockets are Unix sockets to listen on.
	Sockets []Socket
	// ResponseHeaders are added to every response.
	ResponseHeaders map[string]string
	// BlockEndpoints are path prefixes that return 403.
	BlockEndpoints []string
	// MaxConnsPerClient limits the connections from one address; 0 disables the limit.
	MaxConnsPerClient int
	// MaxHeaderBytes is the maximum size of a request's headers; 0 means maxHeader.
	MaxHeaderBytes int
	// EnableDebug serves /debug/pprof even when ACLs are disabled. When ACLs are enabled,
	// the endpoint is always served and requires operator:read.
	EnableDebug bool
	// UI enables the web interface, which is configured by Pages.
	UI    bool
	Pages ui.Config
	// Metrics configures the proxy to the metrics database.
	Metrics metricsproxy.Config
}

const (
	// maxValue is the default size limit for a KV value and for a transaction, as in
	// Consul. Larger raft entries delay heartbeats.
	maxValue = 512 << 10
	// headerTimeout is how long a client has to send the request headers.
	headerTimeout = 10 * time.Second
	// idleTimeout is how long an idle connection stays open. It exceeds the official client's
	// 90 s idle timeout, so that the client never reuses a connection the server has closed.
	idleTimeout = 120 * time.Second
	// maxHeader is the default size limit for request headers, with ample room for tokens and JWTs.
	maxHeader = 64 << 10
	// maxConns limits the total number of connections. The total is also capped at
	// 1/connParts of the process's open file limit.
	maxConns  = 8192
	connParts = 4
)

// DefaultConfig returns a Config with the same defaults as Consul.
func DefaultConfig() Config {
	return Config{
		Addrs:             []string{"127.0.0.1:8500"},
		MaxConnsPerClient: 200,
		Settings: edge.Settings{
			DefaultQueryTime: 5 * time.Minute,
			MaxQueryTime:     10 * time.Minute,
			KVMaxValueSize:   maxValue,
			TxnMaxReqLen:     maxValue,
		},
	}
}

// headerTimeouts returns the timeouts for reading request headers on HTTP and on HTTPS. Package net/http has one timeout for the
// TLS handshake and the headers, so HTTPS gets the shorter of the two settings.
func (c *Config) headerTimeouts() (plain, secure time.Duration) {
	plain = cmp.Or(c.HeaderTimeout, headerTimeout)
	secure = cmp.Or(c.HandshakeTimeout, plain)
	return plain, min(secure, cmp.Or(c.HeaderTimeout, secure))
}

// On reports whether there is an address to listen on.
func (c *Config) On() bool { return len(c.Addrs)+len(c.SecureAddrs)+len(c.Sockets) > 0 }

func (c *Config) Validate() error {
	if c.DefaultQueryTime <= 0 || c.MaxQueryTime <= 0 {
		return fmt.Errorf("default_query_time and max_query_time must be greater than 0")
	}
	if c.KVMaxValueSize <= 0 || c.TxnMaxReqLen <= 0 {
		return fmt.Errorf("limits.kv_max_value_size and limits.txn_max_req_len must be greater than 0")
	}
	return cmp.Or(c.Pages.Validate(), c.Metrics.Validate())
}
