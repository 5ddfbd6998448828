package enrolment_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"time"

	"consul.internal/acl"
	"consul.internal/model/trust"
	"consul.internal/rpc"
	"consul.internal/store/fsm"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

const revokeRoute = "PUT /v1/enrolment/revoke"

// launch enrols machines that never start. Each dials from an address of its own, because refusals are limited by address.
type launch struct {
	*lab.Fleet
	count int
}

func (l *launch) try(name string, code *trust.Code) error {
	l.count++
	_, err := l.Apply(fmt.Sprint("10.9.9.", l.count), name, code)
	return err
}

func TestRevocationKeepsInvitation(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		f.Enrol("fra2", trust.Server, "fra")
		code, l := f.Invite("fra1", rpc.InviteRequest{Uses: 20}), &launch{Fleet: f}
		a := f.Add(lab.Spec{Key: "a"})
		f.Install(a, harness.Good(f.Apply(a.IP, "a", code))(f.T))
		f.WantNode("fra1", "a", "fra")
		harness.Must(f.T, l.try("b", code), l.try("c", code))
		f.WantRefusal(l.try("b", code), `"consul revoke -keep-invitation b". If it was stolen`)
		f.WantRefusal(l.try("fra2", code), `"consul revoke fra2"`)

		for body, text := range map[string]string{
			`{"KeepInvitationOf": ["a", "typo"]}`:      `no enrolled client agent "typo"`,
			`{"KeepInvitationOf": ["a", "fra2"]}`:      "only for client agents",
			`{"KeepInvitationOf": ["a"], "Node": "b"}`: "only one of",
		} {
			_, err := f.Request("fra1", f.Root, revokeRoute, body)
			f.WantRefusal(err, text)
		}
		before := f.Nodes["fra1"].Identity().Ledger
		if n := len(before.Revoked()); n > 0 {
			f.T.Fatalf("refused commands have revoked %d machines", n)
		}

		for range 2 {
			f.Insist("fra2", revokeRoute, `{"KeepInvitationOf": ["a", "B", "b"]}`)
		}
		f.Retry("a is locked out, and the key is replaced once", func() error {
			s := f.Nodes["fra2"].Keeper.State()
			rotated := s.Ledger.LAN.Settled(s.LAN) && s.Ledger.LAN.Generation == before.LAN.Generation+3
			return lab.Unless(rotated && len(a.EnrolmentStatus().Refusals) > 0, "a is accepted, or the keyring is another")
		})
		f.WantDenied("fra1", a.Identity().Derived().Agent, "GET /v1/acl/token/self", "", "ACL not found")
		if _, registered := f.Nodes["fra1"].Store.State().Node("a"); registered {
			f.T.Error("the node of a revoked machine is still in the catalog")
		}

		f.Must(f.Kill(a))
		f.Insist("fra1", "POST /v1/operator/raft/transfer-leader", "")
		f.Settle()
		harness.Must(f.T, l.try("b", code), l.try("d", code))
		var listed []struct{ Value trust.Invitation }
		f.Settle()
		harness.Must(f.T, json.Unmarshal([]byte(f.Insist("fra1", "GET /v1/invitations", "")), &listed))
		if len(listed) != 1 || listed[0].Value.Used != 5 {
			f.T.Errorf("the invitations are %+v, want one with 5 uses", listed)
		}

		var reply rpc.RevokeReply // a turns out to be stolen
		harness.Must(f.T, json.Unmarshal([]byte(f.Insist("fra1", revokeRoute, `{"Node": "a"}`)), &reply))
		if len(reply.Cancelled) != 1 || reply.Cancelled[0] != code.ID() {
			f.T.Errorf("a plain revocation has cancelled %v, want %s", reply.Cancelled, code.ID())
		}
		f.WantRefusal(l.try("e", code), "was cancelled")
	})
}

func TestTokensOfTheMostMachinesAreListed(t *testing.T) {
	harness.Heavy(t)
	lab.WithFleet(t, func(f *lab.Fleet) {
		f.Enrol("c", trust.Client, "fra")
		list := func() (tokens []struct{ AccessorID string }) {
			harness.Must(f.T, json.Unmarshal([]byte(harness.Good(f.Request("c", f.Root, "GET /v1/acl/tokens", ""))(f.T)), &tokens))
			return tokens
		}
		want := len(list()) + 3*trust.MaxClients
		for batch := range 3 * trust.MaxClients / 1000 {
			change := &fsm.ChangeACL{Copied: true}
			for i := range 1000 {
				secret := fmt.Sprintf("%08x-0000-4000-8000-%012x", batch, i)
				token := &acl.Token{AccessorID: trust.AccessorOf(secret), SecretID: secret, Local: true,
					Description: "Agent token of the enrolled machine ip-10-0-100-100 in fra"}
				token.Seal()
				change.Tokens = append(change.Tokens, token)
			}
			harness.Must(f.T, f.Nodes["fra1"].Operations.ApplyACLs(f.T.Context(), change))
		}
		got := list()
		if distinct := len(slices.Compact(slices.Clone(got))); len(got) != want || distinct != want {
			f.T.Errorf("a client agent lists %d tokens, of which %d are distinct; want %d", len(got), distinct, want)
		}
	})
}

func TestEndedInvitationsAreBounded(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		for range 105 {
			f.Invite("fra1", rpc.InviteRequest{Uses: 2, TTL: 10 * time.Second})
		}
		last := f.Invite("fra1", rpc.InviteRequest{Uses: 2, TTL: time.Minute})
		time.Sleep(2 * time.Minute)
		if _, ended := f.Nodes["fra1"].Store.State().Objects(nil, trust.KindEnded); len(ended) != 100 {
			f.T.Errorf("raft has %d ended invitations, want 100", len(ended))
		}
		_, err := f.Apply("10.9.9.9", "m", last)
		f.WantRefusal(err, "expired at")
	})
}
