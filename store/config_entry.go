package store

import (
	"context"

	"consul.internal/internal/fault"
	"consul.internal/model/capability"
	"consul.internal/store/fsm"
)

// ChangeConfig writes or deletes a config entry. done is false if a check-and-set condition failed.
func ChangeConfig(ctx context.Context, s *Store, c *fsm.ChangeConfig) (done bool, err error) {
	level := s.fsm.LevelFor(fsm.TypeConfig, c)
	if s.IsLeader() && level >= capability.Steering {
		if err := s.CanWritePolicies(); err != nil {
			return false, err
		}
	}
	if s.IsLeader() && level >= capability.Continuity {
		s.level.Store(nil) // the cached capability level may predate the last server's upgrade
		if err := s.RequireLevel(level); err != nil {
			return false, err
		}
	}
	r, _, err := s.apply(ctx, fsm.TypeConfig, c)
	if err != nil {
		return false, err
	}
	done, ok := r.(bool)
	if !ok {
		return false, fault.Newf(fault.Unknown,
			"bug: the write of a config entry returned %T instead of true or false; please report this", r)
	}
	return done, nil
}

// CanWritePolicies returns an error unless all servers support traffic policies. Once any policy is stored, servers that are
// missing from the gossip pool are ignored.
func (s *Store) CanWritePolicies() error {
	if s.state.HasPolicies() && s.sharedLevel() >= capability.Steering {
		return nil
	}
	s.level.Store(nil) // the cached level may date from before the last server's upgrade
	return s.RequireLevel(capability.Steering)
}
