package configs

import (
	"cmp"
	"encoding/base64"
	"net/netip"
	"time"

	"consul.internal/federation/bridge"
	"consul.internal/gossip"
	"consul.internal/gossip/cloudjoin"
	"consul.internal/model/catalog"
	"consul.internal/view/datacenters"
)

func (r *resolver) gossip() Gossip {
	f := r.f
	g := Gossip{
		LAN: r.timing("gossip_lan", &f.GossipLAN), WAN: r.timing("gossip_wan", &f.GossipWAN),
		ReconnectWAN: value(f.ReconnectTimeoutWAN), RejoinAfterLeave: value(f.RejoinAfterLeave),
		ReconnectTimeout: value(f.ReconnectTimeout),
		Key:              value(f.EncryptKey), VerifyIncoming: value(f.EncryptVerifyIn), VerifyOutgoing: value(f.EncryptVerifyOut),
		NoKeyringFile: value(f.DisableKeyringFile), NoCoordinates: value(f.DisableCoordinates),
		AdvertiseReconnect: value(f.AdvertiseReconnect),
	}
	for _, text := range f.SerfLANCIDRs {
		if p, err := netip.ParsePrefix(text); err == nil { // resolver.words reports invalid prefixes
			g.AllowedCIDRs = append(g.AllowedCIDRs, p)
		}
	}
	for _, text := range f.SerfWANCIDRs {
		if p, err := netip.ParsePrefix(text); err == nil { // resolver.words reports invalid prefixes
			g.AllowedWAN = append(g.AllowedWAN, p)
		}
	}
	for key, d := range map[string]*time.Duration{"reconnect_timeout": &g.ReconnectTimeout, "reconnect_timeout_wan": &g.ReconnectWAN} {
		if unset := d == &g.ReconnectWAN && f.ReconnectTimeoutWAN == nil; !unset && *d < minReconnect {
			r.warnf(key, "%s = %s is too short: using the minimum of %s", key, *d, minReconnect)
			*d = minReconnect
		}
	}
	if g.AdvertiseReconnect != 0 && value(f.Server) {
		r.errorf("advertise_reconnect_timeout", "advertise_reconnect_timeout is for clients only; for servers use reconnect_timeout")
	}
	return g
}

// targets validates a list of join targets and returns it unchanged.
func (r *resolver) targets(key string, items []string) []string {
	for _, item := range items {
		if err := gossip.CheckTarget(item); err != nil {
			r.errorf(key, "%s: %v", key, err)
		} else if cloudjoin.Is(item) {
			if _, err := cloudjoin.Find(); err != nil {
				r.warnf(key, "%s: %s: %v", key, cloudjoin.Describe(item), err)
			}
		}
	}
	return items
}

func (r *resolver) federation(s *Settings) Federation {
	for _, text := range r.f.Federation.Prefetch {
		if err := datacenters.CheckPrefetch(text); err != nil {
			r.errorf("federation.prefetch", "federation.prefetch: %v", err)
		}
	}
	lostAfter := value(r.f.Federation.LostAfter)
	if lostAfter <= 0 {
		r.errorf("federation.lost_after", "federation.lost_after is %v: it must be longer than 0, such as \"5s\"", lostAfter)
	}
	return Federation{Prefetch: r.f.Federation.Prefetch, LostAfter: lostAfter, Followed: r.followed(s)}
}

// minReconnect is the smallest allowed reconnect timeout. It lets a machine that is repaired
// within a working day keep its membership.
const minReconnect = 8 * time.Hour

func (r *resolver) timing(key string, f *gossipFile) GossipTiming {
	t := GossipTiming{
		GossipNodes: value(f.GossipNodes), GossipInterval: value(f.GossipInterval), ProbeInterval: value(f.ProbeInterval),
		ProbeTimeout: value(f.ProbeTimeout), SuspicionMult: value(f.SuspicionMult), RetransmitMult: value(f.RetransmitMult),
	}
	for name, n := range map[string]int{"gossip_nodes": t.GossipNodes,
		"suspicion_mult": t.SuspicionMult, "retransmit_mult": t.RetransmitMult} {
		if n < 0 {
			r.errorf(key+"."+name, "%s.%s cannot be negative", key, name)
		}
	}
	for name, d := range map[string]time.Duration{"gossip_interval": t.GossipInterval,
		"probe_interval": t.ProbeInterval, "probe_timeout": t.ProbeTimeout} {
		if d < 0 {
			r.errorf(key+"."+name, "%s.%s cannot be negative", key, name)
		}
	}
	usual := gossip.DefaultLAN().Timers
	if key == "gossip_wan" {
		usual = gossip.DefaultWAN().Timers
	}
	if timeout, interval := cmp.Or(t.ProbeTimeout, usual.ProbeTimeout),
		cmp.Or(t.ProbeInterval, usual.ProbeInterval); timeout > interval && timeout > 0 && interval > 0 {
		r.errorf(r.first(key+".probe_timeout", key+".probe_interval"),
			"%s.probe_timeout (%s) must not be longer than probe_interval (%s)", key, timeout, interval)
	}
	return t
}

