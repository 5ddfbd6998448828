package agent

import (
	"context"
	"time"

	"consul.internal/internal/notify"
	"consul.internal/internal/sleep"
)

// repairDelay lets one comparison cover many deregistrations, and limits how often other machines can trigger a comparison.
const repairDelay = 2 * time.Second

// SyncSoon is like SyncNow, for requests from the network.
func (l *Local) SyncSoon() { notify.Signal(l.syncer.soon) }

// repair triggers a comparison after each call of Local.SyncSoon, until ctx is done.
func (s *Syncer) repair(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.soon:
			sleep.For(ctx, repairDelay)
			s.Now()
		}
	}
}
