package configs

import (
	"errors"
	"strconv"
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

// identityRemedy says how to change a key that is part of an enrolled machine's identity. It returns "" for other keys.
func identityRemedy(key string) string {
	switch key {
	case "domain":
		return "the domain of an enrolled cluster is permanent, so use alt_domain for a second one"
	case "node_name", "datacenter", "server":
		return "to change it, revoke the machine and enrol it again"
	}
	return ""
}

// CheckIdentity returns an error for the keys in the files that contradict an identity. A flag may supply a key that the files lack.
func (s *Settings) CheckIdentity(id *trust.Identity) error {
	return errors.Join(s.contradictions(id, true)...)
}

func (s *Settings) contradictions(id *trust.Identity, onlySet bool) (errs []error) {
	check := func(key string, agrees bool, enrolled string) {
		if _, set := s.where[key]; !agrees && (set || !onlySet) {
			errs = append(errs, fault.Newf(fault.Invalid, "%sthis machine is enrolled with %s = %s: restore that value; %s",
				(&findings{where: s.where}).at(key), key, enrolled, identityRemedy(key)))
		}
	}
	self := &id.Self
	check("node_name", self.Name == s.Node.Name, strconv.Quote(self.Name))
	check("datacenter", self.Site.Datacenter == s.Node.Datacenter, strconv.Quote(self.Site.Datacenter))
	check("server", self.Server == s.Server.Enabled, strconv.FormatBool(self.Server))
	check("domain", strings.EqualFold(id.Ledger.Domain, strings.Trim(s.DNS.Domain, ".")), strconv.Quote(id.Ledger.Domain))
	return errs
}

// WithIdentity returns the settings of an enrolled agent, or an error if the files describe a different machine than the identity does.
//
// A server without bootstrap_expect expects all enrolled servers of its site.
// The first server thus starts a cluster only while it is the only one, and does not start a second cluster after its data_dir was emptied.
func (s *Settings) WithIdentity(id *trust.Identity) (*Settings, error) {
	self := &id.Self
	if err := errors.Join(s.contradictions(id, false)...); err != nil {
		return nil, err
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
