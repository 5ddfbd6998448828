package bridge

import (
	"time"

	"consul.internal/internal/consulhttp"
)

// Source is a datacenter of Consul, as the configuration describes it.
type Source struct {
	Addresses      []string `hcl:"consul" doc:"HTTP APIs of its agents, such as https://10.0.0.9:8501; the next one is used when one fails"`
	Token          string   `hcl:"token" doc:"ACL token of that cluster: reads all nodes and services, and writes them for publish"`
	Publish        bool     `hcl:"publish" doc:"write this datacenter's services into its catalog; false removes them"`
	consulhttp.TLS `hcl:",inline"`
}

// Config configures a Bridge.
type Config struct {
	Source
	Datacenter string // of the source
	Own        string // this server's datacenter
	// Sharing is the number of sources with a common address, which divide its limits.
	Sharing int
}

// Merged reports whether the source's entries become part of this datacenter.
func (c *Config) Merged() bool { return c.Datacenter == c.Own }

// share returns this source's part of a limit.
func (c *Config) share(limit int) int { return max(1, limit/max(1, c.Sharing)) }

const (
	// maxBlocking, maxReads and maxWrites bound the concurrent requests to one address. Together
	// they stay below the 200 connections that Consul accepts from one client by default.
	maxBlocking = 100
	maxReads    = 32
	maxWrites   = 8
	// pollRate bounds the requests per second for services without a blocking query.
	pollRate = 200
	// pingInterval is the interval of the requests that tell whether the source lives, and the
	// shortest one of polls.
	pingInterval = time.Second
	// staleAfter is how long entries count as current without an answer.
	staleAfter = 2 * time.Second
	// requestTimeout bounds a request, in addition to the wait of a blocking query.
	requestTimeout = 10 * time.Second
	// blockingWait is the wait of a blocking query. It bounds the harm of one that misses a change.
	blockingWait = 30 * time.Second
	// minPause separates two passes, or two reads of a service that changes all the time.
	minPause = 50 * time.Millisecond
	// maxBackoff is the longest pause before a failed request is repeated.
	maxBackoff = 8 * time.Second

	// maxServices, maxBytes and maxEntry bound the memory for one source: the number of service
	// names, the JSON of all answers, and the JSON of one node or instance.
	maxServices = 20_000
	maxBytes    = 512 << 20
	maxEntry    = 256 << 10
)
