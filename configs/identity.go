package configs

import (
	"strings"

	"consul.internal/internal/fault"
	"consul.internal/model/trust"
)

// identity checks the keys that identity_dir requires or replaces.
func (r *resolver) identity(s *Settings) {
	const key = "identity_dir"
	if s.Paths.IdentityDir == "" {
		return
	}
	s.Raft.Enrolled = true
	if !s.ACL.Enabled {
		r.errorf(key, "%s needs acl.enabled, because everybody could invite machines otherwise", key)
	}
	if !s.Gossip.VerifyIncoming || !s.Gossip.VerifyOutgoing {
		r.errorf(key, "%s needs encrypted gossip, or a revoked machine could go on gossiping: "+
			"remove encrypt_verify_incoming and encrypt_verify_outgoing", key)
	}
	if s.Gossip.Key != "" {
		r.warnf("encrypt", "encrypt has no effect, because an enrolled agent gets its gossip keys from the servers: remove it")
	}
}

// WithIdentity returns the settings of an enrolled agent, or an error if the files describe a different machine than the identity does.
//
// A server without bootstrap_expect expects all enrolled servers of its site.
// The first server thus starts a cluster only while it is the only one, and does not start a second cluster after its data_dir was emptied.
func (s *Settings) WithIdentity(id *trust.Identity) (*Settings, error) {
	self := &id.Self
	if self.Name != s.Node.Name || self.Site.Datacenter != s.Node.Datacenter || self.Server != s.Server.Enabled ||
		!strings.EqualFold(id.Ledger.Domain, strings.Trim(s.DNS.Domain, ".")) {
		return nil, fault.Newf(fault.Invalid, "this machine is enrolled with node_name = %q, datacenter = %q, server = %t and domain = %q: "+
			"set these keys, or revoke the machine and enrol it again", self.Name, self.Site.Datacenter, self.Server, id.Ledger.Domain)
	}
	adoptedSite := id.Ledger.Adopted && !id.NewSite
	configured := s.Server.Bootstrap || s.Server.BootstrapExpect > 0
	if !self.Server || adoptedSite || configured {
		return s, nil
	}
	next := *s
	if n := len(id.Ledger.ServersOf(self.Site)); n > 1 {
		next.Server.BootstrapExpect, next.Raft.Expect = n, n
	} else if !id.Ledger.IsRevoked(self) {
		next.Server.Bootstrap, next.Raft.Bootstrap = true, true
	}
	return &next, nil
}
