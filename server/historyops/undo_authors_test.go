package historyops_test

import (
	"strings"
	"testing"
	"time"

	"consul.internal/acl"
	"consul.internal/model/history"
	"consul.internal/rpc"
	"consul.internal/test/servertest"
)

func byToken(accessor string) history.Author {
	return history.Author{Via: history.ViaToken, Accessor: accessor}
}

func (s site) wantNoNote(u history.ZoneUndo, text string) {
	s.t.Helper()
	if strings.Contains(strings.Join(u.Notes, "\n"), text) {
		s.t.Errorf("the notes are %q, want none with %q", u.Notes, text)
	}
}

func TestUndoRecordsWithoutMatch(t *testing.T) {
	withSite(t, func(t *testing.T, s site) {
		const list = `"consul history -kind=record -name=keys.example"`
		sync, idle := s.token("sync", writesZone), s.token("idle", writesZone)
		s.zone(nil)
		in := s.fromNow(history.Author{})
		since := " since " + time.Now().UTC().Format(time.RFC3339Nano)
		s.wantNote(s.undoRecords(in), "no change to DNS zone keys.example"+since)
		s.wantNote(s.undoRecords(in), "earlier -since, list the changes with "+list)

		s.records(sync.SecretID, "set a A 10.0.0.1", "set b A 10.0.0.2")
		for text, author := range map[string]history.Author{
			`by the TSIG key "nope"`:                {Via: history.ViaUpdate, Name: "nope"},
			`by a token with the accessor ID "abc"`: byToken("abc"),
		} {
			in.Author = author
			done := s.undoRecords(in)
			s.wantNote(done, text+since)
			s.wantNote(done, "changed by sync (token) with -token-id="+sync.AccessorID+". "+list)
		}

		in.Token, in.Author = idle.SecretID, byToken(idle.AccessorID)
		done := s.undoRecords(in)
		s.wantNote(done, list+" with a token that has acl:read")
		s.wantNoNote(done, "sync")
		s.wantNoNote(done, sync.AccessorID)

		in.Token, in.Author = master, byToken(sync.AccessorID)
		s.wantNoNote(s.undoRecords(in), "has no change")
	})
}

func TestUndoRecordsAdvisesNoLockout(t *testing.T) {
	withSite(t, func(t *testing.T, s site) {
		set := func(token acl.Token) *acl.Token {
			in := &rpc.ACLTokenSetRequest{ACLWrite: servertest.Writing(master), Set: token, Update: token.AccessorID != ""}
			return servertest.Do(t, s, rpc.ACLTokenSet, in).Token
		}
		initial, own := s.St.State().ACLs(nil).TokenBySecret(master), s.token("own", writesZone)
		admin := set(acl.Token{Policies: []acl.Link{{ID: acl.ManagementID}}})
		anonymous := set(acl.Token{AccessorID: acl.AnonymousID, Policies: own.Policies})
		s.zone(nil)
		for _, c := range []struct {
			author, caller *acl.Token
			want           string
		}{
			{own, own, "the same token as this request"},
			{initial, initial, "the same token as this request"},
			{initial, admin, "the initial management token"},
			{anonymous, admin, "the anonymous token"},
			{admin, initial, "consul acl token block -accessor-id=" + admin.AccessorID},
		} {
			in := s.fromNow(byToken(c.author.AccessorID))
			in.Token = c.caller.SecretID
			s.records(c.author.SecretID, "set a A 10.0.0.1")
			done := s.undoRecords(in)
			s.wantNote(done, c.want)
			if c.author != admin {
				s.wantNoNote(done, "token block")
			}
		}
	})
}

func TestUndoStatesRisksAsSentences(t *testing.T) {
	withSite(t, func(t *testing.T, s site) {
		s.zone(nil)
		in := s.fromNow(history.Author{})
		s.records(master, "set a A 10.0.0.1", "set b A 10.0.0.2", "set c A 10.0.0.3")
		done := s.undoRecords(in)
		s.wantNote(done, "This deletes 3 of the ")
		s.wantNote(done, " records of DNS zone keys.example.")
	})
}
