package configs

import (
	"cmp"
	"os"
	"regexp"
	"strings"
	"time"

	"consul.internal/agent"
	"consul.internal/gossip"
	"consul.internal/internal/version"
	"consul.internal/model/catalog"
	"consul.internal/model/definition"
	"consul.internal/model/kv"
	"consul.internal/server/backend"
	"consul.internal/store"
	"github.com/hashicorp/go-uuid"
)

// resolver converts the merged configuration to Settings, collecting errors and warnings.
type resolver struct {
	*findings
	f    *file
	loc  *locator
	host Host
	dev  bool

	sources []string
	moveTo  *destination // if set, overrides the node name and addresses after an address change
}

// value returns *p, or the zero value if p is nil.
func value[T any](p *T) T {
	if p == nil {
		var zero T
		return zero
	}
	return *p
}

func or[T any](p *T, otherwise T) T {
	if p == nil {
		return otherwise
	}
	return *p
}

func (r *resolver) settings() *Settings {
	f := r.f
	s := &Settings{Dev: r.dev, effective: *f, where: r.where}
	s.Server = r.server()
	s.Node = r.node()
	s.Paths = r.paths()
	s.Raft = r.raft(s)
	s.Snapshots = r.snapshots(s)
	s.Ports = r.ports(s.Server.Enabled)
	if r.moveTo != nil {
		s.Addresses = r.moveTo.addresses
	} else {
		if !r.dev && s.Paths.DataDir != "" {
			r.loc.recall(s.Paths.DataDir, s.Node.Name)
		}
		s.Addresses = r.loc.addresses(s.Ports)
	}
	r.loc.distinct(&s.Addresses, s.Server.Enabled, s.Ports)
	s.DNS = r.dns(&s.Addresses)
	r.maxStale(s.DNS.MaxStale)
	s.Limits = r.limits()
	s.Audit = r.audit()
	s.Leaving = LeaveSettings{
		OnTerminate:     or(f.LeaveOnTerm, !s.Server.Enabled),
		SkipOnInterrupt: or(f.SkipLeaveOnInt, s.Server.Enabled),
		DrainTime:       value(f.Performance.LeaveDrainTime),
	}
	s.Joining = JoinSettings{
		LAN: gossip.Retry{
			RetryJoin: r.targets("retry_join", f.RetryJoin), RetryInterval: value(f.RetryInterval), RetryMax: value(f.RetryMax),
		},
		WAN: gossip.Retry{
			RetryJoin:     r.targets("retry_join_wan", f.RetryJoinWAN),
			RetryInterval: value(f.RetryIntervalWAN), RetryMax: value(f.RetryMaxWAN),
		},
	}
	s.Gossip = r.gossip()
	s.Federation = r.federation(s)
	s.FullCopy = r.fullCopy(s)
	s.ExternalChecks = r.externalChecks()
	s.TLS = r.tls()
	s.Federation.Link = r.links(s)
	r.mesh(s)
	s.ACL = r.acl()
	r.identity(s)
	s.Log = r.log()
	s.Telemetry = Telemetry{
		Prefix: value(f.Telemetry.MetricsPrefix), DisableHostname: value(f.Telemetry.DisableHostname),
		FilterDefault: value(f.Telemetry.FilterDefault), PrefixFilter: f.Telemetry.PrefixFilter,
		PrometheusRetention: value(f.Telemetry.PrometheusRetention),
		Statsd:              value(f.Telemetry.StatsdAddr), Statsite: value(f.Telemetry.StatsiteAddr),
		Dogstatsd: value(f.Telemetry.DogstatsdAddr), DogstatsdTags: f.Telemetry.DogstatsdTags,
		RetryFailed: value(f.Telemetry.RetryFailedConfig), HostMetrics: value(f.Telemetry.EnableHostMetrics),
	}
	s.Operations = r.operations(s)
	s.HTTP = r.http(s)
	s.Definitions = r.definitions(value(f.EnableScriptChecks) || value(f.EnableLocalScriptChecks))
	s.Agent = r.agent(s)
	s.Containers = r.containers(s)
	r.builtinProxy(s)
	s.RemoteExec, s.Lookups = !or(f.DisableRemoteExec, true), r.lookups()
	r.gossipKey()
	r.words()
	r.bounds()
	return s
}

