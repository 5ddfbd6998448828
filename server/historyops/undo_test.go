package historyops_test

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/model/configentry"
	"consul.internal/model/dnszone"
	"consul.internal/model/history"
	"consul.internal/model/intention"
	"consul.internal/model/query"
	"consul.internal/rpc"
	"consul.internal/store"
	"consul.internal/store/fsm"
	"consul.internal/test/servertest"
)

const master = servertest.Master

type site struct {
	servertest.Site
	t *testing.T
}

func withSite(t *testing.T, test func(t *testing.T, s site)) {
	synctest.Test(t, func(t *testing.T) { test(t, site{servertest.OpenPrimary(t, master), t}) })
}

// wait lets fake time pass.
func (site) wait(d time.Duration) { time.Sleep(d) }

func (s site) list(secret string, kind history.Kind) []history.Entry {
	return servertest.Do(s.t, s, rpc.RevisionList, &rpc.RevisionListRequest{ReadOptions: servertest.Asking(secret), Kind: kind}).Entries
}

func (s site) newest() history.Entry { return s.list(master, "")[0] }

// undo previews and undoes a change, and returns the notes.
func (s site) undo(secret string, e history.Entry) string {
	s.t.Helper()
	in, index := &rpc.UndoRequest{Target: servertest.By(secret), ID: e.ID, DryRun: true}, s.St.Index()
	preview := servertest.Do(s.t, s, rpc.RevisionUndo, in)
	if s.St.Index() != index {
		s.t.Errorf("the dry run for %q has written", e.What())
	}
	in.DryRun = false
	if done := servertest.Do(s.t, s, rpc.RevisionUndo, in); !reflect.DeepEqual(done.Effect, preview.Effect) || s.newest().Undoes != e.ID {
		s.t.Errorf("the undo of %q differs from its preview, or is not in the history", e.What())
	}
	return strings.Join(preview.Effect.Notes, " ")
}

func (s site) refuses(secret string, e history.Entry, kind fault.Kind, text string) {
	s.t.Helper()
	for _, dry := range []bool{true, false} {
		servertest.Denied(s.t, s, rpc.RevisionUndo, &rpc.UndoRequest{Target: servertest.By(secret), ID: e.ID, DryRun: dry}, kind, text)
	}
}

func (s site) entry(text string) {
	servertest.Do(s.t, s, rpc.ConfigApply, &rpc.ConfigApplyRequest{Target: servertest.By(master), Put: servertest.Entry(s.t, text)})
}

func (s site) zone(settings *dnszone.Settings, lines ...string) {
	in := servertest.ZoneWrite(s.t, "keys.example.", lines...)
	in.Token, in.Create, in.Settings = master, true, settings
	servertest.Do(s.t, s, rpc.ZoneApply, in)
}

func (s site) deleteZone() {
	servertest.Do(s.t, s, rpc.ZoneDelete, &rpc.ZoneDeleteRequest{Target: servertest.By(master), Zone: "keys.example."})
}

func (s site) query(op rpc.QueryOp, q query.Query) string {
	q.Service.Service = "web"
	return servertest.Do(s.t, s, rpc.QueryApply, &rpc.QueryApplyRequest{Target: servertest.By(master), Op: op, Query: &q}).ID
}

func (s site) token(name, rules string) *acl.Token {
	set := acl.Token{Description: name, Policies: []acl.Link{{ID: servertest.Policy(s.t, s, name, rules).ID}}}
	return servertest.Do(s.t, s, rpc.ACLTokenSet, &rpc.ACLTokenSetRequest{ACLWrite: servertest.Writing(master), Set: set}).Token
}

// content returns all objects that have versions, without indexes.
func (s site) content() (all []string) {
	for _, record := range s.St.State().Snapshot().Records() {
		switch r := record.(type) {
		case *configentry.Entry:
			all = append(all, fmt.Sprint(r.Name, r.Sum()))
		case *query.Query:
			all = append(all, r.ID+r.Name)
		case *acl.Policy:
			all = append(all, r.ID+r.Rules)
		case *acl.Role:
			all = append(all, fmt.Sprint(r.ID, r.Policies))
		case *dnszone.Patch:
			all = append(all, fmt.Sprint(r.Head.Settings))
			for _, set := range r.Sets {
				all = append(all, fmt.Sprint(set.Key(), set.TTL, set.Generated, set.Data))
			}
		}
	}
	return all
}

