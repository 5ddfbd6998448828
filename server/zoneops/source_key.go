package zoneops

import (
	"context"
	"slices"

	"consul.internal/internal/fault"
	"consul.internal/model/dnszone"
	"consul.internal/rpc"
	"consul.internal/store/fsm"
	"go.uber.org/zap"
)

// This file stores source keys: the TSIG keys with which secondary zones authenticate to their primaries. A source key belongs to
// no zone and grants no access to this cluster, so operator:write suffices to store one. It is deleted when no zone uses it any
// more.

// configure applies in.Settings to the editor. It does nothing if in.Settings is nil.
func (s *Ops) configure(e *dnszone.Editor, in *rpc.ZoneApplyRequest) error {
	if in.Settings == nil {
		return nil
	}
	settings := *in.Settings
	if in.SourceKey != nil {
		k, err := in.SourceKey.ForSource()
		if err != nil {
			return err
		}
		if settings.Source.Key = k.Name; !k.SameSecret(s.Store.State().TSIGKey(k.Name)) {
			e.Touch()
		}
	}
	e.Configure(settings)
	return nil
}

// putSourceKey stores the TSIG key of a secondary zone that is about to be written. given may be nil. The caller holds
// s.commitLock.
func (s *Ops) putSourceKey(ctx context.Context, given *dnszone.TSIGKey, z *dnszone.Zone) error {
	if given == nil {
		return nil
	}
	k, err := given.ForSource()
	if err != nil {
		return err
	}
	st, name := s.Store.State(), dnszone.Display(k.Name)
	_, zones := st.Zones(nil)
	_, keys := st.TSIGKeys(nil)
	unrelated := func(o *dnszone.Zone) bool {
		// Zone o is unrelated if it uses the same key but shares no primary with z. Such a zone forbids changing the key's secret.
		shared := func(primary string) bool { return slices.Contains(z.Settings.Source.Primaries, primary) }
		return o.Name != z.Name && o.Settings.Source.Key == k.Name && !slices.ContainsFunc(o.Settings.Source.Primaries, shared)
	}
	sharing := func(o *dnszone.Zone) bool { return o.Name != z.Name && o.Settings.Source.Key == k.Name }
	switch old, created := st.TSIGKey(k.Name), s.storedZone(z.Name) == nil; {
	case k.SameSecret(old):
		return nil
	case old == nil && len(keys) >= dnszone.MaxKeys:
		return errTooManyKeys(name)
	case old == nil:
	case old.Zone != "", slices.ContainsFunc(zones, unrelated), created && slices.ContainsFunc(zones, sharing):
		return fault.Newf(fault.Conflict, "TSIG key %s exists with another secret or algorithm, and other DNS zones use it: "+
			"check the key's file, or give the key another name", name)
	}
	return s.ChangeTSIG(ctx, &fsm.ChangeTSIG{Put: k})
}

// dropUnusedKeys deletes the source keys that no secondary zone uses any more. The caller holds s.commitLock.
func (s *Ops) dropUnusedKeys(ctx context.Context) {
	_, keys := s.Store.State().TSIGKeys(nil)
	for _, k := range keys {
		if k.Zone != "" || s.zoneWithSourceKey(k.Name) != nil {
			continue
		}
		if err := s.ChangeTSIG(ctx, &fsm.ChangeTSIG{Delete: k.Name}); err != nil {
			s.Log.Warn(`could not delete a TSIG key that no DNS zone uses; run "consul dns key delete"`,
				zap.String("key", dnszone.Display(k.Name)), zap.Error(err))
		}
	}
}

// zoneWithSourceKey returns the first secondary zone that uses a key, or nil.
func (s *Ops) zoneWithSourceKey(name string) *dnszone.Zone {
	_, zones := s.Store.State().Zones(nil)
	if i := slices.IndexFunc(zones, func(z *dnszone.Zone) bool { return z.Settings.Source.Key == name }); i >= 0 {
		return zones[i]
	}
	return nil
}
