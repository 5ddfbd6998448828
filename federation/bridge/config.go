package bridge

import (
	"time"

	"consul.internal/internal/client/consulhttp"
)

// Source configures the connection to a followed Consul datacenter.
type Source struct {
	Addresses      []string `hcl:"consul" doc:"HTTP API addresses of the Consul agents, such as https://10.0.0.9:8501; if one fails, the next is used"`
	Token          string   `hcl:"token" doc:"ACL token for the followed cluster; needs read access to all nodes and services, and write access for publish"`
	Publish        bool     `hcl:"publish" doc:"publish local services to the followed datacenter's catalog; false removes them"`
	consulhttp.TLS `hcl:",inline"`
}

// Config configures a Bridge.
type Config struct {
	Source
	Datacenter string // the followed Consul datacenter
	Own        string // this server's datacenter
	// Sharing is the number of followed datacenters that use the same address. They divide the address's request limits among them.
	Sharing int
}

// Merged reports whether the followed datacenter has the local datacenter's name, so that its entries are imported into the local
// catalog.
func (c *Config) Merged() bool { return c.Datacenter == c.Own }

// publishedName returns the name under which a local node is registered in the followed datacenter.
func (c *Config) publishedName(node string) string { return withSuffix(node, "-new-"+c.Own) }

// share returns this bridge's part of a per-address request limit, at least 1.
func (c *Config) share(limit int) int { return max(1, limit/max(1, c.Sharing)) }

const (
	// maxBlocking, maxReads and maxWrites bound the concurrent requests to one address. Together
	// they stay below the 200 connections that Consul accepts from one client by default.
	maxBlocking = 100
	maxReads    = 32
	maxWrites   = 8
	// pollRate bounds the requests per second for services without a blocking query.
	pollRate = 200
	// pingInterval is how often the source is probed for liveness. It is also the minimum
	// polling interval.
	pingInterval = time.Second
	// staleAfter is how long the followed cluster may be unresponsive before its entries are marked stale.
	staleAfter = 2 * time.Second
	// requestTimeout is the timeout for one request. Blocking queries add blockingWait to it.
	requestTimeout = 10 * time.Second
	// blockingWait is a blocking query's wait time. It bounds the delay if a query misses a change.
	blockingWait = 30 * time.Second
	// minPause is the minimum delay between passes, and between reads of a rapidly changing service.
	minPause = 50 * time.Millisecond
	// maxBackoff is the longest pause before a failed request is retried.
	maxBackoff = 8 * time.Second

	// maxServices, maxBytes and maxEntry bound the memory used per source. They limit the number of
	// service names, the total size of all JSON responses, and the JSON size of one node or instance.
	maxServices = 20_000
	maxBytes    = 512 << 20
	maxEntry    = 256 << 10
)
