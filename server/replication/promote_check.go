package replication

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"consul.internal/acl"
	"consul.internal/model/promotion"
	"consul.internal/rpc"
	"consul.internal/server/backend"
)

// checkCopies returns an error if this datacenter has never replicated some kind of object. Promoting it would delete those objects
// everywhere. In a handover, checkCopies first tries to fetch them from the primary.
func (s *Replicator) checkCopies(ctx context.Context, out *promotion.Outcome, replies map[string]*rpc.ExchangeReply, force bool) error {
	if out.Former == out.Datacenter {
		return nil
	}
	if len(s.lackedKinds(replies)) == 0 {
		return nil
	}
	var cause string
	if out.Handover {
		err := s.paused(ctx, func() error { return s.copyOnce(ctx) })
		if err == nil {
			return nil
		}
		cause = fmt.Sprintf(" (%v)", err)
	}
	lacked := s.lackedKinds(replies)
	if len(lacked) == 0 { // every kind was replicated at least once; takeOver retries the kinds that just failed
		return nil
	}
	obstacle := fmt.Sprintf("it has never copied the %s%s, and the datacenters that follow it would delete theirs",
		strings.Join(lacked, ", the "), cause)
	return obstruct(out, obstacle, force)
}

// lackedKinds lists the kinds that this datacenter has never replicated, or of which only others have objects. Each comes with the
// datacenters that hold such objects.
func (s *Replicator) lackedKinds(replies map[string]*rpc.ExchangeReply) (lacked []string) {
	missing, held := s.missingKinds(), s.heldKinds()
	for _, kind := range s.copiedKinds() {
		var holders []string
		for _, name := range slices.Sorted(maps.Keys(replies)) {
			if r := replies[name]; r.Primary == s.Primary() && r.Source == s.source.Expected() && r.Held.Has(kind) {
				holders = append(holders, name)
			}
		}
		switch {
		case len(holders) > 0 && (missing.Has(kind) || !held.Has(kind)):
			lacked = append(lacked, s.kindOf(kind).name+" of "+backend.SomeOf(holders))
		case missing.Has(kind):
			lacked = append(lacked, s.kindOf(kind).name)
		}
	}
	return lacked
}

// warnOfRights warns if the promoting token lacks permissions that replication needs. The former primary replicates with that token
// until it is given a replication token.
func (s *Replicator) warnOfRights(ctx context.Context, out *promotion.Outcome, token *acl.Token) error {
	if token == nil || out.Former == out.Datacenter {
		return nil
	}
	v, err := s.Filter(ctx, rpc.Target{Token: token.SecretID})
	if err != nil {
		return err
	}
	var lacks []string
	for _, r := range []acl.Resource{acl.Service, acl.Intention, acl.DNSZone} {
		if !v.Under(r, "", acl.Read) {
			lacks = append(lacks, acl.Permission{Resource: r, Access: acl.Read}.Kind())
		}
	}
	if len(lacks) > 0 {
		out.Warnings = append(out.Warnings, fmt.Sprintf("the token lacks %s for all names, "+
			"so %s cannot copy all config entries and DNS zones with it; unless its servers have a replication token, run on each: "+
			"consul acl set-agent-token replication SECRET",
			strings.Join(lacks, ", "), out.Former))
	}
	return nil
}
