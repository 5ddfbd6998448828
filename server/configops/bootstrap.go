package configops

import (
	"cmp"
	"context"
	"errors"
	"slices"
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
	// Traffic policies and client networks come last, because they may have to wait for the upgrade of other servers.
	mayWait := func(e *configentry.Entry) bool { return e.IsPolicy() || e.IsNetworks() }
	last := slices.DeleteFunc(slices.Clone(s.Config.ConfigEntries), func(e *configentry.Entry) bool { return !mayWait(e) })
	left := append(slices.DeleteFunc(slices.Clone(s.Config.ConfigEntries), mayWait), last...)
	for logged := false; len(left) > 0 && ctx.Err() == nil; {
		e := left[0]
		none := uint64(0)
		err := s.Write(ctx, func(ctx context.Context) (uint64, error) {
			if stored := s.Store.State().ConfigEntries().Set(); mayWait(e) || e.Routes() {
				if stored.Get(e.Kind, e.Name) != nil {
					return 0, nil
				}
				if err := cmp.Or(configentry.Admit(stored, e.Kind, e.Name, e), s.AdmitNewer(e)); err != nil {
					return 0, err
				}
			}
			_, err := store.ChangeConfig(ctx, s.Store, &fsm.ChangeConfig{Put: s.activated(e), CAS: &none})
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
			if errors.Is(err, fault.Conflict) && !logged {
				s.Log.Warn("the traffic policies of config_entries.bootstrap are not written yet; retrying",
					zap.String("kind", e.Kind), zap.Error(err))
				logged = true
			}
			select {
			case <-time.After(backend.RetryMin):
			case <-ctx.Done():
			}
		}
	}
}
