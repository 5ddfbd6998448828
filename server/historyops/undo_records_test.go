package historyops_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"

	"consul.internal/internal/fault"
	"consul.internal/model/dnszone"
	"consul.internal/model/history"
	"consul.internal/rpc"
	"consul.internal/test/servertest"
	"consul.internal/test/zones"
)

const writesZone = `dns_zone "keys.example" { policy = "write" }`

// inZone completes the names of lines such as "set a A 10.0.0.1".
func inZone(lines []string) (whole []string) {
	for _, line := range lines {
		words := strings.Fields(line)
		words[1] += ".keys.example"
		whole = append(whole, strings.Join(words, " "))
	}
	return whole
}

// records makes one write for each line.
func (s site) records(secret string, lines ...string) {
	s.t.Helper()
	for _, line := range inZone(lines) {
		in := servertest.ZoneWrite(s.t, "keys.example.", line)
		in.Token = secret
		servertest.Do(s.t, s, rpc.ZoneApply, in)
	}
}

func (s site) wantRecords(want string) {
	s.t.Helper()
	var got []string
	_, z := s.St.State().Zone(nil, "keys.example.")
	for set := range z.All() {
		if !set.Generated {
			got = append(got, strings.TrimSuffix(set.Name, ".keys.example.")+"="+strings.Join(set.Texts(), ","))
		}
	}
	if slices.Sort(got); strings.Join(got, " ") != want {
		s.t.Errorf("the zone has %q, want %q", got, want)
	}
}

// fromNow returns a request for the changes that follow.
func (s site) fromNow(author history.Author) *rpc.UndoRecordsRequest {
	s.wait(time.Millisecond)
	return &rpc.UndoRecordsRequest{Target: servertest.By(master), Zone: "keys.example.", Author: author, Since: time.Now().UnixMilli()}
}

func (s site) undoRecords(in *rpc.UndoRecordsRequest) history.ZoneUndo {
	s.t.Helper()
	return servertest.Do(s.t, s, rpc.RevisionUndoRecords, in).Effect
}

func (s site) wantNote(u history.ZoneUndo, text string) {
	s.t.Helper()
	if !strings.Contains(strings.Join(u.Notes, "\n"), text) {
		s.t.Errorf("the notes are %q, want %q", u.Notes, text)
	}
}

func TestUndoRecordsOfToken(t *testing.T) {
	for name, c := range map[string]struct {
		steps         []string // "+" marks the changes of somebody else
		want, skipped string
	}{
		"deleted":        {[]string{"delete a"}, "a=10.0.0.1", ""},
		"several times":  {[]string{"set a A 10.0.0.2", "delete a", "set a CNAME x.example", "set b A 10.0.0.3"}, "a=10.0.0.1", ""},
		"other name":     {[]string{"delete a", "+set b A 10.0.0.3"}, "a=10.0.0.1 b=10.0.0.3", ""},
		"changed before": {[]string{"+set a A 10.0.0.2", "delete a"}, "a=10.0.0.2", ""},
		"changed since":  {[]string{"delete a", "+set a A 10.0.0.2", "set b A 10.0.0.3"}, "a=10.0.0.2", "a.keys.example A"},
		"in between":     {[]string{"set a A 10.0.0.2", "+set a A 10.0.0.3", "set a A 10.0.0.4"}, "a=10.0.0.4", "a.keys.example A"},
		"there and back": {[]string{"set a A 10.0.0.2", "+delete a", "+set a A 10.0.0.2"}, "a=10.0.0.2", "a.keys.example A"},
		"repaired once":  {[]string{"delete a", "+set a A 10.0.0.1", "delete a"}, "a=10.0.0.1", ""},
		"excluded type":  {[]string{"delete a", "+set a CNAME x.example", "set b A 10.0.0.3"}, "a=x.example.", "a.keys.example A"},
		"loop": {
			[]string{"+set b CNAME c.keys.example", "delete b", "delete a", "+set c CNAME b.keys.example"},
			"a=10.0.0.1 c=b.keys.example.", "b.keys.example CNAME",
		},
	} {
		t.Run(name, func(t *testing.T) {
			withSite(t, func(t *testing.T, s site) {
				token := s.token("sync", writesZone)
				s.zone(nil)
				s.records(token.SecretID, "set a A 10.0.0.1")
				in := s.fromNow(history.Author{Via: history.ViaToken, Accessor: token.AccessorID})
				for _, step := range c.steps {
					if line, other := strings.CutPrefix(step, "+"); other {
						s.records(master, line)
					} else {
						s.records(token.SecretID, line)
					}
				}
				done := s.undoRecords(in)
				s.wantRecords(c.want)
				var skipped []string
				for _, set := range done.Skipped {
					skipped = append(skipped, set.Field)
				}
				if strings.Join(skipped, ", ") != c.skipped || done.Incomplete {
					t.Errorf("got %+v, want a complete history and %q skipped", done, c.skipped)
				}
				s.wantNote(done, "consul acl token block -accessor-id="+token.AccessorID)
			})
		})
	}
}

