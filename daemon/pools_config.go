package daemon

import (
	"errors"
	"net/netip"
	"path/filepath"
	"slices"
	"time"

	"consul.internal/configs"
	"consul.internal/gossip"
	"consul.internal/internal/version"
	"consul.internal/lan"
	"consul.internal/model/capability"
	"consul.internal/wan"
)

// checkPools validates the LAN and WAN gossip settings.
func checkPools(s *configs.Settings, nodeID string) error {
	errs := []error{lanConfig(s, nodeID).Validate()}
	if s.Server.Enabled && s.Ports.SerfWAN > 0 {
		errs = append(errs, wanConfig(s, nodeID).Validate())
	}
	return errors.Join(errs...)
}

func lanConfig(s *configs.Settings, nodeID string) lan.Config {
	cfg := lan.DefaultConfig()
	cfg.Identity = lan.Identity{
		Name: s.Node.Name, ID: nodeID, Datacenter: s.Node.Datacenter, Build: version.Build(),
		Server: s.Server.Enabled, ServerPort: s.Ports.Server, Bootstrap: s.Server.Bootstrap,
		Expect: s.Server.BootstrapExpect, Restore: s.Raft.Restore != "",
		ReadReplica: s.Server.ReadReplica, Reconnect: s.Gossip.AdvertiseReconnect, Extra: map[string]string{lan.TagPings: "1"},
	}
	if s.Server.Enabled {
		cfg.Identity.Level = capability.Latest
		cfg.Identity.WANPort = int(s.Addresses.SerfWAN.Port())
		if at := s.Addresses.SerfWAN.Addr(); !at.IsUnspecified() && at != s.Addresses.AdvertiseLAN {
			cfg.Identity.WANAddr = at
		}
		if hasPlaceholder(s) {
			cfg.Identity.WANAddr = gossip.Placeholder(s.Node.Datacenter, nodeID)
		}
	}
	cfg.Retry, cfg.DataDir = s.Joining.LAN, s.Paths.DataDir
	g := &cfg.Gossip
	g.Bind = s.Addresses.SerfLAN
	g.Advertise = netip.AddrPortFrom(s.Addresses.AdvertiseLAN, s.Addresses.SerfLAN.Port())
	g.RejoinAfterLeave, g.ReconnectTimeout, g.AllowedCIDRs = s.Gossip.RejoinAfterLeave, s.Gossip.ReconnectTimeout, s.Gossip.AllowedCIDRs
	g.Encryption = gossip.Encryption{
		InMemory: s.Gossip.NoKeyringFile, VerifyIncoming: s.Gossip.VerifyIncoming, VerifyOutgoing: s.Gossip.VerifyOutgoing,
	}
	if s.Gossip.Key != "" {
		g.Encryption.Keys = []string{s.Gossip.Key}
	}
	if dir := s.Paths.DataDir; dir != "" && !s.Dev {
		g.SnapshotPath = lanSnapshotIn(dir)
		g.Encryption.KeyringFile = filepath.Join(dir, "serf", "local.keyring")
	}
	applyTiming(&g.Timers, s.Gossip.LAN)
	return cfg
}

// applyTiming overrides the timers in t with any that are set in s.
func applyTiming(t *gossip.Timers, s configs.GossipTiming) {
	for _, one := range []struct {
		to   *time.Duration
		from time.Duration
	}{{&t.GossipInterval, s.GossipInterval}, {&t.ProbeInterval, s.ProbeInterval}, {&t.ProbeTimeout, s.ProbeTimeout}} {
		if one.from > 0 {
			*one.to = one.from
		}
	}
	for _, one := range []struct {
		to   *int
		from int
	}{{&t.GossipNodes, s.GossipNodes}, {&t.SuspicionMult, s.SuspicionMult}, {&t.RetransmitMult, s.RetransmitMult}} {
		if one.from > 0 {
			*one.to = one.from
		}
	}
}

// hasPlaceholder reports whether this server advertises a placeholder instead of its real address in the WAN pool. A placeholder is
// needed if remote datacenters cannot reach the server's IP address and gossip port directly.
func hasPlaceholder(s *configs.Settings) bool {
	return len(s.Federation.Link) > 0 || s.Addresses.ReachWAN != ""
}

func wanConfig(s *configs.Settings, nodeID string) wan.Config {
	cfg := wan.DefaultConfig()
	cfg.Identity = lanConfig(s, nodeID).Identity
	cfg.Retry = s.Joining.WAN
	g, local := &cfg.Gossip, lanConfig(s, nodeID).Gossip
	g.Bind = s.Addresses.SerfWAN
	g.Advertise = netip.AddrPortFrom(s.Addresses.AdvertiseWAN, s.Addresses.SerfWAN.Port())
	g.RejoinAfterLeave, g.AllowedCIDRs = s.Gossip.RejoinAfterLeave, s.Gossip.AllowedWAN
	if s.Gossip.ReconnectWAN != 0 {
		g.ReconnectTimeout, cfg.ExpireDatacenters = s.Gossip.ReconnectWAN, true
	}
	g.Encryption = local.Encryption
	if hasPlaceholder(s) {
		g.Advertise = netip.AddrPortFrom(cfg.Identity.WANAddr, s.Addresses.SerfWAN.Port())
	}
	if len(s.Federation.Link) == 0 && s.Addresses.ReachWAN != "" {
		cfg.Identity.Extra[gossip.TagReach] = s.Addresses.ReachWAN
	}
	if len(g.AllowedCIDRs) > 0 {
		// Allowing placeholder addresses is safe: a connection's source address is still checked, and a link needs a certificate.
		g.AllowedCIDRs = append(slices.Clone(g.AllowedCIDRs), gossip.Placeholders())
	}
	if dir := s.Paths.DataDir; dir != "" && !s.Dev {
		g.SnapshotPath = filepath.Join(dir, "serf", "remote.snapshot")
		g.Encryption.KeyringFile = filepath.Join(dir, "serf", "remote.keyring")
		cfg.RemovedPath = filepath.Join(dir, "serf", "forgotten.json")
		cfg.KnownPath = filepath.Join(dir, "serf", "remote-servers.json")
		cfg.ChoicesPath = filepath.Join(dir, "serf", "remote-clusters.json")
	}
	if len(s.Federation.Link) > 0 {
		g.Timers.RetransmitMult = wan.LinkRetransmits
	}
	applyTiming(&g.Timers, s.Gossip.WAN)
	return cfg
}

func lanSnapshotIn(dataDir string) string { return filepath.Join(dataDir, "serf", "local.snapshot") }