func (r *resolver) autopilot() catalog.Autopilot {
	f := r.f.Autopilot
	trailing, quorum := value(f.MaxTrailingLogs), value(f.MinQuorum)
	if trailing < 0 {
		r.errorf("autopilot.max_trailing_logs", "autopilot.max_trailing_logs cannot be %d. Must be greater than or equal to zero", trailing)
	}
	if quorum < 0 {
		r.errorf("autopilot.min_quorum", "autopilot.min_quorum cannot be %d. Must be greater than or equal to zero", quorum)
	}
	return catalog.Autopilot{
		CleanupDeadServers: value(f.CleanupDeadServers), LastContactThreshold: value(f.LastContactThreshold),
		MaxTrailingLogs: uint64(trailing), MinQuorum: uint(quorum), ServerStabilizationTime: value(f.ServerStabilizationTime),
	}
}

func (r *resolver) gossipKey() {
	text := value(r.f.EncryptKey)
	if text == "" {
		return
	}
	key, err := base64.StdEncoding.DecodeString(text)
	switch {
	case err != nil:
		r.errorf("encrypt", "encrypt has invalid key: %v; it is a placeholder or mistyped: "+
			"write the key that all agents share, or create one for a new cluster with \"consul keygen\"", err)
	case len(key) != 16 && len(key) != 24 && len(key) != 32:
		r.errorf("encrypt", "encrypt has invalid key: it has %d bytes, not 16, 24 or 32; \"consul keygen\" generates a valid key", len(key))
	}
}

type gossipFile struct {
	GossipNodes    *int           `hcl:"gossip_nodes" doc:"number of nodes to gossip to in each round"`
	GossipInterval *time.Duration `hcl:"gossip_interval" doc:"interval between gossip rounds"`
	ProbeInterval  *time.Duration `hcl:"probe_interval" doc:"interval between failure detection probes"`
	ProbeTimeout   *time.Duration `hcl:"probe_timeout" doc:"how long to wait for a reply to a probe"`
	SuspicionMult  *int           `hcl:"suspicion_mult" doc:"multiplier for the time before a suspect node is declared dead"`
	RetransmitMult *int           `hcl:"retransmit_mult" doc:"multiplier for the number of times a message is retransmitted"`
}

type federationFile struct {
	Link        []string                 `hcl:"link" doc:"servers only: servers of another datacenter to keep connections to, as HOST or HOST:PORT; this server then needs no open port"`
	Prefetch    []string                 `hcl:"prefetch" doc:"remote services to subscribe to before they are first queried, such as web, db-* or web.service.dc2"`
	LostAfter   *time.Duration           `hcl:"lost_after" doc:"how long the names of a remote datacenter may be stale before failover passes over it"`
	Datacenters map[string]bridge.Source `hcl:"datacenter" reload:"yes" doc:"servers only: Consul datacenters to follow through their HTTP API, by name; one may share the local datacenter's name"`
}

type autopilotFile struct {
	CleanupDeadServers      *bool          `hcl:"cleanup_dead_servers" doc:"remove dead servers when others take their place"`
	LastContactThreshold    *time.Duration `hcl:"last_contact_threshold" doc:"how long a server can be out of contact with the leader and still count as healthy, beyond an idle leader's pause of 300 ms"`
	MaxTrailingLogs         *int           `hcl:"max_trailing_logs" doc:"maximum number of log entries by which a healthy server may trail the leader"`
	MinQuorum               *int           `hcl:"min_quorum" doc:"autopilot never shrinks the cluster below this number of servers"`
	ServerStabilizationTime *time.Duration `hcl:"server_stabilization_time" doc:"how long a new server must be healthy before it becomes a voter"`
	RedundancyZoneTag       *string        `hcl:"redundancy_zone_tag" later:"enterprise" doc:"node metadata key that names a zone"`
	DisableUpgradeMigration *bool          `hcl:"disable_upgrade_migration" later:"enterprise" doc:"disable automated upgrade migration"`
	UpgradeVersionTag       *string        `hcl:"upgrade_version_tag" later:"enterprise" doc:"node metadata key that names a version"`
}

// JoinSettings lists the agents to join and controls how failed joins are retried.
type JoinSettings struct{ LAN, WAN gossip.Retry }

// Gossip configures the LAN and WAN gossip pools. Zero values select the pool's defaults.
type Gossip struct {
	LAN              GossipTiming
	WAN              GossipTiming
	RejoinAfterLeave bool
	ReconnectTimeout time.Duration // how long a failed member is remembered
	// AdvertiseReconnect is how long other agents remember this client after it fails.
	// If it is zero, they use their own ReconnectTimeout.
	AdvertiseReconnect time.Duration
	AllowedCIDRs       []netip.Prefix // networks allowed in the LAN pool; empty allows all
	ReconnectWAN       time.Duration  // how long a failed server in a remote datacenter is remembered; 0 if the key is unset
	AllowedWAN         []netip.Prefix // networks allowed in the WAN pool; empty allows all
	Key                string         // base64 encryption key; if empty, the keyring file is used
	VerifyIncoming     bool
	VerifyOutgoing     bool
	NoKeyringFile      bool
	NoCoordinates      bool
}

// GossipTiming tunes message propagation and failure detection in a gossip pool.
type GossipTiming struct {
	GossipNodes    int
	GossipInterval time.Duration
	ProbeInterval  time.Duration
	ProbeTimeout   time.Duration
	SuspicionMult  int
	RetransmitMult int
}

// Federation configures access to remote datacenters.
type Federation struct {
	Link      []string        // servers to dial, as "host:port"; set only on servers
	Prefetch  []string        // services to subscribe to before they are first queried
	LostAfter time.Duration   // how long a remote datacenter's names may be stale before failover skips it
	Followed  []bridge.Config // sorted by datacenter name; set only on servers
}
