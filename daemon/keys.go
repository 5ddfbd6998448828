package daemon

import (
	"consul.internal/configs"
	"consul.internal/federation/pools"
	"consul.internal/gossip"
	"consul.internal/model/condition"
	"consul.internal/rpc/keyed"
)

// guardServerPort creates d.keys if the pools have a gossip key, and lets them announce that.
func (d *Daemon) guardServerPort(cfg *pools.Config) {
	lan, wan := &cfg.LAN.Gossip.Encryption, &cfg.WAN.Gossip.Encryption
	isInWAN := d.settings.Server.Enabled && d.settings.Ports.SerfWAN > 0
	hasLANKey, hasWANKey := lan.HasKeys(), isInWAN && wan.HasKeys()
	d.hasPlainPool = d.keeper == nil && (!hasLANKey || (isInWAN && !hasWANKey))
	if !hasLANKey && !hasWANKey {
		return
	}
	d.keys = keyed.New(d.settings.Node.Datacenter, keyPolicy(d.settings), keyed.Deps{
		Logger: d.log.Named("rpc"), Retire: func(at keyed.Place) { d.router.Retire(at.Addr) },
	})
	if hasLANKey {
		cfg.LAN.Identity.Key, lan.Changed = keyRole(d.settings), d.keys.SetLANKeys
	}
	if hasWANKey {
		cfg.WAN.Identity.Key, wan.Changed = keyRole(d.settings), d.keys.SetWANKeys
	}
}

func keyPolicy(s *configs.Settings) keyed.Policy {
	return keyed.Policy{
		VerifyIncoming: s.Gossip.VerifyIncoming, VerifyOutgoing: s.Gossip.VerifyOutgoing, Certificates: s.TLS.InternalRPC.VerifyIncoming,
	}
}

func keyRole(s *configs.Settings) gossip.KeyRole {
	if s.Server.Enabled && !s.TLS.InternalRPC.VerifyIncoming {
		return gossip.AsksForKey
	}
	return gossip.HasKey
}

// exposure reports a gossip key that protects less than an operator may think. It also reports an agent that other machines can reach,
// and that has neither a key nor certificates.
func (d *Daemon) exposure() condition.List {
	s, l := d.withSecurityOf(d.latest.Load()), d.pools.KeyringNotes()
	switch unverified := condition.GossipUnverified.As(condition.Advice); {
	case d.keys == nil:
	case !s.Gossip.VerifyOutgoing:
		l.Add(unverified.With("encrypt_verify_outgoing"), "encrypt_verify_outgoing is false, so this agent does not encrypt with its gossip key")
	case !s.Gossip.VerifyIncoming:
		l.Add(unverified.With("encrypt_verify_incoming"), "encrypt_verify_incoming is false, so this agent accepts everybody without the gossip key")
	}
	rpc := s.TLS.InternalRPC
	hasCertificates := rpc.VerifyIncoming || (!s.Server.Enabled && rpc.VerifyOutgoing)
	if d.hasPlainPool && !hasCertificates && !s.Addresses.Bind.IsLoopback() {
		l.Add(condition.GossipUnencrypted, "this cluster trusts its network: everybody who reaches its ports can join it, and act as a server")
	}
	return l
}