// server resolves the server and bootstrap settings, treating -bootstrap-expect=1 as -bootstrap.
func (r *resolver) server() Server {
	f := r.f
	s := Server{
		Enabled: value(f.Server), Bootstrap: value(f.Bootstrap),
		BootstrapExpect: value(f.BootstrapExpect), ReadReplica: value(f.ReadReplica),
	}
	expect := s.BootstrapExpect
	switch {
	case expect < 0:
		r.errorf("bootstrap_expect", "bootstrap_expect cannot be %d. Must be greater than or equal to zero", expect)
	case expect > 1 && r.dev:
		r.errorf("bootstrap_expect", "'bootstrap_expect > 0' not allowed in dev mode")
	case expect > 0 && !s.Enabled:
		r.errorf("bootstrap_expect", "'bootstrap_expect > 0' requires 'server = true'")
	case expect == 1 && s.Bootstrap && s.Enabled:
		r.warnf("bootstrap_expect", "bootstrap_expect = 1 and bootstrap = true are equivalent: this server starts a cluster of its own")
		s.BootstrapExpect = 0
	case expect > 0 && s.Bootstrap:
		r.errorf("bootstrap_expect", "'bootstrap_expect > 0' and 'bootstrap = true' are mutually exclusive")
	case s.Bootstrap && !s.Enabled:
		r.errorf("bootstrap", "'bootstrap = true' requires 'server = true'")
	case s.Bootstrap:
		r.warnf("", "bootstrap = true: do not enable unless necessary")
	case expect == 1:
		if len(f.RetryJoin) > 0 { // a single server needs no warning
			r.warnf("bootstrap_expect", "bootstrap_expect = 1 is the same as bootstrap = true: this server starts a cluster of its own; "+
				"if retry_join names other servers, set bootstrap_expect to the number of servers")
		}
		s.Bootstrap, s.BootstrapExpect = true, 0
	case expect == 2:
		r.warnf("", "bootstrap_expect = 2: a cluster of 2 servers stops when either of them fails; use 3")
	case expect > 0 && expect%2 == 0:
		r.warnf("", "bootstrap_expect = %d: an even number of servers tolerates no more failures than %d", expect, expect-1)
	}
	return s
}

// nameFormat matches valid datacenter names, which are used as DNS labels.
var nameFormat = regexp.MustCompile(`^[a-z0-9_-]+$`)

func (r *resolver) node() Node {
	f := r.f
	n := Node{
		ID: strings.ToLower(value(f.NodeID)), Meta: f.NodeMeta, Locality: f.Locality,
		DisableHostID: value(f.DisableHostNodeID), TranslateWANAddrs: value(f.TranslateWANAddrs),
		Datacenter: strings.ToLower(value(f.Datacenter)), PrimaryDatacenter: strings.ToLower(value(f.PrimaryDatacenter)),
		FormerDatacenter: strings.ToLower(value(f.FormerDatacenter)),
	}
	n.Name = r.nodeName()
	if n.ID != "" {
		if _, err := uuid.ParseUUID(n.ID); err != nil {
			r.errorf("node_id", "failed to setup node ID: specified NodeID is invalid: %v", err)
		}
	}
	if n.PrimaryDatacenter == "" {
		n.PrimaryDatacenter = n.Datacenter
	}
	if n.Datacenter == "" {
		r.errorf("datacenter", "datacenter cannot be empty")
	} else if !nameFormat.MatchString(n.Datacenter) {
		r.errorf("datacenter", "datacenter can only contain lowercase alphanumeric, - or _ characters. received: %q", n.Datacenter)
	}
	if n.PrimaryDatacenter != n.Datacenter && !nameFormat.MatchString(n.PrimaryDatacenter) {
		r.errorf("primary_datacenter",
			"primary_datacenter can only contain lowercase alphanumeric, - or _ characters. received: %q", n.PrimaryDatacenter)
	}
	r.nodeMeta()
	return n
}

