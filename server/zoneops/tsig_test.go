package zoneops_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/model/dnszone"
	"consul.internal/rpc"
	"consul.internal/server"
	"consul.internal/server/backend"
	"consul.internal/test/servertest"
	"consul.internal/test/zones"
	"github.com/miekg/dns"
)

// zoneWithKey creates the zone keys.example, and returns a key for it.
func zoneWithKey(t *testing.T, s rpc.Caller) *dnszone.TSIGKey {
	servertest.Do(t, s, rpc.ZoneApply, &rpc.ZoneApplyRequest{Target: servertest.By(servertest.Master), Zone: "keys.example.", Create: true})
	return servertest.Do(t, s, rpc.TSIGCreate, servertest.KeyRequest(servertest.Master, "Key")).Key
}

// signedUpdate is a message with what its sender needs to check the reply.
type signedUpdate struct {
	wire        []byte
	secret, mac string
}

func signUpdate(t *testing.T, k *dnszone.TSIGKey, fudge uint16, lines ...string) signedUpdate {
	m := zones.Update(t, k.Zone, lines...).SetTsig(k.Name, k.Algorithm+".", fudge, time.Now().Unix())
	wire, mac, err := dns.TsigGenerate(m, k.Secret, "", false)
	if err != nil {
		t.Fatal(err)
	}
	return signedUpdate{wire, k.Secret, mac}
}

// want sends the message, and checks the code of the reply. That is the TSIG error, if there is one.
func (u signedUpdate) want(t *testing.T, s rpc.Caller, code int) {
	t.Helper()
	out := servertest.Do(t, s, rpc.ZoneUpdate, &rpc.ZoneUpdateRequest{Message: u.wire})
	var r dns.Msg
	if err := r.Unpack(out.Message); err != nil || max(r.Rcode, int(r.IsTsig().Error)) != code || !bytes.Equal(out.Message[:2], u.wire[:2]) {
		t.Fatalf("want %s, got %v, %v: %s", dns.RcodeToString[code], &r, err, out.Reason)
	}
	if err := dns.TsigVerify(out.Message, u.secret, u.mac, false); (err == nil) != (code < dns.RcodeBadSig) || out.Verified != (err == nil) {
		t.Errorf("the signature of the reply: %v; verified: %t", err, out.Verified)
	}
}

func TestTSIGKeys(t *testing.T) {
	s, _ := servertest.Open(t, true, 20*time.Second)
	servertest.Denied(t, s, rpc.TSIGCreate, servertest.KeyRequest("", "key"), fault.Invalid, "does not exist")
	k := zoneWithKey(t, s)
	servertest.Denied(t, s, rpc.TSIGCreate, servertest.KeyRequest("", "key."), fault.Conflict, "exists already")
	if keys := servertest.Do(t, s, rpc.TSIGList, &rpc.TSIGListRequest{}).Keys; len(keys) != 1 || !keys[0].Same(k.WithoutSecret()) || len(k.Secret) != 44 {
		t.Errorf("created %+v, and listed %+v", k, keys)
	}
	if gone := servertest.Do(t, s, rpc.TSIGDelete, servertest.KeyRequest("", "KEY")).Key; !k.WithoutSecret().Same(gone) {
		t.Errorf("deleted %+v", gone)
	}
	signUpdate(t, k, 300).want(t, s, dns.RcodeBadKey)
	if again := zoneWithKey(t, s); again.Secret == k.Secret {
		t.Error("the secret is the same")
	}
	signUpdate(t, k, 300).want(t, s, dns.RcodeBadSig)
}

func TestSignedSOAQueryNamesTheZone(t *testing.T) {
	s, st := servertest.Open(t, true, 20*time.Second)
	k := zoneWithKey(t, s)
	servertest.Do(t, s, rpc.ZoneApply, &rpc.ZoneApplyRequest{Zone: "sub.keys.example.", Create: true})
	before := st.State().Index()
	for name, want := range map[string]string{
		"Keys.example.": "NOERROR 1 0", "a.b.keys.example.": "NOERROR 0 1", "a.sub.keys.example.": "REFUSED 0 0", "consul.": "REFUSED 0 0",
	} {
		m := new(dns.Msg).SetQuestion(name, dns.TypeSOA).SetTsig(k.Name, dns.HmacSHA256, 300, time.Now().Unix())
		wire, mac, _ := dns.TsigGenerate(m, k.Secret, "", false)
		out := servertest.Do(t, s, rpc.ZoneUpdate, &rpc.ZoneUpdateRequest{Message: wire})
		err := errors.Join(m.Unpack(out.Message), dns.TsigVerify(out.Message, k.Secret, mac, false))
		if got := fmt.Sprintln(dns.RcodeToString[m.Rcode], len(m.Answer), len(m.Ns)); err != nil || got != want+"\n" {
			t.Errorf("%s: signed reply = %v, %v; want rcode, answer count and authority count %q", name, m, err, want)
		}
	}
	if st.State().Index() != before {
		t.Error("a query has caused a write")
	}
}

func TestRepeatedUpdateChangesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, st := servertest.Open(t, true, 20*time.Second)
		k := zoneWithKey(t, s)
		early := signUpdate(t, k, 300, "present a.keys.example. A", "add b.keys.example. 5 A 10.0.0.2")
		add := signUpdate(t, k, 65535, "absent a.keys.example. A", "add a.keys.example. 5 A 10.0.0.1")
		early.want(t, s, dns.RcodeNXRrset)
		before := st.State().Index()
		if add.want(t, s, dns.RcodeSuccess); st.State().Index() != before+1 {
			t.Errorf("the update took %d writes", st.State().Index()-before)
		}
		time.Sleep(299 * time.Second)
		early.want(t, s, dns.RcodeNXRrset)
		add.want(t, s, dns.RcodeSuccess)
		signUpdate(t, k, 300, "delete a.keys.example. A").want(t, s, dns.RcodeSuccess)
		add.wire[0]++ // the signature does not cover the ID
		add.want(t, s, dns.RcodeSuccess)
		time.Sleep(time.Hour)
		signUpdate(t, k, 300).want(t, s, dns.RcodeSuccess) // deletes the old receipts
		add.want(t, s, dns.RcodeBadTime)
		if _, z := st.State().Zone(nil, k.Zone); z.Records() != 0 {
			t.Errorf("the zone has %d records", z.Records())
		}
	})
}

func TestUpdateKeepsTheRulesOfZones(t *testing.T) {
	s, st := servertest.Open(t, true, 20*time.Second)
	servertest.Do(t, s, rpc.ZoneApply, &rpc.ZoneApplyRequest{Zone: "consul.", Create: true})
	k := servertest.Do(t, s, rpc.TSIGCreate, &rpc.TSIGRequest{Key: dnszone.TSIGKey{Name: "k", Zone: "consul"}}).Key
	signUpdate(t, k, 300, "add git.consul. 5 A 10.0.0.1", "add web.service.consul. 5 A 10.0.0.1").want(t, s, dns.RcodeRefused)
	signUpdate(t, k, 300, "add wiki.consul. 5 A 10.0.0.1").want(t, s, dns.RcodeSuccess)
	if _, z := st.State().Zone(nil, k.Zone); z.Records() != 1 {
		t.Errorf("the zone has %d records", z.Records())
	}
}

// callLog passes calls on, and notes those of one method.
type callLog struct {
	rpc.Caller
	method string
	seen   chan struct{}
}

func (l callLog) Call(ctx context.Context, method string, in, out any) error {
	if method == l.method {
		l.seen <- struct{}{}
	}
	return l.Caller.Call(ctx, method, in, out)
}

