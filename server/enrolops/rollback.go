package enrolops

import (
	"context"
	"time"

	"go.uber.org/zap"

	"consul.internal/agent/identity"
	"consul.internal/model/trust"
)

// raiseKeys lifts the LAN keyring above that of a client agent which remembers more than this leader, and records the rollback. The
// leader's next passes then replace the key. The caller holds the lock.
func (s *Ops) raiseKeys(ctx context.Context, id *identity.State, m *trust.Machine, r trust.KeyReport) error {
	if !r.IsAheadOf(id.Ledger.LAN, id.LAN) || time.Since(s.raised) < trust.RaiseEvery {
		return nil
	}
	next := &trust.Ledger{LAN: id.Ledger.LAN.Above(r)}
	if !id.Ledger.Rollback.IsOpen() {
		next.Rollback = id.Ledger.Rollback.Next(m.Name, time.Now())
	}
	if err := s.commit(ctx, next); err != nil {
		return err
	}
	s.raised = time.Now()
	s.Log.Warn(`a client agent has later gossip keys than the servers, whose disks seem to have been put back; replacing the key. `+
		`Machines that were revoked since are trusted again: run "consul status"`, zap.String("node", m.Name))
	return nil
}