func (r *resolver) nodeName() string {
	if r.moveTo != nil {
		return r.moveTo.nodeName
	}
	name := strings.TrimSpace(r.expandName(value(r.f.NodeName)))
	if name == "" {
		var err error
		if name, err = r.host.Hostname(); err != nil || name == "" {
			r.passingf("", "node_name is not set and this machine has no host name: %v; set node_name", err)
			return ""
		}
		if r.f.NodeName != nil {
			r.warnf("node_name", "node_name is empty; the host name is used: %s", name)
		}
	}
	if err := gossip.ValidName(name); err != nil {
		r.errorf("node_name", "node_name: %v", err)
	} else if !catalog.ValidDNSName(name) {
		r.warnf("node_name", "node name %q may not resolve in DNS: use letters, digits and hyphens only", name)
	}
	return name
}

// expandName evaluates any go-sockaddr templates in the node name.
func (r *resolver) expandName(s string) string {
	if !strings.Contains(s, "{{") {
		return s
	}
	return r.loc.expand("node_name", s)
}

func (r *resolver) nodeMeta() {
	const key = "node_meta"
	for _, m := range definition.CheckMeta(r.f.NodeMeta, "consul-") {
		at := key
		if _, ok := r.where[key+"."+m.Key]; ok {
			at += "." + m.Key
		}
		r.errorf(at, "%s: %s", key, m.Text)
	}
}

// definitions validates services, checks and watches.
func (r *resolver) definitions(scripts bool) Definitions {
	d := Definitions{Set: definition.Set{Services: r.f.Services, Checks: r.f.Checks}, Watches: r.watches()}
	for _, c := range d.Checks {
		// Save the positions before Examine clears them. The agent may report a check's unknown service later, because only the agent
		// knows all services.
		r.where["checks."+cmp.Or(c.ID, c.Name)] = c.Pos
	}
	found := d.Examine(definition.Rules{
		Scripts: scripts, Domains: []string{value(r.f.Domain), value(r.f.AltDomain)}, Elsewhere: r.checkOnly, Supports: r.host.Systemd.Supports,
	})
	r.errs = append(r.errs, found.Errors...)
	for _, w := range found.Warnings {
		r.warnf("", "%s", w)
	}
	return d
}

func (r *resolver) paths() Paths {
	p := Paths{DataDir: value(r.f.DataDir), PIDFile: value(r.f.PidFile), Config: r.sources, AutoReload: value(r.f.AutoReloadConfig)}
	p.IdentityDir = value(r.f.IdentityDir)
	if p.DataDir == "" {
		if !r.dev {
			r.errorf("data_dir", "data_dir cannot be empty")
		}
		return p
	}
	if info, err := os.Stat(p.DataDir); err == nil && !info.IsDir() {
		r.errorf("data_dir", "data_dir %q is not a directory", p.DataDir)
	}
	return p
}

// minRejoinAge is the smallest allowed server_rejoin_age_max. Downtime for an upgrade or a
// repair must never prevent a server from rejoining.
const minRejoinAge = 6 * time.Hour

func (r *resolver) raft(s *Settings) store.Config {
	f := r.f
	c := store.DefaultConfig()
	c.Datacenter, c.PrimaryDatacenter = s.Node.Datacenter, s.Node.PrimaryDatacenter
	c.Autopilot, c.ReconnectTimeout = r.autopilot(), value(f.ReconnectTimeout)
	if !r.dev {
		c.DataDir = s.Paths.DataDir
	}
	c.Bootstrap, c.Expect = s.Server.Bootstrap || r.dev, s.Server.BootstrapExpect
	if c.Restore = value(f.Restore); c.Restore != "" && !s.Server.Enabled {
		r.errorf("restore", "'restore' requires 'server = true': set it on one of the new cluster's servers")
	}
	c.Multiplier, c.SnapshotInterval = value(f.Performance.RaftMultiplier), value(f.RaftSnapshotInterval)
	c.SnapshotThreshold, c.TrailingLogs = uint64(value(f.RaftSnapshotThreshold)), uint64(value(f.RaftTrailingLogs))
	if c.RejoinAgeMax = value(f.ServerRejoinAgeMax); c.RejoinAgeMax < minRejoinAge {
		r.errorf("server_rejoin_age_max", "server_rejoin_age_max cannot be lower than %s", minRejoinAge)
	}
	_, c.RefuseOldData = r.where["server_rejoin_age_max"]
	switch version := value(f.RaftProtocol); version {
	case 3:
	case 2:
		r.warnf("raft_protocol", "raft_protocol = 2 has no effect: version 3 is always used")
	default:
		r.errorf("raft_protocol", "raft_protocol version %d is not supported by this version of Consul; use 3", version)
	}
	if p := value(f.Protocol); p < 2 || p > 3 {
		r.errorf("protocol", "protocol version %d is not supported by this version of Consul; use 2 or 3", p)
	}
	if c.Multiplier < 1 || c.Multiplier > 10 {
		r.errorf("performance.raft_multiplier", "performance.raft_multiplier cannot be %d. Must be between 1 and 10", c.Multiplier)
	}
	return c
}

