package configs

import (
	"errors"
	"strings"
	"time"

	"consul.internal/agent"
	"consul.internal/catalog"
	"consul.internal/definition"
	"consul.internal/dnsserver"
	"consul.internal/httpapi"
	"consul.internal/internal/fault"
	"consul.internal/internal/hclconf"
	"consul.internal/server"
	"consul.internal/store"
)

// Settings is the whole configuration of one agent, checked and resolved. Parts of the
// agent take their own Config out of it; only what is known after the start, such as the
// node ID, is added by package daemon.
type Settings struct {
	Dev         bool
	Node        Node
	Server      Server
	Raft        store.Config
	Operations  server.Config // what servers perform
	Agent       agent.Config
	Paths       Paths
	Addresses   Addresses
	Ports       Ports
	DNS         dnsserver.Config
	HTTP        httpapi.Config
	Limits      Limits
	Audit       Audit
	Leaving     Leaving
	Joining     Joining
	Gossip      Gossip
	Federation  Federation
	TLS         TLS
	AutoEncrypt AutoEncrypt
	Connect     Connect
	ACL         ACL
	Log         Log
	Telemetry   Telemetry
	Definitions Definitions
	RemoteExec  bool // run jobs of consul exec

	effective file          // for Diff
	where     hclconf.Found // for Place
}

// Place adds file and line to each line of an error that begins with a key, such as
// "tls.https: cert_file ...".
func (s *Settings) Place(err error) error {
	if err == nil {
		return nil
	}
	lines := strings.Split(err.Error(), "\n")
	placed := false
	for i, line := range lines {
		key, rest, _ := strings.Cut(line, ":")
		word, _, _ := strings.Cut(strings.TrimSpace(rest), " ")
		word = strings.TrimSuffix(word, ":")
		for _, name := range []string{key + "." + word, "tls.defaults." + word, key} {
			if at, ok := s.where[name]; ok {
				lines[i], placed = hclconf.Place(at)+": "+line, true
				break
			}
		}
	}
	if !placed {
		return err
	}
	return fault.With(fault.Of(err), errors.New(strings.Join(lines, "\n")))
}

// Node identifies this agent.
type Node struct {
	ID                string // "" = the one in the data directory, or a new one
	Name              string
	Locality          *catalog.Locality
	Meta              map[string]string
	Datacenter        string
	PrimaryDatacenter string
	DisableHostID     bool
	TranslateWANAddrs bool
}

// Server has the settings of a server's role.
type Server struct {
	Enabled         bool
	Bootstrap       bool          // also set for bootstrap_expect = 1
	BootstrapExpect int           // 0 or 2 and more
	ReadReplica     bool          // has no vote
	RejoinAgeMax    time.Duration // longest absence after which it may come back
}

// Paths has files and directories.
type Paths struct {
	DataDir    string // "" only with Dev
	PIDFile    string
	Config     []string // sources of the configuration
	AutoReload bool     // reload when a source changes
}

// Leaving has the settings for the end of the process.
type Leaving struct {
	OnTerminate     bool
	SkipOnInterrupt bool
	DrainTime       time.Duration
}

// Definitions has the services, checks and watches of the configuration.
type Definitions struct {
	definition.Set
	Watches []Watch
}
