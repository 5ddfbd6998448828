package agent

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"time"

	"go.uber.org/zap"

	"consul.internal/agent/tokens"
	"consul.internal/checks"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/definition"
	"consul.internal/rpc"
)

const (
	// DefaultCheckUpdateInterval is the default for check_update_interval: how long the agent may
	// delay sending a check update in which only the output changed.
	DefaultCheckUpdateInterval = 5 * time.Minute
	// DefaultSyncInterval is the documented anti-entropy interval for small clusters: the time
	// between full comparisons with the catalog.
	DefaultSyncInterval = time.Minute
	// syncWait is how long a request waits for the servers to accept its change. It outlasts a
	// leader election, which takes 1.1 s.
	syncWait = 3 * time.Second
	// unreachableWait is how long a request waits if no server can be reached. The request first waits for reachableDelay, and only
	// then tests whether a server is reachable.
	unreachableWait = 500 * time.Millisecond
	reachableDelay  = 250 * time.Millisecond
	// shortDNSWait is how long a request waits for its change to appear in this agent's DNS if
	// the previous such wait failed.
	shortDNSWait = 250 * time.Millisecond
	// requestRetry is the initial backoff after a failed synchronisation while requests are waiting.
	requestRetry = 25 * time.Millisecond
	// leaderPoll is how often the syncer polls Deps.HasLeader while it waits to retry.
	leaderPoll = 100 * time.Millisecond
	// maxSyncBytes limits the size of a batch of changes. It is well below the message size limit.
	maxSyncBytes = 2 << 20
	// maxJobBytes limits the checks of one change, which is one entry of the raft log.
	maxJobBytes = 512 << 10
	// retryMin and retryMax bound the pause after a failed synchronisation. The first
	// retry is quick, because elections take a second.
	retryMin = 250 * time.Millisecond
	retryMax = 15 * time.Second
	// outageRetries is how often per sync interval a change is retried while its token cannot be checked. That is about every 2 s
	// with up to 128 nodes, and every 15 s with 5,000.
	outageRetries = 30
	// callTimeout bounds one call to the servers, so that a server that hangs does not
	// stop the synchronisation.
	callTimeout = 30 * time.Second
	// maxLoggedDenials limits how many ACL denials are remembered to avoid logging them twice. It
	// exceeds the number of services expected on one machine.
	maxLoggedDenials = 1024
	// reapInterval is how often critical services are checked for deregistration, as
	// documented.
	reapInterval = 30 * time.Second
	// minDeregisterAfter is the documented minimum for deregister_critical_service_after.
	minDeregisterAfter = time.Minute
	// stateFlushTime is how long TTL heartbeats are batched before they are written to disk. A
	// restart may lose the last second of heartbeats.
	stateFlushTime = time.Second
	// maxStateAge caps a TTL so that adding it to a time cannot overflow.
	maxStateAge = 100 * 365 * 24 * time.Hour
	// segmentMetaKey is the key of the network segment in the node metadata.
	segmentMetaKey = "consul-network-segment"
)

// Config describes this node and its checks.
type Config struct {
	NodeName        string
	NodeID          string
	Datacenter      string
	Address         string            // advertised address
	TaggedAddresses map[string]string // nil means lan and wan, both with Address
	NodeMeta        map[string]string
	Locality        *catalog.Locality // optional
	Version         string            // added to the node metadata
	// Server is the service that the leader registers for this server; nil on client agents. It
	// is merged into a local definition with the same ID.
	Server  *catalog.Service
	DataDir string // "" disables persistence

	// EnableScriptChecks permits checks that run commands. EnableLocalScriptChecks
	// permits them in configuration files only.
	EnableScriptChecks      bool
	EnableLocalScriptChecks bool
	CheckUpdateInterval     time.Duration  // 0 sends output changes immediately
	CheckOutputMaxSize      int            // bytes; 0 means checks.DefaultOutputMaxSize
	SyncInterval            time.Duration  // 0 means DefaultSyncInterval
	Systemd                 checks.Systemd // for os_service checks

	SidecarPorts, ExposePorts PortRange
	ProxyBind                 string        // optional; the built-in proxy's address, used by sidecar checks
	NomadSidecars             bool          // Nomad runs the sidecars that it registers
	ProxyStart                time.Duration // how long the built-in proxy may take to open a new sidecar's port

	// Containers restores the saved services of containers at startup, provided that BootID has not changed.
	Containers bool
	BootID     string // changes when the machine restarts; optional

	Set Set // content of the configuration files; see Local.Reload
}

// Set is the part of the configuration that a reload can change.
type Set struct {
	Services           []definition.Service
	Checks             []definition.Check
	NodeMeta           map[string]string // replaces Config.NodeMeta; nil keeps it
	DiscardCheckOutput bool
	ContainerToken     string // token for registering container services; "" is the anonymous token
}

