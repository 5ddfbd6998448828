package wan

import (
	"context"
	"errors"
	"net/netip"
	"time"

	"go.uber.org/zap"

	"consul.internal/gossip"
	"consul.internal/internal/fault"
	"consul.internal/model/trust"
	"consul.internal/wan/paths"
)

// Config configures the server's membership in the WAN pool.
type Config struct {
	// Gossip configures addresses, timers, keys and files. Its name, node ID and tags are overwritten
	// from Identity, and its label is set by this package.
	Gossip   gossip.Config
	Identity gossip.Identity // the same identity that the server uses in the LAN pool

	gossip.Retry
	// RemovedPath is the file that persists the list of removed datacenters. If empty, the list is
	// kept only in memory.
	RemovedPath string
	// KnownPath is the file that persists the servers of other datacenters. If empty, a restart
	// forgets those that cannot be reached.
	KnownPath string
	// ChoicesPath is the file that persists which cluster is chosen for each datacenter name. If empty, the choices are kept only
	// in memory.
	ChoicesPath string
	// ExpireDatacenters makes Gossip.ReconnectTimeout apply to the last servers of a datacenter too; see expiry.go.
	ExpireDatacenters bool
}

const (
	// DefaultPort is the default port of the WAN pool.
	DefaultPort = 8302
	// LinkRetransmits is the gossip.Timers.RetransmitMult for a server that uses federation links. It is low because links lose no
	// packets, and because the hub must forward every retransmission from every site.
	LinkRetransmits = 4
	// label keeps the WAN and LAN pools separate even if they share an encryption key.
	label = "wan"
	// indirectChecks is higher than in the LAN pool: when two datacenters are connected only through a third, few members can
	// forward a probe between them.
	indirectChecks = 8
	// joinInterval is how often to check for local servers missing from the WAN pool. Changes in
	// the LAN pool trigger a check immediately.
	joinInterval = 10 * time.Second
	// joinTimeout bounds each attempt to join the missing local servers.
	joinTimeout = 10 * time.Second
	// maxRemoved is the maximum number of removed datacenters.
	maxRemoved = 1024
	// resendInterval limits how often the list of removed datacenters is rebroadcast as servers join.
	resendInterval = 10 * time.Second
)

// DefaultConfig returns the default WAN settings, with no addresses to join.
func DefaultConfig() Config {
	c := Config{Gossip: gossip.DefaultWAN(), Retry: gossip.DefaultRetry()}
	c.Gossip.Timers.IndirectChecks = indirectChecks
	return c
}

// Validate returns all errors in the configuration.
func (c Config) Validate() error {
	errs := []error{c.Identity.Validate(), c.gossip().Validate()}
	if !c.Identity.Server {
		errs = append(errs, fault.Newf(fault.Invalid, "only servers can be in the WAN pool"))
	}
	return errors.Join(append(errs, c.Retry.Check("_wan"))...)
}

// name returns the server's name in the pool.
func (c Config) name() string { return c.Identity.Name + "." + c.Identity.Datacenter }

func (c Config) gossip() gossip.Config {
	g, id := c.Gossip, c.Identity
	id.WANPort = 0 // redundant here: it is the member's own gossip port
	g.Name, g.NodeID, g.Label, g.Tags = c.name(), id.ID, label, id.Tags()
	return g
}

type Deps struct {
	Logger  *zap.Logger
	Network gossip.Network // optional; the default is the system's network
	// Lookup resolves a host name. Optional; the default is the system's resolver.
	Lookup func(ctx context.Context, host string) ([]netip.Addr, error)
	// Expand evaluates go-sockaddr templates.
	Expand func(text string) (string, error)
	// Paths carries the gossip that cannot use the gossip port. Optional.
	Paths *paths.Paths
	// OwnServers lists the servers of the agent's datacenter, which Pool adds to the WAN pool.
	OwnServers func() []gossip.ServerMember
	// Cluster returns the current values for gossip.Identity.Cluster and gossip.Identity.Origin.
	Cluster func() (id, origin string)
	// MayBeCopy reports whether this server must leave its name to a twin; see gossip.Deps.
	MayBeCopy func() bool
	// Ledger returns the enrolment ledger, and a channel that is closed at its next change. It is nil unless the server is enrolled.
	Ledger func() (*trust.Ledger, <-chan struct{})
}
