package configops

import (
	"context"
	"errors"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/configentry"
	"consul.internal/server/backend"
	"consul.internal/store"
	"consul.internal/store/fsm"
	"go.uber.org/zap"
)

// BootstrapConfig creates any missing entries listed in config_entries.bootstrap. It runs on the
// primary datacenter's leader.
func (s *Ops) BootstrapConfig(ctx context.Context) {
	if !s.IsPrimary() {
		return
	}
	for left := s.Config.ConfigEntries; len(left) > 0 && ctx.Err() == nil; {
		e := left[0]
		none := uint64(0)
		err := s.Write(ctx, func(ctx context.Context) (uint64, error) {
			if stored := s.Store.State().ConfigEntries().Set(); e.IsPolicy() || e.IsNetworks() || e.Routes() {
				if stored.Get(e.Kind, e.Name) != nil {
					return 0, nil
				}
				if err := configentry.Admit(stored, e.Kind, e.Name, e); err != nil {
					return 0, err
				}
			}
			_, err := store.ChangeConfig(ctx, s.Store, &fsm.ChangeConfig{Put: activated(e), CAS: &none})
			return 0, err
		})
		switch {
		case err == nil:
			left = left[1:]
		case errors.Is(err, fault.Invalid):
			s.Log.Error("skipped a config entry of config_entries.bootstrap: it conflicts with the existing ones; "+
				"correct it and use \"consul config write\"",
				zap.String("kind", e.Kind), zap.String("name", e.Name), zap.Error(err))
			left = left[1:]
		default:
			select {
			case <-time.After(backend.RetryMin):
			case <-ctx.Done():
			}
		}
	}
}
