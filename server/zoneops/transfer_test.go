package zoneops_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/model/dnszone"
	"consul.internal/rpc"
	"consul.internal/test/servertest"
	"consul.internal/test/zones"
)

func TestTransferWarnings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := servertest.Open(t, true, time.Second)
		allow, notify := []string{"192.0.2.1"}, []string{"192.0.2.1"}
		with := func(t dnszone.Transfer) *dnszone.Settings { return &dnszone.Settings{Transfer: t} }
		for i, step := range []struct {
			zone     string
			settings *dnszone.Settings
			line     string
			want     string // of the only warning
		}{
			{"a.example.", nil, "set db.a.example ALIAS db.query.consul", ""},
			{"a.example.", with(dnszone.Transfer{Notify: notify}), "set@dc1 x.a.example A 10.0.0.1", "none may transfer it yet"},
			{"a.example.", with(dnszone.Transfer{Allow: allow}), "", "db.a.example ALIAS: secondaries do not get this record and 1 more"},
			{"a.example.", nil, "set y.a.example A 10.0.0.1", ""},
			{"a.example.", nil, "set@dc1 y.a.example A 10.0.0.2", "y.a.example A in dc1: secondaries do not get this record;"},
			{"a.example.", nil, "delete db.a.example", ""},
			{"a.example.", with(dnszone.Transfer{Allow: allow, NotifyKey: "k"}), "", "has no TSIG key k,"},
			{"b.example.", &dnszone.Settings{FallThrough: true, Transfer: dnszone.Transfer{Allow: allow}}, "", "falls through only at agents"},
			{"consul.", with(dnszone.Transfer{Allow: allow}), "", "use dns_config.transfer"},
		} {
			in := &rpc.ZoneApplyRequest{Zone: step.zone, Create: true, Settings: step.settings}
			if step.line != "" {
				in.Changes = append(in.Changes, zones.Change(t, step.line))
			}
			got := servertest.Do(t, s, rpc.ZoneApply, in).Warnings
			if len(got) != min(len(step.want), 1) || !strings.Contains(fmt.Sprint(got), step.want) {
				t.Errorf("step %d: %q, want %q", i, got, step.want)
			}
		}
		for zone, want := range map[string]string{"a.example": "secondaries do not get", "b.example": "[]", "consul": "cannot transfer"} {
			in := &rpc.TSIGRequest{Key: dnszone.TSIGKey{Name: zone, Zone: zone, Transfer: true}}
			if got := fmt.Sprint(servertest.Do(t, s, rpc.TSIGCreate, in).Warnings); !strings.Contains(got, want) {
				t.Errorf("a key of %s: %s", zone, got)
			}
		}
	})
}

func TestWarningsAboutTheLimitsOfBIND(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := servertest.Open(t, true, time.Second)
		allow := &dnszone.Settings{Transfer: dnszone.Transfer{Allow: []string{"192.0.2.1"}}}
		const addresses, types = "add %s A 10.0.0.%d", `add %s TYPE1%03d \# 1 00`
		for i, step := range []struct {
			settings     *dnszone.Settings
			format, name string
			from, to     int
			want         string // of the only warning
		}{
			{nil, addresses, "a.z", 1, 101, ""},
			{allow, "", "", 1, 0, "a.z A has 101 records"},
			{nil, addresses, "b.z", 1, 100, ""},
			{nil, addresses, "b.z", 101, 101, "max-records-per-type"},
			{nil, addresses, "b.z", 102, 102, ""},
			{nil, types, "c.z", 1, 100, ""},
			{nil, types, "c.z", 101, 101, "max-types-per-name"},
			{nil, types, "c.z", 102, 102, ""},
			{nil, "add@dc1 %s A 10.0.0.%d", "d.z", 1, 101, "secondaries do not get"},
		} {
			in := &rpc.ZoneApplyRequest{Zone: "z.", Create: true, Settings: step.settings}
			for n := step.from; n <= step.to; n++ {
				in.Changes = append(in.Changes, zones.Change(t, fmt.Sprintf(step.format, step.name, n)))
			}
			got := servertest.Do(t, s, rpc.ZoneApply, in).Warnings
			if len(got) != min(len(step.want), 1) || !strings.Contains(fmt.Sprint(got), step.want) {
				t.Errorf("step %d: %q, want %q", i, got, step.want)
			}
		}
	})
}
