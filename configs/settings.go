package configs

import (
	"errors"
	"fmt"
	"time"

	"consul.internal/agent"
	"consul.internal/agent/checker"
	"consul.internal/agent/containers"
	"consul.internal/agent/watches"
	"consul.internal/dnsserver"
	"consul.internal/httpapi"
	"consul.internal/internal/fault"
	"consul.internal/internal/hclconf"
	"consul.internal/model/catalog"
	"consul.internal/model/definition"
	"consul.internal/model/lookups"
	"consul.internal/server/backend"
	"consul.internal/store"
	"consul.internal/store/archiver"
)

// Settings is an agent's complete configuration, validated and resolved. Each component takes
// its own Config from it. Package daemon adds only the values that are not known until startup,
// such as the node ID.
type Settings struct {
	Dev        bool
	Node       Node
	Server     Server
	Raft       store.Config
	Snapshots  archiver.Config
	Operations backend.Config // configures a server's RPC handlers
	Agent      agent.Config
	Containers containers.Config
	Paths      Paths
	Addresses  Addresses
	Ports      Ports
	DNS        dnsserver.Config
	HTTP       httpapi.Config
	Limits     Limits
	Audit      Audit
	Leaving    LeaveSettings
	Joining    JoinSettings
	Gossip     Gossip
	Federation Federation
	FullCopy   FullCopy

	ExternalChecks checker.Config

	TLS         TLS
	AutoEncrypt AutoEncrypt
	Connect     Connect
	ACL         ACL
	Log         Log
	Telemetry   Telemetry
	Definitions Definitions
	RemoteExec  bool // whether to run "consul exec" jobs
	Lookups     lookups.Mode

	certificates checksums // of the files that the sources name, as they were at the load

	effective file              // merged sources, compared by Diff
	where     hclconf.Positions // source position of each key, used by Place
	input     *Input            // input and texts are the original sources, which MovedTo resolves again
	texts     []sourceText
	inherited inheritance
}

// Place prefixes each error in err that is about a configuration key (see fault.KeyError) with the
// file and line that set the key.
func (s *Settings) Place(err error) error {
	parts := fault.Split(err)
	for i, part := range parts {
		keys := fault.Keys(part)
		if len(keys) == 2 { // a TLS block and one of its keys; the key may be inherited from tls.defaults
			keys = []string{keys[0] + "." + keys[1], "tls.defaults." + keys[1], keys[0]}
		}
		for _, key := range keys {
			if at, ok := s.where[key]; ok {
				parts[i] = fmt.Errorf("%s: %w", hclconf.Place(at), part)
				break
			}
		}
	}
	return errors.Join(parts...)
}

// Node identifies this agent.
type Node struct {
	ID                string // if empty, the ID is read from the data directory or generated
	Name              string
	Locality          *catalog.Locality
	Meta              map[string]string
	Datacenter        string
	FormerDatacenter  string // permits a server's rename
	PrimaryDatacenter string
	DisableHostID     bool
	TranslateWANAddrs bool
}

// Server specifies whether the agent runs as a server, and how it bootstraps the cluster.
type Server struct {
	Enabled         bool
	Bootstrap       bool // also set for bootstrap_expect = 1
	BootstrapExpect int  // either 0 or at least 2
	ReadReplica     bool // run as a non-voter
}

// Paths lists the files and directories that the agent uses.
type Paths struct {
	DataDir     string // may be empty only in dev mode
	IdentityDir string // empty unless the machine is enrolled
	PIDFile     string
	Config      []string // configuration files and directories
	AutoReload  bool     // reload when a source changes
}

// LeaveSettings controls whether and how the agent leaves the cluster on shutdown.
type LeaveSettings struct {
	OnTerminate     bool
	SkipOnInterrupt bool
	DrainTime       time.Duration
}

// Definitions holds the services, checks and watches defined in the configuration.
type Definitions struct {
	definition.Set
	Watches []watches.Watch
}
