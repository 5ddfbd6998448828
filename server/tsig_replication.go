package server

import (
	"context"
	"errors"
	"slices"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/fault"
	"consul.internal/internal/sleep"
	"consul.internal/model/dnszone"
	"consul.internal/model/promotion"
	"consul.internal/rpc"
	"consul.internal/store/fsm"
)

// keyWarningInterval is how often a secondary datacenter says that it may not copy the TSIG keys.
const keyWarningInterval = time.Hour

// pullKeys copies the primary's TSIG keys. They have a replication of their own, so that no zone holds up a revocation.
func (s *Server) pullKeys(ctx context.Context, index uint64) (uint64, error) {
	keys, next, err := s.primaryKeys(ctx, index)
	if err != nil {
		return 0, err
	}
	if err := s.saveUncopied(ctx, promotion.TSIGKey, keyObjects(keys)); err != nil {
		return 0, err
	}
	_, have := s.store.State().TSIGKeys(nil)
	put, gone := diff(have, keys, func(k *dnszone.TSIGKey) string { return k.Name }, (*dnszone.TSIGKey).Same)
	for _, name := range gone {
		if err := s.changeTSIG(ctx, &fsm.ChangeTSIG{Delete: name}); err != nil {
			return 0, err
		}
	}
	for _, k := range put {
		if err := s.changeTSIG(ctx, &fsm.ChangeTSIG{Put: k}); err != nil {
			return 0, err
		}
	}
	return next, nil
}

// primaryKeys returns the keys that this datacenter should have, and the index for the next call. It waits for a change after
// index. If the replication token may not read the secrets, the copies stay only while the list of zones has their sum. Any of
// them may have been revoked otherwise.
func (s *Server) primaryKeys(ctx context.Context, index uint64) ([]*dnszone.TSIGKey, uint64, error) {
	out, err := rpc.Call(ctx, &s.source, rpc.TSIGList, &rpc.TSIGListRequest{ReadOptions: s.primaryReadOptions(index), Secrets: true})
	switch {
	case errors.Is(err, fault.NotFound) && !s.hasZones(): // the primary has gone back to release 0.2.0
		if index > 0 {
			sleep.For(ctx, primaryWait)
		}
		return nil, 1, nil
	case errors.Is(err, fault.Denied):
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
	if _, have := s.store.State().TSIGKeys(nil); dnszone.SumOfKeys(have) == zones.KeySum {
		return have, zones.Index, nil
	}
	s.warnOfKeys()
	return nil, zones.Index, nil
}

func (s *Server) warnOfKeys() {
	if s.keyWarning.Allow(keyWarningInterval) {
		s.deps.Log.Warn("TSIG keys are not copied from the primary datacenter, so they permit no transfers here, and a promotion "+
			"would lose them: give the token in acl.tokens.replication the permission acl:write",
			zap.String("primary", s.primary()))
	}
}