// TestUndoEachKind makes a row of changes, restores a backup of them, and undoes them from the last to the first.
func TestUndoEachKind(t *testing.T) {
	withSite(t, func(t *testing.T, s site) {
		var id, policy string
		write := servertest.Writing(master)
		var changes []history.Entry
		var before [][]string
		step := func(want string, change func()) {
			before = append(before, s.content())
			change()
			changes = append(changes, s.newest())
			if got := s.newest().What(); got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		}
		step("traffic-policy *: created with MaxStale", func() { s.entry(`{"Kind":"traffic-policy","Name":"*","MaxStale":"1h"}`) })
		step("traffic-policy *: MaxStale changed", func() { s.entry(`{"Kind":"traffic-policy","Name":"*","MaxStale":"2h"}`) })
		step("service-intentions web: created with Sources", func() {
			servertest.Do(t, s, rpc.IntentionApply, &rpc.IntentionApplyRequest{Target: write.Target, Op: intention.Create,
				Intention: intention.Intention{SourceName: "db", DestinationName: "web", Action: intention.Allow}})
		})
		step("service-intentions web: deleted with Sources", func() {
			servertest.Do(t, s, rpc.ConfigApply, &rpc.ConfigApplyRequest{Target: write.Target, Kind: "service-intentions", Name: "web"})
		})
		step("DNS zone keys.example: created", func() { s.zone(nil, "set a.keys.example A 10.0.0.1", "set@dc2 b.keys.example A 10.0.0.2") })
		step("DNS zone keys.example: a.keys.example A, a.keys.example CNAME changed", func() {
			s.zone(nil, "delete a.keys.example", "set a.keys.example CNAME b.keys.example")
		})
		step("DNS zone keys.example: keys.example NS changed", func() { s.zone(nil, "set keys.example NS ns.other.example") })
		step("DNS zone keys.example: FallThrough changed", func() { s.zone(&dnszone.Settings{FallThrough: true}) })
		step("DNS zone keys.example: deleted", s.deleteZone)
		step("DNS zone keys.example: created", func() { s.zone(&dnszone.Settings{Forward: dnszone.Forward{Servers: []string{"127.0.0.9"}}}) })
		step("DNS zone keys.example: deleted", s.deleteZone)
		step("DNS zone keys.example: created", func() {
			s.zone(&dnszone.Settings{Source: dnszone.Source{Primaries: []string{"127.0.0.9"}, Key: "gone"}})
		})
		step("DNS zone keys.example: deleted", s.deleteZone)
		step("query a: created", func() { id = s.query(rpc.QueryCreate, query.Query{Name: "a"}) })
		step("query b: Name changed", func() { s.query(rpc.QueryUpdate, query.Query{ID: id, Name: "b"}) })
		step("query b: deleted", func() { s.query(rpc.QueryDelete, query.Query{ID: id}) })
		step("policy p: created", func() { policy = servertest.Policy(t, s, "p", `operator = "read"`).ID })
		step("role r: created", func() {
			in := &rpc.ACLRoleSetRequest{ACLWrite: write, Set: acl.Role{Name: "r", Policies: []acl.Link{{Name: "p"}}}}
			id = servertest.Do(t, s, rpc.ACLRoleSet, in).Role.ID
		})
		step("role r: deleted", func() { servertest.Do(t, s, rpc.ACLRoleDelete, &rpc.ACLDeleteRequest{ACLWrite: write, ID: id}) })
		step("policy p: deleted", func() { servertest.Do(t, s, rpc.ACLPolicyDelete, &rpc.ACLDeleteRequest{ACLWrite: write, ID: policy}) })
		s.Restore(t, s.Save(t))
		s.refuses(master, changes[0], fault.Conflict, "has changed since")
		for i, e := range slices.Backward(changes) {
			s.undo(master, e)
			if got := s.content(); !slices.Equal(got, before[i]) {
				t.Errorf("after the undo of %q:\n%q, want\n%q", e.What(), got, before[i])
			}
			s.refuses(master, e, fault.Conflict, "has changed since")
		}
	})
}

func TestUndoOfLargeZone(t *testing.T) {
	withSite(t, func(t *testing.T, s site) {
		var lines []string
		for i := range 2500 { // several log entries
			lines = append(lines, fmt.Sprintf("set h%d.keys.example TXT %0200d", i, i))
		}
		s.zone(nil, lines...)
		created := s.newest()
		s.zone(nil, "set a.keys.example A 10.0.0.1")
		record := s.newest()
		s.zone(nil, "set b.keys.example A 10.0.0.2")
		s.undo(master, record)
		s.refuses(master, created, fault.Conflict, "has changed since")
		servertest.Do(t, s, rpc.TSIGCreate, servertest.KeyRequest(master, "dhcp"))
		_, was := s.St.State().Zone(nil, "keys.example.")
		s.deleteZone()
		deleted := s.newest()
		s.refuses(s.token("records", `dns_zone "" { policy = "write" }`).SecretID, deleted, fault.Denied, "operator:write")
		notes := s.undo(s.token("deploy", `operator = "write" dns_zone "" { policy = "write" }`).SecretID, deleted)
		_, z := s.St.State().Zone(nil, "keys.example.")
		if z.Records() != 2501 || !dnszone.Later(z.Serial, was.Serial) || !strings.Contains(notes, "TSIG key dhcp") {
			t.Errorf("%d records, serial %d after %d, notes %q", z.Records(), z.Serial, was.Serial, notes)
		}
		if all := s.list(master, history.Zone); len(all) != 3 || all[0].Author.String() != "deploy (token)" {
			t.Errorf("the history of zones is %+v", all)
		}
	})
}

