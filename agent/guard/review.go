package guard

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"consul.internal/acl"
	"consul.internal/agent/tokens"
	"consul.internal/internal/fault"
	"consul.internal/internal/sleep"
	"consul.internal/model/dnszone"
	"consul.internal/rpc"
)

// tokenUses returns everything that this agent needs a token for.
func (g *Guard) tokenUses(primary string) []acl.TokenUse {
	c := &g.cfg
	all := []acl.TokenUse{{
		What: "the agent's node", Kind: string(tokens.Agent), Secret: g.deps.Tokens.Agent(),
		Needs: []acl.Permission{{Resource: acl.Node, Name: c.Node, Access: acl.Write}},
	}}
	if c.DNS {
		all = append(all, acl.TokenUse{
			What: "DNS", Kind: string(tokens.DNS), Secret: g.deps.Tokens.DNS(),
			// Require access to just one name, because a DNS token may be limited on purpose. Review lists what such a token is
			// missing in Lacks, but does not set Refused.
			Needs: []acl.Permission{{Resource: acl.Service, Access: acl.Read, Scope: acl.AnyName},
				{Resource: acl.Node, Access: acl.Read, Scope: acl.AnyName}},
		})
	}
	if c.Server && !c.Branch && primary != c.Datacenter {
		need := acl.Permission{Resource: acl.ACL, Access: acl.Read}
		if c.TokenReplication || c.PrimaryDatacenter == c.Datacenter { // a former primary also replicates tokens
			need.Access = acl.Write
		}
		all = append(all, acl.TokenUse{
			What: "replication", Kind: string(tokens.Replication), Secret: g.deps.Tokens.Get(tokens.Replication),
			Needs: []acl.Permission{need},
		})
	}
	if secret := g.deps.Tokens.Default(); secret != "" {
		all = append(all, acl.TokenUse{What: "requests without a token", Kind: string(tokens.Default), Secret: secret})
	}
	return append(all, g.deps.TokenUses()...)
}

// Review checks with the servers that this agent's tokens have the permissions they need.
func (g *Guard) Review(ctx context.Context) (*acl.Review, error) {
	c, primary := &g.cfg, g.deps.Primary(ctx)
	out := &acl.Review{
		Node: c.Node, Datacenter: c.Datacenter, PrimaryDatacenter: primary, Server: c.Server,
		DefaultAllow: g.allow.Load(), Persistent: c.Persistent, Duties: g.tokenUses(primary), EnrolledToken: c.EnrolledToken,
	}
	resolved := map[string]*acl.Resolution{} // keyed by secret; nil for an invalid token
	for i := range out.Duties {
		use := &out.Duties[i]
		token, asked := resolved[use.Secret]
		if !asked {
			var err error
			token, err = tokens.Check(ctx, g.deps.Caller, use.Secret)
			if err != nil && !errors.Is(err, fault.Denied) && !errors.Is(err, fault.NotFound) {
				return nil, fmt.Errorf("could not look up the agent's ACL token for %s: %w", use.What, err)
			}
			resolved[use.Secret] = token
		}
		if token == nil {
			use.Lacks, use.Refused = use.Needs, true
			continue
		}
		datacenter := c.Datacenter
		if use.Kind == string(tokens.Replication) {
			datacenter = primary
		}
		rights, err := acl.Grants{Policies: token.Policies}.Authorizer(datacenter, acl.Options{})
		if err != nil {
			return nil, fmt.Errorf("could not evaluate the rules of the agent's ACL token for %s: %w", use.What, err)
		}
		use.Accessor, use.Lacks = token.Accessor, rights.Lacks(use.Needs...)
		use.Refused = len(rights.WithDefault(out.DefaultAllow).Lacks(use.Needs...)) > 0
		if use.Kind == string(tokens.DNS) && use.Lacks == nil {
			use.Lacks = rights.Lacks(
				acl.Permission{Resource: acl.Service, Access: acl.Read, Scope: acl.AllNames},
				acl.Permission{Resource: acl.Node, Access: acl.Read, Scope: acl.AllNames})
		}
		if use.Kind == string(tokens.DNS) {
			zones := g.lackedZones(ctx, use.Secret, rights)
			use.Lacks = append(use.Lacks, zones...)
			use.Refused = use.Refused || (zones != nil && !out.DefaultAllow && g.deps.Tokens.LostDNS())
		}
	}
	return out, nil
}

// lackedZones returns the permission to read all DNS zones if the DNS token cannot read some existing zone. Otherwise it returns
// nil.
func (g *Guard) lackedZones(ctx context.Context, secret string, rights *acl.Authorizer) []acl.Permission {
	lacks := rights.Lacks(acl.Permission{Resource: acl.DNSZone, Access: acl.Read, Scope: acl.AllNames})
	if lacks == nil {
		return nil
	}
	opts := rpc.ReadOptions{Target: rpc.Target{Token: secret}, Consistency: rpc.Stale}
	out, err := rpc.Call(ctx, g.deps.Caller, rpc.ZoneList, &rpc.ZoneListRequest{ReadOptions: opts, Complete: true})
	hidden := func(z dnszone.Info) bool { return !rights.Allowed(acl.DNSZone, z.Name, acl.Read) }
	if errors.Is(err, fault.Denied) || (err == nil && slices.ContainsFunc(out.Zones, hidden)) {
		return lacks
	}
	return nil // other errors say nothing about the token
}

// ReportTokenUses periodically reports the permissions that the agent's own tokens lack, until ctx is
// done. The dry run would otherwise miss them, since DNS queries and unchanged services send no RPCs.
func (g *Guard) ReportTokenUses(ctx context.Context) {
	for sleep.For(ctx, dryRunPeriod); ctx.Err() == nil; sleep.For(ctx, dryRunPeriod) {
		if !g.allow.Load() {
			continue
		}
		review, err := g.Review(ctx)
		if err != nil {
			continue // unreachable servers are logged elsewhere
		}
		for _, use := range review.Duties {
			if use.Refused {
				continue // the task already fails, and logs the denial itself
			}
			for _, p := range use.Lacks {
				g.deps.DryRun.Report(rpc.WithOrigin(ctx, rpc.Origin{Node: review.Node, Request: use.What}), use.Accessor, p)
			}
		}
	}
}