// DefaultConfig returns the documented defaults.
func DefaultConfig() Config {
	return Config{
		Datacenter:          "dc1",
		CheckUpdateInterval: DefaultCheckUpdateInterval,
		CheckOutputMaxSize:  checks.DefaultOutputMaxSize,
		SyncInterval:        DefaultSyncInterval,
		SidecarPorts:        PortRange{21000, 21255},
		ExposePorts:         PortRange{21500, 21755},
	}
}

// Validate returns an error if a setting or a definition in Set is invalid.
func (c *Config) Validate() error {
	switch {
	case c.NodeName == "":
		return errors.New("node_name must not be empty")
	case c.Address == "":
		return errors.New("the advertised address of the node must not be empty: set advertise_addr or bind_addr")
	case c.CheckUpdateInterval < 0:
		return errors.New("check_update_interval must not be negative")
	case c.CheckOutputMaxSize < 0:
		return errors.New("check_output_max_size must be positive")
	case c.SyncInterval < 0:
		return fmt.Errorf("the catalog sync interval for services and checks is %v; use 0 or more", c.SyncInterval)
	}
	plan, err := c.plan(&c.Set, &ports{files: new(files)})
	if err != nil {
		return err
	}
	for _, p := range plan.checks {
		if id := p.check.ServiceID; id != "" && !plan.hasService(id) && !(&files{dir: c.DataDir}).hasService(id) {
			return fault.InKey("checks."+p.id, "check %q: ServiceID %q does not exist", p.id, id)
		}
	}
	return nil
}

func (c Config) withDefaults() Config {
	if c.SyncInterval == 0 {
		c.SyncInterval = DefaultSyncInterval
	}
	if c.CheckOutputMaxSize == 0 {
		c.CheckOutputMaxSize = checks.DefaultOutputMaxSize
	}
	if c.TaggedAddresses == nil {
		c.TaggedAddresses = map[string]string{catalog.TaggedLAN: c.Address, catalog.TaggedWAN: c.Address}
		switch addressFamily(c.Address) {
		case 4:
			c.TaggedAddresses[catalog.TaggedLANIPv4], c.TaggedAddresses[catalog.TaggedWANIPv4] = c.Address, c.Address
		case 6:
			c.TaggedAddresses[catalog.TaggedLANIPv6], c.TaggedAddresses[catalog.TaggedWANIPv6] = c.Address, c.Address
		}
	}
	return c
}

// node returns the catalog entry of this node.
func (c *Config) node(meta map[string]string) *catalog.Node {
	all := make(map[string]string, len(meta)+2)
	for k, v := range meta {
		all[k] = v
	}
	all[segmentMetaKey] = "" // there is only the default segment
	if c.Version != "" {
		all[catalog.VersionMetaKey] = c.Version
	}
	return &catalog.Node{
		ID: c.NodeID, Name: c.NodeName, Address: c.Address, Datacenter: c.Datacenter,
		TaggedAddresses: c.TaggedAddresses, Meta: all, Locality: c.Locality,
	}
}

// addressFamily returns 4 or 6 for an IP address, and 0 for other strings.
func addressFamily(addr string) int {
	ip, err := netip.ParseAddr(addr)
	switch {
	case err != nil:
		return 0
	case ip.Is4() || ip.Is4In6():
		return 4
	default:
		return 6
	}
}

type Deps struct {
	Caller      rpc.Caller // calls the servers
	Logger      *zap.Logger
	Rand        func(int64) int64 // returns a number in [0, n); nil means math/rand/v2
	Tokens      *tokens.Store     // tokens for definitions without one
	ClusterSize func() int        // number of members of the datacenter
	// Reachable reports whether any server responds before the context is done.
	Reachable func(context.Context) bool
	// HasLeader reports, from cached state, whether the servers have a leader.
	HasLeader func() bool
	// Node returns this node's entry in the agent's view of the catalog, or nil. The bool reports whether the view is current.
	Node func(context.Context) (*catalog.Node, bool)
	// IDHolder returns the name of another running agent that has this agent's node ID, or "". suspect is an address at which such an
	// agent may run; it may be invalid.
	IDHolder func(ctx context.Context, suspect netip.Addr) string
	// Shown waits until this agent's DNS answers reflect all changes up to the given raft index.
	Shown     func(ctx context.Context, index uint64) error
	CheckTLS  checks.TLSFunc  // TLS settings for checks; nil without enable_agent_tls_for_checks
	CheckDial checks.DialFunc // opens the connections of checks; nil means the machine's network
}

func (d Deps) withDefaults() Deps {
	if d.Rand == nil {
		d.Rand = rand.Int64N
	}
	return d
}
