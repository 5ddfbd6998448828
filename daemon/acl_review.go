package daemon

import (
	"context"
	"errors"
	"fmt"

	"consul.internal/acl"
	"consul.internal/agent/tokens"
	"consul.internal/internal/fault"
)

// duties returns everything that this agent needs a token for.
func (d *Daemon) duties() []acl.Duty {
	s := d.settings
	all := []acl.Duty{{
		What: "the agent's node", Kind: string(tokens.Agent), Secret: d.tokens.Agent(),
		Needs: []acl.Permission{{Resource: acl.Node, Name: s.Node.Name, Access: acl.Write}},
	}}
	if len(s.DNS.Addrs) > 0 {
		all = append(all, acl.Duty{
			What: "DNS", Kind: string(tokens.DNS), Secret: d.tokens.DNS(),
			// Limiting the token to some names may be deliberate, so that sets Lacks but not Refused.
			Needs: []acl.Permission{{Resource: acl.Service, Access: acl.Read, Scope: acl.AnyName},
				{Resource: acl.Node, Access: acl.Read, Scope: acl.AnyName}},
		})
	}
	if s.Server.Enabled && s.Node.PrimaryDatacenter != s.Node.Datacenter {
		need := acl.Permission{Resource: acl.ACL, Access: acl.Read}
		if s.ACL.TokenReplication {
			need.Access = acl.Write
		}
		all = append(all, acl.Duty{
			What: "replication", Kind: string(tokens.Replication), Secret: d.tokens.Get(tokens.Replication), Needs: []acl.Permission{need},
		})
	}
	if secret := d.tokens.Default(); secret != "" {
		all = append(all, acl.Duty{What: "requests without a token", Kind: string(tokens.Default), Secret: secret})
	}
	return append(all, d.local.Duties()...)
}

// reviewTokens checks with the servers that this agent's tokens have the permissions they need.
func (d *Daemon) reviewTokens(ctx context.Context) (*acl.Review, error) {
	s := d.settings
	out := &acl.Review{
		Node: s.Node.Name, Datacenter: s.Node.Datacenter, PrimaryDatacenter: s.Node.PrimaryDatacenter, Server: s.Server.Enabled,
		DefaultAllow: d.dryRun.on.Load(), Persistent: s.ACL.TokenPersistence && s.Paths.DataDir != "", Duties: d.duties(),
	}
	resolved := map[string]*acl.Resolved{} // keyed by secret; nil for an invalid token
	for i := range out.Duties {
		duty := &out.Duties[i]
		token, asked := resolved[duty.Secret]
		if !asked {
			var err error
			token, err = d.askToken()(ctx, duty.Secret)
			if err != nil && !errors.Is(err, fault.Denied) && !errors.Is(err, fault.NotFound) {
				return nil, fmt.Errorf("could not look up the agent's ACL token for %s: %w", duty.What, err)
			}
			resolved[duty.Secret] = token
		}
		if token == nil {
			duty.Lacks, duty.Refused = duty.Needs, true
			continue
		}
		datacenter := s.Node.Datacenter
		if duty.Kind == string(tokens.Replication) {
			datacenter = s.Node.PrimaryDatacenter
		}
		rights, err := acl.Grants{Policies: token.Policies}.Authorizer(datacenter, acl.Options{})
		if err != nil {
			return nil, fmt.Errorf("could not evaluate the rules of the agent's ACL token for %s: %w", duty.What, err)
		}
		duty.Accessor, duty.Lacks = token.Accessor, rights.Lacks(duty.Needs...)
		duty.Refused = len(rights.WithDefault(out.DefaultAllow).Lacks(duty.Needs...)) > 0
		if duty.Kind == string(tokens.DNS) && duty.Lacks == nil {
			duty.Lacks = rights.Lacks(
				acl.Permission{Resource: acl.Service, Access: acl.Read, Scope: acl.AllNames},
				acl.Permission{Resource: acl.Node, Access: acl.Read, Scope: acl.AllNames})
		}
	}
	return out, nil
}
