package lan

import (
	"context"
	"errors"
	"net/netip"
	"time"

	"consul.internal/gossip"
	"consul.internal/internal/fault"
	"go.uber.org/zap"
)

// Config configures the agent's membership in the LAN pool.
type Config struct {
	// Gossip configures addresses, timers, keys and files. Its name, node ID and tags are overwritten
	// from Identity, and its label is set by this package.
	Gossip   gossip.Config
	Identity Identity

	RetryJoin     []string      // addresses, host names or go-sockaddr templates, with an optional port
	RetryInterval time.Duration // time between join attempts, after a few quick initial retries
	RetryMax      int           // give up joining after this many intervals; 0 means never
}

const (
	// DefaultPort is the default port of the LAN pool.
	DefaultPort = 8301
	// retryInterval is the default for retry_interval, matching Consul.
	retryInterval = 30 * time.Second
	// label keeps the LAN and WAN pools separate even if they share an encryption key.
	label = "lan"
)

// DefaultConfig returns the defaults for a client agent, with no addresses to join.
func DefaultConfig() Config {
	return Config{Gossip: gossip.DefaultLAN(), RetryInterval: retryInterval}
}

// Validate returns all errors in the configuration.
func (c Config) Validate() error {
	errs := []error{c.Identity.Validate(), c.gossip().Validate()}
	if c.RetryInterval <= 0 {
		errs = append(errs, fault.Newf(fault.Invalid, "retry_interval must be positive"))
	}
	if c.RetryMax < 0 {
		errs = append(errs, fault.Newf(fault.Invalid, "retry_max must not be negative"))
	}
	for _, item := range c.RetryJoin {
		errs = append(errs, gossip.CheckTarget(item))
	}
	return errors.Join(errs...)
}

func (c Config) gossip() gossip.Config {
	g := c.Gossip
	g.Name, g.NodeID, g.Label, g.Tags = c.Identity.Name, c.Identity.ID, label, c.Identity.Tags()
	return g
}

// Deps holds the dependencies of a Pool.
type Deps struct {
	Logger  *zap.Logger
	Network gossip.Network // optional; the default is the system's network
	// Lookup resolves a host name. Optional; the default is the system's resolver.
	Lookup func(ctx context.Context, host string) ([]netip.Addr, error)
	// Expand evaluates go-sockaddr templates. If nil, templates are rejected.
	Expand func(text string) (string, error)
	// Unsynced reports whether the catalog lacks results of this agent's checks; see gossip.Deps. Optional.
	Unsynced func() bool
}