func TestUndoOfDrain(t *testing.T) {
	withSite(t, func(t *testing.T, s site) {
		until := servertest.Do(t, s, rpc.DrainStart, servertest.DrainOfZone(master)).Drain.Until
		s.undo(master, s.newest())
		ended := s.newest()
		time.Sleep(time.Minute)
		s.undo(master, ended)
		if _, all := s.St.State().Drains(nil); len(all) != 1 || all[0].Until.Sub(until).Abs() > time.Second {
			t.Errorf("the drains are %v, want one until %v", all, until)
		}
		s.refuses(master, ended, fault.Conflict, "has changed since")
		s.undo(master, s.newest())
		time.Sleep(time.Hour)
		s.refuses(master, ended, fault.Conflict, "is over")
	})
}

func TestSecretsAndHiddenNames(t *testing.T) {
	withSite(t, func(t *testing.T, s site) {
		writer := s.token("writer", `query_prefix "open" { policy = "write" }`)
		s.query(rpc.QueryCreate, query.Query{})
		s.query(rpc.QueryCreate, query.Query{Template: query.Template{Type: query.PrefixMatch}})
		if all := s.list(s.token("reader", `query_prefix "" { policy = "read" }`).SecretID, ""); len(all) != 1 {
			t.Errorf("of an unnamed query and an unnamed template, the reader sees %+v", all)
		}
		id := s.query(rpc.QueryCreate, query.Query{Name: "hidden", Token: master})
		s.query(rpc.QueryUpdate, query.Query{ID: id, Name: "open-1", Token: master})
		s.refuses(writer.SecretID, s.newest(), fault.NotFound, "that the token may read")
		s.query(rpc.QueryUpdate, query.Query{ID: id, Name: "open-2", Token: master})
		if all := s.list(writer.SecretID, ""); len(all) != 1 || all[0].Author.String() != "token" {
			t.Errorf("the writer sees %+v", all)
		}
		for _, c := range []struct{ secret, want string }{{master, master}, {writer.SecretID, ""}} {
			notes := s.undo(c.secret, s.newest())
			if _, q := s.St.State().Queries().Get(nil, id); q.Token != c.want || !strings.Contains(notes, "token") {
				t.Errorf("the query has the token %q, want %q; notes: %q", q.Token, c.want, notes)
			}
		}
		servertest.Do(t, s, rpc.ACLTokenDelete, &rpc.ACLDeleteRequest{ACLWrite: servertest.Writing(master), ID: writer.AccessorID})
		s.refuses(master, s.newest(), fault.Conflict, `no version of token "writer"`)
		s.zone(nil)
		key := servertest.Do(t, s, rpc.TSIGCreate, servertest.KeyRequest(master, "dhcp")).Key
		cert := servertest.Entry(t, `{"Kind":"inline-certificate","Name":"c","PrivateKey":"private"}`)
		if _, err := store.ChangeConfig(t.Context(), s.St, &fsm.ChangeConfig{Put: cert}); err != nil {
			t.Fatal(err)
		}
		s.refuses(master, s.newest(), fault.Conflict, "no version of inline-certificate c")
		for _, r := range s.St.State().Journal().All() {
			for _, secret := range []string{master, writer.SecretID, key.Secret, "private"} {
				if text := fmt.Sprintf("%v %s %s", *r, r.Before.JSON, r.After.JSON); strings.Contains(text, secret) {
					t.Errorf("the history has a secret: %s", text)
				}
			}
		}
	})
}

// TestWriteOvertakesUndo changes an entry after the handler's check, and before the undo's write.
func TestWriteOvertakesUndo(t *testing.T) {
	withSite(t, func(t *testing.T, s site) {
		s.entry(`{"Kind":"service-defaults","Name":"web"}`)
		ctx := store.WithUndo(t.Context(), store.Undo{Revision: s.St.State().Journal().Get(s.newest().ID.Number)})
		s.entry(`{"Kind":"service-defaults","Name":"web","Protocol":"http"}`)
		_, err := store.ChangeConfig(ctx, s.St, &fsm.ChangeConfig{Kind: "service-defaults", Name: "web"})
		if !errors.Is(err, store.ErrChangedSince) || errors.Is(err, store.ErrDryRun) {
			t.Errorf("got %v", err)
		}
	})
}
