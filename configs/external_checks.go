package configs

import (
	"net/netip"

	"consul.internal/agent/checker"
	"consul.internal/model/extcheck"
)

type externalChecksFile struct {
	Enabled *bool          `hcl:"enabled" doc:"make this agent a checker, which runs a share of the datacenter's external checks"`
	Allow   []netip.Prefix `hcl:"allow" reload:"yes" doc:"networks to which these checks may connect; an empty list allows nothing"`
	Token   *string        `hcl:"token" reload:"yes" doc:"ACL token that may write this node and the external checks; the agent token if not set"`
}

func (r *resolver) externalChecks() checker.Config {
	f := r.f.ExternalChecks
	cfg := checker.Config{Enabled: value(f.Enabled), Allow: f.Allow, Token: value(f.Token)}
	switch {
	case cfg.Enabled && len(cfg.Allow) == 0:
		r.warnf("external_checks.enabled",
			"this checker refuses every check, because external_checks.allow is empty: list the networks of the targets")
	case !cfg.Enabled && len(cfg.Allow) > 0:
		r.warnf("external_checks.allow", "external_checks.allow has no effect: set external_checks.enabled")
	}
	if cfg.Token != "" && !value(r.f.ACL.Enabled) {
		r.warnf("external_checks.token", "external_checks.token has no effect without acl.enabled")
	}
	for _, network := range cfg.Allow {
		if kind := extcheck.AlwaysRefused(network.Addr()); kind != "" && extcheck.AlwaysRefused(lastOf(network)) == kind {
			r.warnf("external_checks.allow", "%s in external_checks.allow has no effect: checkers never connect to %s", network, kind)
		}
	}
	return cfg
}

// lastOf returns the highest address of a network.
func lastOf(network netip.Prefix) netip.Addr {
	b := network.Addr().AsSlice()
	for i := network.Bits(); i < 8*len(b); i++ {
		b[i/8] |= 0x80 >> (i % 8)
	}
	last, _ := netip.AddrFromSlice(b)
	return last
}