func TestUndoRecordsKeepsToItsPreview(t *testing.T) {
	withSite(t, func(t *testing.T, s site) {
		s.zone(nil, inZone([]string{"set a A 10.0.0.1", "set b A 10.0.0.2", "set c A 10.0.0.3"})...)
		in := s.fromNow(history.Author{})
		s.records(master, "delete a", "delete b", "delete c")
		s.wait(time.Minute)
		in.Within, in.Since, in.DryRun = time.Since(time.UnixMilli(in.Since)), 0, true
		preview := s.undoRecords(in)
		s.wantRecords("")
		s.records(master, "set b A 10.0.0.9", "set d A 10.0.0.4")
		s.wait(time.Minute)

		in.Within, in.Since, in.Until, in.DryRun = 0, preview.Since.UnixMilli(), preview.Until, false
		before := len(s.list(master, history.Record))
		done := s.undoRecords(in)
		s.wantRecords("a=10.0.0.1 b=10.0.0.9 c=10.0.0.3 d=10.0.0.4")
		s.wantNote(done, "after the preview are not undone (2)")
		if writes := len(s.list(master, history.Record)) - before; preview.Written != 3 || done.Written != 2 || writes != 1 {
			t.Errorf("got %d writes after the preview %+v: %+v; want one write of 2 of the 3 sets", writes, preview, done)
		}
		s.undo(master, s.newest())
		s.wantRecords("b=10.0.0.9 d=10.0.0.4")
	})
}

func TestUndoRecordsRights(t *testing.T) {
	withSite(t, func(t *testing.T, s site) {
		own, other := s.token("own", writesZone), s.token("other", writesZone)
		s.zone(nil, inZone([]string{"set a A 10.0.0.1", "set b A 10.0.0.2", "set c ALIAS web.service.consul"})...)
		in := s.fromNow(history.Author{Via: history.ViaToken, Accessor: other.AccessorID})
		in.Token = own.SecretID
		s.records(own.SecretID, "delete a", "delete b")
		s.records(other.SecretID, "set b A 10.0.0.9")
		servertest.Denied(t, s, rpc.RevisionUndoRecords, in, fault.Denied, "acl:read")
		for _, author := range []history.Author{{Via: history.ViaToken, Accessor: own.AccessorID}, {}} {
			in.Author = author
			if text := fmt.Sprint(s.undoRecords(in)); strings.Contains(text, other.AccessorID) || strings.Contains(text, "other") {
				t.Errorf("the undo for %v names the other token: %s", author, text)
			}
		}
		s.wantRecords("a=10.0.0.1 b=10.0.0.2 c=web.service.consul.")
		s.records(own.SecretID, "delete c")
		servertest.Denied(t, s, rpc.RevisionUndoRecords, in, fault.Denied, "service:read")
		s.deleteZone()
		servertest.Denied(t, s, rpc.RevisionUndoRecords, in, fault.NotFound, "consul history -kind=zone")
	})
}

func TestUndoRecordsOfKey(t *testing.T) {
	withSite(t, func(t *testing.T, s site) {
		s.zone(nil)
		in := s.fromNow(history.Author{Via: history.ViaUpdate, Name: "dhcp"})
		for i, name := range []string{"dhcp", "certbot"} {
			key := servertest.Do(t, s, rpc.TSIGCreate, &rpc.TSIGRequest{
				Target: servertest.By(master), Key: dnszone.TSIGKey{Name: name + ".", Zone: "keys.example."},
			}).Key
			m := zones.Update(t, key.Zone, fmt.Sprintf("add %s.keys.example. 60 A 10.0.0.%d", name, i))
			wire, _, err := dns.TsigGenerate(m.SetTsig(key.Name, key.Algorithm+".", 300, time.Now().Unix()), key.Secret, "", false)
			if err != nil {
				t.Fatal(err)
			}
			servertest.Do(t, s, rpc.ZoneUpdate, &rpc.ZoneUpdateRequest{Message: wire})
		}
		s.wantNote(s.undoRecords(in), `"consul dns key delete dhcp"`)
		s.wantRecords("certbot=10.0.0.1")

		in.Within = history.MaxAge + time.Hour
		done := s.undoRecords(in)
		s.wantNote(done, "The history is incomplete")
		if !done.Incomplete || done.Written != 0 {
			t.Errorf("a second undo that reaches beyond the history: got %+v, want it incomplete and empty", done)
		}
	})
}
