package replication

import (
	"context"
	"errors"
	"slices"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/dnszone"
	"consul.internal/model/promotion"
	"consul.internal/rpc"
	"consul.internal/store/fsm"
	"go.uber.org/zap"
)

// keyWarningInterval is how often a secondary datacenter warns that it lacks the permission to replicate TSIG keys.
const keyWarningInterval = time.Hour

// pullKeys replicates the primary's TSIG keys. Keys replicate separately from zones, so that a failing zone cannot delay the
// revocation of a key.
func (s *Replicator) pullKeys(ctx context.Context, index uint64) (uint64, error) {
	keys, next, err := s.primaryKeys(ctx, index)
	if err != nil {
		return 0, err
	}
	if err := s.saveUnreplicated(ctx, promotion.TSIGKey, keyObjects(keys)); err != nil {
		return 0, err
	}
	_, have := s.Store.State().TSIGKeys(nil)
	put, gone := diff(have, keys, func(k *dnszone.TSIGKey) string { return k.Name }, (*dnszone.TSIGKey).Same)
	for _, name := range gone {
		if err := s.deps.Zones.ChangeTSIG(ctx, &fsm.ChangeTSIG{Delete: name}); err != nil {
			return 0, err
		}
	}
	for _, k := range put {
		if err := s.deps.Zones.ChangeTSIG(ctx, &fsm.ChangeTSIG{Put: k}); err != nil {
			return 0, err
		}
	}
	return next, nil
}

// primaryKeys waits for a change after index. It returns the TSIG keys that this datacenter should have, and the next index.
//
// If the replication token may not list keys, primaryKeys compares a hash of the local keys with KeySum in the primary's zone list.
// On a match it returns the local keys. On a mismatch it returns no keys, because any local key may have been revoked.
func (s *Replicator) primaryKeys(ctx context.Context, index uint64) ([]*dnszone.TSIGKey, uint64, error) {
	options := s.PrimaryReadOptions(index)
	out, err := rpc.Call(ctx, &s.source, rpc.TSIGList, &rpc.TSIGListRequest{ReadOptions: options, Secrets: true})
	switch {
	case errors.Is(err, fault.Denied) && options.Token == s.agentReplicationToken(): // a replaced token says nothing about the present one
	case err != nil:
		return nil, 0, err
	case !slices.ContainsFunc(out.Keys, func(k *dnszone.TSIGKey) bool { return k.Secret == "" }):
		return out.Keys, out.Index, nil
	default:
		s.warnOfKeys()
		return nil, out.Index, nil
	}
	zones, err := s.primaryZones(ctx, index)
	if err != nil {
		return nil, 0, err
	}
	if _, have := s.Store.State().TSIGKeys(nil); dnszone.SumOfKeys(have) == zones.KeySum {
		return have, zones.Index, nil
	}
	s.warnOfKeys()
	return nil, zones.Index, nil
}

func (s *Replicator) warnOfKeys() {
	if s.keyWarning.Allow(keyWarningInterval) {
		s.Log.Warn("TSIG keys are not copied from the primary datacenter, so they permit no transfers here, "+
			"and a promotion would lose them: give the token in acl.tokens.replication the permission acl:write",
			zap.String("primary", s.Primary()))
	}
}