// operations builds the configuration for a server's RPC handlers.
func (r *resolver) operations(s *Settings) backend.Config {
	f := r.f
	c := backend.Config{
		Domain: value(f.Domain), AltDomain: value(f.AltDomain),
		Datacenter: s.Node.Datacenter, PrimaryDatacenter: s.Node.PrimaryDatacenter,
		ConfigEntries:  r.configEntries(s.Server.Enabled && s.Node.PrimaryDatacenter == s.Node.Datacenter),
		RPCHoldTimeout: value(f.Performance.RPCHoldTimeout), SessionTTLMin: value(f.SessionTTLMin),
		DefaultQueryTime: value(f.DefaultQueryTime), MaxQueryTime: value(f.MaxQueryTime), SessionGrace: value(f.SessionGrace),
		MeshOff: !s.Connect.Enabled, CA: r.authority(s), DefaultIntention: value(f.DefaultIntention),
		ACL: backend.ACL{
			Enabled: s.ACL.Enabled, DefaultAllow: s.ACL.DefaultAllow(), KeyListPolicy: s.ACL.KeyListPolicy,
			DownPolicy: s.ACL.DownPolicy, InitialManagement: s.ACL.Tokens.InitialManagement, TokenReplication: s.ACL.TokenReplication,
		},
	}
	if c.SessionTTLMin > kv.MaxTTL {
		r.errorf("session_ttl_min", "session_ttl_min cannot be %s. Must be %s or less, the maximum session TTL", c.SessionTTLMin, kv.MaxTTL)
	}
	return c
}

// taggedAddresses returns the node's tagged addresses: the advertised ones, and those of the key tagged_addresses.
func (r *resolver) taggedAddresses(a *Addresses) map[string]string {
	all := a.tagged()
	for _, tag := range sorted(r.f.TaggedAddresses) {
		key, given := "tagged_addresses."+tag, r.f.TaggedAddresses[tag]
		switch advertised, taken := all[tag]; {
		case !catalog.Printable(tag) || !catalog.Printable(given):
			r.errorf(key, "tagged_addresses: the tag %q or its address contains a control character: remove it", tag)
		case !taken:
			all[tag] = given
		case given != advertised:
			r.warnf(key, "%s has no effect, because the agent advertises %s under this tag: set advertise_addr or advertise_addr_wan", key, advertised)
		}
	}
	return all
}

// agent builds the configuration for managing the agent's local services and checks.
func (r *resolver) agent(s *Settings) agent.Config {
	f := r.f
	c := agent.DefaultConfig()
	c.NodeName, c.Datacenter, c.NodeMeta, c.Locality = s.Node.Name, s.Node.Datacenter, s.Node.Meta, s.Node.Locality
	c.Address, c.TaggedAddresses = s.Addresses.AdvertiseLAN.String(), r.taggedAddresses(&s.Addresses)
	c.Version, c.DataDir = version.Version, s.Paths.DataDir
	c.EnableScriptChecks, c.EnableLocalScriptChecks = value(f.EnableScriptChecks),
		value(f.EnableScriptChecks) || value(f.EnableLocalScriptChecks)
	c.CheckUpdateInterval, c.CheckOutputMaxSize = value(f.CheckUpdateInterval), value(f.CheckOutputMaxSize)
	c.Set = agent.Set{
		Services: s.Definitions.Services, Checks: s.Definitions.Checks,
		NodeMeta: s.Node.Meta, DiscardCheckOutput: value(f.DiscardCheckOutput),
	}
	if c.Set.NodeMeta == nil {
		c.Set.NodeMeta = map[string]string{} // an empty map clears the metadata; nil would leave it unchanged
	}
	return c
}
