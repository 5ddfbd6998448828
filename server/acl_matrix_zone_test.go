package server_test

import (
	"errors"
	"testing"

	"consul.internal/internal/fault"
	"consul.internal/model/dnszone"
	"consul.internal/rpc"
	"consul.internal/test/servertest"
)

// resetZones leaves the zone corp.example without records.
func (m *matrix) resetZones(t *testing.T) {
	do0(t, m, rpc.ZoneDelete, &rpc.ZoneDeleteRequest{Zone: "consul."})
	do0(t, m, rpc.ZoneDelete, &rpc.ZoneDeleteRequest{Zone: "new.corp.example."})
	in := servertest.ZoneWrite(t, servertest.CorpZone, "delete db.corp.example")
	in.Create, in.Settings = true, new(dnszone.Settings)
	do0(t, m, rpc.ZoneApply, in)
}

func zoneCalls() map[string]call {
	write := func(in rpc.ZoneApplyRequest, lines ...string) call {
		return plain(rpc.ZoneApply, func(m *matrix, s string) *rpc.ZoneApplyRequest {
			own := in
			own.Target, own.Changes = servertest.By(s), servertest.ZoneWrite(m.t, "", lines...).Changes
			return &own
		})
	}
	closest, create := rpc.ZoneApplyRequest{}, rpc.ZoneApplyRequest{Zone: "new.corp.example.", Create: true}
	return map[string]call{
		"Zone.Apply create":        write(create),
		"Zone.Apply import":        write(rpc.ZoneApplyRequest{Zone: servertest.CorpZone, Create: true}, "set db.corp.example A 10.0.0.1"),
		"Zone.Apply settings":      write(rpc.ZoneApplyRequest{Zone: servertest.CorpZone, Settings: &dnszone.Settings{FallThrough: true}}),
		"Zone.Apply record":        write(closest, "set db.corp.example A 10.0.0.1"),
		"Zone.Apply restore":       write(rpc.ZoneApplyRequest{Zone: servertest.CorpZone, Restore: true}, "set db.corp.example A 10.0.0.1"),
		"Zone.Apply part":          write(rpc.ZoneApplyRequest{Zone: servertest.CorpZone, Upload: "u", More: true}),
		"Zone.Apply in the domain": write(closest, "set git.consul A 10.0.0.1"),
		"Zone.Apply service alias": write(closest, "set db.corp.example ALIAS v1.web.service.consul"),
		"Zone.Apply node alias":    write(closest, "set db.corp.example ALIAS n1.node.consul"),
		"Zone.Apply query alias":   write(closest, "set db.corp.example ALIAS q.query.consul"),
		"Zone.Accept": func(m *matrix, s string) (bool, error) {
			_, err := rpc.Call(m.t.Context(), m, rpc.ZoneAccept, &rpc.ZoneSourceRequest{Target: servertest.By(s), Zone: servertest.CorpZone, Held: "0"})
			return true, unlessConflict(err)
		},
		"Zone.Detach": func(m *matrix, s string) (bool, error) {
			_, err := rpc.Call(m.t.Context(), m, rpc.ZoneDetach, &rpc.ZoneSourceRequest{Target: servertest.By(s), Zone: servertest.CorpZone})
			return true, unlessConflict(err)
		},
		"Zone.Overtake": func(m *matrix, s string) (bool, error) {
			_, err := rpc.Call(m.t.Context(), m, rpc.ZoneOvertake, &rpc.ZoneSourceRequest{Target: servertest.By(s), Zone: servertest.CorpZone})
			return true, err
		},
		"Zone.Notify": plain(rpc.ZoneNotify, func(_ *matrix, s string) *rpc.ZoneNotifyRequest {
			return &rpc.ZoneNotifyRequest{Target: servertest.By(s)}
		}),
		"Zone.Delete": plain(rpc.ZoneDelete, func(_ *matrix, s string) *rpc.ZoneDeleteRequest {
			return &rpc.ZoneDeleteRequest{Target: servertest.By(s), Zone: servertest.CorpZone}
		}),
		"Zone.List": look(rpc.ZoneList, func(_ *matrix, s string) *rpc.ZoneListRequest {
			return &rpc.ZoneListRequest{ReadOptions: servertest.Asking(s)}
		},
			func(_ *matrix, out *rpc.ZoneListReply) bool { return len(out.Zones) > 0 }),
		"Zone.Unanswered": look(rpc.ZoneUnanswered, func(_ *matrix, s string) *rpc.UnansweredRequest {
			return &rpc.UnansweredRequest{Target: servertest.By(s)}
		},
			func(_ *matrix, out *rpc.UnansweredReply) bool { return len(out.Zones) > 0 }),
		"Zone.Unanswered causes": look(rpc.ZoneUnanswered, func(_ *matrix, s string) *rpc.UnansweredRequest {
			return &rpc.UnansweredRequest{Target: servertest.By(s), Causes: []rpc.ZoneCause{{Zone: "corp.example", Lacks: rpc.LacksZone}}}
		}, func(_ *matrix, out *rpc.UnansweredReply) bool { return len(out.Zones) > 0 }),
		"Zone.Records": plain(rpc.ZoneRecords, func(_ *matrix, s string) *rpc.ZoneRecordsRequest {
			return &rpc.ZoneRecordsRequest{ReadOptions: servertest.Asking(s), Name: "db.corp.example."}
		}),
		"Zone.Fetch": plain(rpc.ZoneFetch, func(_ *matrix, s string) *rpc.ZoneFetchRequest {
			return &rpc.ZoneFetchRequest{ReadOptions: servertest.Asking(s), Zone: servertest.CorpZone}
		}),
	}
}

// unlessConflict drops the error that a token with the right gets because the zone is not a secondary one.
func unlessConflict(err error) error {
	if errors.Is(err, fault.Conflict) {
		return nil
	}
	return err
}