func TestKeysAreCopied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		one, _ := servertest.OpenWithACLs(t, func(*backend.Config) {})
		grant := func(id, access string) *acl.Policy {
			p := acl.Policy{ID: id, Name: "copy", Rules: fmt.Sprintf(`acl = %q dns_zone "" { policy = "read" }`, access)}
			return servertest.Do(t, one, rpc.ACLPolicySet, &rpc.ACLPolicySetRequest{ACLWrite: servertest.Writing(servertest.Master), Set: p}).Policy
		}
		id := grant("", "write").ID
		token := servertest.Do(t, one, rpc.ACLTokenSet,
			&rpc.ACLTokenSetRequest{ACLWrite: servertest.Writing(servertest.Master), Set: acl.Token{Policies: []acl.Link{{ID: id}}}})
		link := callLog{one, rpc.TSIGList.Name, make(chan struct{}, 100)}
		two, st := servertest.OpenAs(t, true, 5*time.Second, func(c *backend.Config, d *server.Deps) {
			c.Datacenter, c.PrimaryDatacenter, d.Remote = "dc2", "dc1", link
			c.ACL.ReplicationToken = func() string { return token.Token.SecretID }
		})
		servertest.Background(t, two.Replicator.Replicate)
		want := func(when string, keys ...*dnszone.TSIGKey) {
			t.Helper()
			before := len(link.seen)
			time.Sleep(10 * time.Minute)
			_, have := st.State().TSIGKeys(nil)
			if requests := len(link.seen) - before; !slices.EqualFunc(have, keys, (*dnszone.TSIGKey).Same) || requests > 12 {
				t.Errorf("%s: %+v after %d requests; want one a minute", when, have, requests)
			}
		}
		servertest.Do(t, two, rpc.ZoneApply, &rpc.ZoneApplyRequest{Target: servertest.By(servertest.Master), Zone: "keys.example.", Create: true})
		want("without keys")
		k := zoneWithKey(t, two)
		want("created", k)
		other := servertest.Do(t, two, rpc.TSIGCreate, servertest.KeyRequest(servertest.Master, "other")).Key
		want("another one", k, other)
		servertest.Do(t, two, rpc.TSIGDelete, servertest.KeyRequest(servertest.Master, "other"))
		want("deleted", k)
		grant(id, "read")
		other = servertest.Do(t, two, rpc.TSIGCreate, servertest.KeyRequest(servertest.Master, "other")).Key
		signUpdate(t, other, 300, "add a.keys.example. 5 A 10.0.0.1").want(t, two, dns.RcodeSuccess)
		want("without the right to secrets")
		if _, z := st.State().Zone(nil, k.Zone); z.Records() != 1 {
			t.Error("the zone is not copied")
		}
		grant(id, "write")
		want("with the right again", k, other)
	})
}

// brokenZoneLink is a link to the primary over which the zone broken.example cannot be fetched.
type brokenZoneLink struct{ rpc.Caller }

func (l brokenZoneLink) Call(ctx context.Context, method string, in, out any) error {
	if method == rpc.ZoneFetch.Name && in.(*rpc.ZoneFetchRequest).Zone == "broken.example." {
		return fault.Newf(fault.Invalid, "the test refuses this zone")
	}
	return l.Caller.Call(ctx, method, in, out)
}

func TestFailingZoneHoldsUpNoRevocation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		one, _ := servertest.OpenWithACLs(t, func(*backend.Config) {})
		two, st := servertest.OpenAs(t, true, 5*time.Second, func(c *backend.Config, d *server.Deps) {
			c.Datacenter, c.PrimaryDatacenter, d.Remote = "dc2", "dc1", brokenZoneLink{one}
			c.ACL.ReplicationToken = func() string { return servertest.Master }
		})
		servertest.Background(t, two.Replicator.Replicate)
		k := zoneWithKey(t, one)
		time.Sleep(10 * time.Second)
		if st.State().TSIGKey(k.Name) == nil {
			t.Fatal("the key is not copied")
		}
		servertest.Do(t, one, rpc.ZoneApply, &rpc.ZoneApplyRequest{Target: servertest.By(servertest.Master), Zone: "broken.example.", Create: true})
		time.Sleep(time.Minute)
		servertest.Do(t, one, rpc.TSIGDelete, servertest.KeyRequest(servertest.Master, k.Name))
		time.Sleep(2 * time.Second)
		if _, z := st.State().Zone(nil, "broken.example."); z != nil || st.State().TSIGKey(k.Name) != nil {
			t.Errorf("the failing zone is copied: %t; the deleted key is %+v", z != nil, st.State().TSIGKey(k.Name))
		}
	})
}

// TestRightsComeBeforeTheZoneLock checks that a request without the right does not queue for the turn to write zones.
func TestRightsComeBeforeTheZoneLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := servertest.OpenWithACLs(t, func(*backend.Config) {})
		zoneWithKey(t, s)
		unlock, err := s.Zones.LockZones(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		defer unlock()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, errCreate := rpc.Call(ctx, s, rpc.TSIGCreate, servertest.KeyRequest("", "new"))
		_, errDelete := rpc.Call(ctx, s, rpc.TSIGDelete, servertest.KeyRequest("", "Key"))
		_, errApply := rpc.Call(ctx, s, rpc.ZoneApply, &rpc.ZoneApplyRequest{Zone: "new.example.", Create: true})
		_, errZone := rpc.Call(ctx, s, rpc.ZoneDelete, &rpc.ZoneDeleteRequest{Zone: "keys.example."})
		for i, err := range []error{errCreate, errDelete, errApply, errZone} {
			if !servertest.Refused(err) {
				t.Errorf("request %d: %v", i, err)
			}
		}
	})
}
