package replication_test

import (
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/model/configentry"
	"consul.internal/rpc"
	"consul.internal/rpc/codec"
	"consul.internal/server"
	"consul.internal/server/backend"
	"consul.internal/server/tablecopy"
	"consul.internal/store/fsm"
	"consul.internal/test/servertest"
)

// meteredLink encodes the replies of a primary, limits them as release 0.8.0 does, and counts the bytes of the calls.
type meteredLink struct {
	primaryLink
	codec  *codec.Codec
	bytes  atomic.Int64
	checks atomic.Int64 // replies for which the primary has read a whole table of tokens
	old    atomic.Bool  // the primary ignores rpc.CopyRequest
	// onPage runs once, before the second page of tokens.
	onPage atomic.Pointer[func()]
}

func (l *meteredLink) Call(ctx context.Context, method string, in, out any) error {
	switch in := in.(type) {
	case *rpc.ACLTokenListRequest:
		if in.Copy != nil && in.Copy.After != "" {
			if do := l.onPage.Swap(nil); do != nil {
				(*do)()
			}
		}
		if l.old.Load() {
			in.Copy = nil
		}
	case *rpc.ACLListRequest:
		if l.old.Load() {
			in.Copy = nil
		}
	case *rpc.ConfigListRequest:
		if l.old.Load() {
			in.Copy = nil
		}
	}
	if err := l.primaryLink.Call(ctx, method, in, out); err != nil {
		return err
	}
	if list, ok := out.(*rpc.ACLTokensReply); ok && (list.Copy == nil || list.Copy.Check != nil) {
		l.checks.Add(1)
	}
	reply, err := l.codec.Encode(out)
	if err != nil || len(reply) > codec.MaxMessage {
		return fault.Newf(fault.Invalid, "the reply to %s has %d bytes: %v", method, len(reply), err)
	}
	l.bytes.Add(int64(tablecopy.Size(in) + len(reply)))
	reflect.ValueOf(out).Elem().SetZero() // the decoder would write into the primary's records
	return l.codec.Decode(reply, out)
}

// largeSites is a primary with many tokens, and a secondary that copies them.
type largeSites struct {
	federated
	wire meteredLink
}

func openLarge(t *testing.T, tokens, tokenBytes int) *largeSites {
	s := &largeSites{federated: federated{t: t, first: servertest.OpenPrimary(t, servertest.Master), dir: t.TempDir()}}
	var err error
	if s.wire.codec, err = codec.New(); err != nil {
		t.Fatal(err)
	}
	s.wire.connect(s.first, false)
	s.addTokens(s.first, 0, tokens, tokenBytes)
	s.secondary.Server, s.secondary.St = servertest.OpenAs(t, true, time.Second, func(c *backend.Config, d *server.Deps) {
		c.ACL = backend.ACL{Enabled: true, TokenReplication: true, ReplicationToken: func() string { return servertest.Master }}
		c.Datacenter, c.PrimaryDatacenter, c.DataDir = "dc2", "dc1", s.dir
		d.Remote, d.Datacenters = &s.wire, servertest.ThreeDatacenters{}
	})
	t.Cleanup(func() { s.stop() })
	return s
}

func accessorOf(n int) string {
	return fmt.Sprintf("%08x-aaaa-4aaa-8aaa-%012d", uint32(n)*2654435761, n)
}

func (s *largeSites) write(to servertest.Site, c *fsm.ChangeACL) {
	if err := to.ApplyACLs(s.t.Context(), c); err != nil {
		s.t.Error(err)
	}
}

// addTokens creates the tokens with the numbers from first up to end.
func (s *largeSites) addTokens(to servertest.Site, first, end, size int) {
	var all []*acl.Token
	for n := first; n < end; n++ {
		token := &acl.Token{AccessorID: accessorOf(n), SecretID: "secret-" + accessorOf(n), Description: strings.Repeat("x", size)}
		token.Seal()
		all = append(all, token)
	}
	for part := range slices.Chunk(all, 500) {
		s.write(to, &fsm.ChangeACL{Tokens: part})
	}
}

func (s *largeSites) deleteToken(n int) {
	s.write(s.wire.to, &fsm.ChangeACL{DeleteTokens: []string{accessorOf(n)}})
}

// globalObjects returns the hashes of a site's replicated objects.
func globalObjects(site servertest.Site) map[string]string {
	all, st := map[string]string{}, site.St.State()
	for t := range st.TokenTable().After("") {
		if !t.Local {
			all["token "+t.AccessorID] = string(t.Hash)
		}
	}
	for p := range st.PolicyTable().After("") {
		all["policy "+p.ID] = string(p.Hash)
	}
	for r := range st.RoleTable().After("") {
		all["role "+r.ID] = string(r.Hash)
	}
	for e := range st.EntryTable().After("") {
		all[e.Kind+" "+e.Name] = fmt.Sprint(e.Sum())
	}
	return all
}

// wantEqual checks after d that the secondary has the primary's objects, and that at most so many bytes were sent since the last check.
func (s *largeSites) wantEqual(after string, d time.Duration, bytes int64) {
	s.t.Helper()
	time.Sleep(d)
	if want, got := globalObjects(s.wire.to), globalObjects(s.secondary); !maps.Equal(got, want) {
		s.t.Fatalf("%v after %s, the secondary's %d objects differ from the primary's %d: %+v",
			d, after, len(got), len(want), s.secondary.Replicator.Replications())
	}
	sent := s.wire.bytes.Swap(0)
	s.t.Logf("%s: %d bytes", after, sent)
	if sent > bytes {
		s.t.Errorf("%s has sent %d bytes, want at most %d", after, sent, bytes)
	}
}

const (
	oneChange = 20_000
	anyBytes  = 1 << 40
)

func TestChangeAmongManyTokens(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const tokens = 30_000
		s := openLarge(t, tokens, 100)
		s.lead()
		s.wantEqual("the start", 5*time.Second, anyBytes)
		s.wire.checks.Store(0)
		s.addTokens(s.first, tokens, tokens+1, 100)
		s.wantEqual("a new token", time.Second, oneChange)
		s.deleteToken(7)
		s.wantEqual("a deletion", time.Second, oneChange)
		if n := s.wire.checks.Load(); n > 0 {
			t.Errorf("two changes have made the primary read all tokens %d times", n)
		}
		s.wantEqual("an idle minute", 70*time.Second, oneChange)
		s.stop()
		s.deleteToken(8)
		s.lead()
		s.wantEqual("a new term of the secondary's leader", time.Second, oneChange)
	})
}

// TestPagedComparison checks the cases in which the changes do not suffice. The tokens take several pages.
func TestPagedComparison(t *testing.T) {
	const tokens, size = 1000, 4000
	for name, disturb := range map[string]func(*largeSites){
		"the primary restores a snapshot": func(s *largeSites) {
			archive := s.first.Save(s.t)
			s.addTokens(s.first, tokens, tokens+2, size)
			s.deleteToken(1)
			s.wantEqual("changes after the snapshot", time.Second, anyBytes)
			s.first.Restore(s.t, archive)
		},
		"the primary restores a snapshot between two pages": func(s *largeSites) {
			archive := s.first.Save(s.t)
			s.wire.onPage.Store(new(func() { s.first.Restore(s.t, archive) }))
			s.stop()
			s.addTokens(s.first, tokens, 2*tokens, size)
			s.lead()
		},
		"tokens change between two pages": func(s *largeSites) {
			s.wire.onPage.Store(new(func() {
				for n := tokens - 20; n < tokens+20; n++ {
					s.deleteToken(n)
				}
			}))
			s.stop()
			s.addTokens(s.first, tokens, 2*tokens, size)
			s.lead()
		},
		"the primary has forgotten the change": func(s *largeSites) {
			s.stop()
			s.deleteToken(1)
			var unrelated []string
			for n := range 17_000 {
				unrelated = append(unrelated, accessorOf(tokens+n))
			}
			s.addTokens(s.first, tokens, tokens+len(unrelated), 0)
			s.write(s.first, &fsm.ChangeACL{DeleteTokens: unrelated})
			s.lead()
		},
		"a late write has brought a token back": func(s *largeSites) {
			s.addTokens(s.secondary, tokens, tokens+1, size)
			time.Sleep(70 * time.Second)
		},
		"the primary changes its release": func(s *largeSites) {
			for n, old := range []bool{true, true, false, true} {
				s.wire.old.Store(old)
				s.deleteToken(n)
				s.wantEqual("a deletion", time.Second, anyBytes)
			}
			s.addTokens(s.first, tokens, 3*tokens, size) // beyond one reply
			s.deleteToken(9)
			s.wantEqual("more tokens than fit into a reply", 5*time.Second, anyBytes)
			s.wire.old.Store(false)
			time.Sleep(150 * time.Second) // for the last query in the old form, and the first in the new one
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := openLarge(t, tokens, size)
				s.lead()
				s.wantEqual("the start", 5*time.Second, anyBytes)
				disturb(s)
				s.wantEqual("that", 5*time.Second, anyBytes)
				if s.wire.onPage.Load() != nil {
					t.Error("there was no second page")
				}
				s.deleteToken(20)
				s.wantEqual("the next deletion", time.Second, oneChange)
			})
		})
	}
}

// TestLargeObjects checks policies and config entries that exceed a reply and a log entry together.
func TestLargeObjects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openLarge(t, 0, 0)
		entry := func(n int, text string) *configentry.Entry {
			return servertest.Entry(t, fmt.Sprintf(`{"Kind":"service-defaults","Name":"s%d","ExternalSNI":%q}`, n, text))
		}
		apply := func(in rpc.ConfigApplyRequest) {
			in.Target = servertest.By(servertest.Master)
			servertest.Do(t, s.first, rpc.ConfigApply, &in)
		}
		for n := range 100 {
			p := &acl.Policy{ID: accessorOf(n), Name: fmt.Sprint("p", n), Rules: "#" + strings.Repeat("x", 100<<10)}
			p.Seal()
			s.write(s.first, &fsm.ChangeACL{Policies: []*acl.Policy{p}})
			apply(rpc.ConfigApplyRequest{Put: entry(n, strings.Repeat("x", 100<<10))})
		}
		s.lead()
		s.wantEqual("the start", 5*time.Second, anyBytes)
		s.write(s.first, &fsm.ChangeACL{DeletePolicies: []string{accessorOf(1)}})
		apply(rpc.ConfigApplyRequest{Put: entry(1, "small")})
		apply(rpc.ConfigApplyRequest{Kind: configentry.KindServiceDefaults, Name: "s2"})
		s.wantEqual("three changes", time.Second, oneChange)
		s.wantEqual("an idle minute", 70*time.Second, oneChange)
	})
}

// TestChangesHideDeletedNames checks that a token which may not read every config entry learns no name from the changes.
func TestChangesHideDeletedNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, root := servertest.OpenPrimary(t, servertest.Master), servertest.By(servertest.Master)
		list := func(secret string, in rpc.CopyRequest) (*rpc.ConfigEntriesReply, error) {
			return rpc.Call(t.Context(), s, rpc.ConfigList, &rpc.ConfigListRequest{ReadOptions: servertest.Asking(secret), Copy: &in})
		}
		before, err := list("", rpc.CopyRequest{All: true})
		if err != nil {
			t.Fatal(err)
		}
		since := rpc.CopyRequest{Since: before.Copy.At}
		servertest.Do(t, s, rpc.ConfigApply, &rpc.ConfigApplyRequest{Target: root, Put: servertest.Entry(t, keptEntry)})
		for _, in := range []rpc.CopyRequest{{All: true}, since} {
			if out, err := list("", in); fault.Of(err) != fault.Denied {
				t.Errorf("%+v without a token: %+v, %v, want a denial", in, out, err)
			}
		}
		servertest.Do(t, s, rpc.ConfigApply, &rpc.ConfigApplyRequest{Target: root, Kind: configentry.KindServiceDefaults, Name: "kept"})
		for secret, want := range map[string]int{"": 0, servertest.Master: 1} {
			if out, err := list(secret, since); err != nil || len(out.Copy.Gone) != want {
				t.Errorf("the changes for the token %q: %+v, %v, want %d deleted names", secret, out, err, want)
			}
		}
		for _, in := range []*rpc.CopyRequest{{All: true}, {Verify: true}} {
			servertest.Denied(t, s, rpc.ACLTokenList, &rpc.ACLTokenListRequest{Copy: in}, fault.Denied, "acl:read")
			servertest.Denied(t, s, rpc.ACLPolicyList, &rpc.ACLListRequest{Copy: in}, fault.Denied, "acl:read")
			servertest.Denied(t, s, rpc.ACLRoleList, &rpc.ACLListRequest{Copy: in}, fault.Denied, "acl:read")
		}
		reader := acl.Token{Policies: []acl.Link{{ID: acl.ReadOnlyID}}}
		secret := servertest.Do(t, s, rpc.ACLTokenSet, &rpc.ACLTokenSetRequest{ACLWrite: rpc.ACLWrite{Target: root}, Set: reader}).Token.SecretID
		tokens := &rpc.ACLTokenListRequest{ReadOptions: servertest.Asking(secret), Copy: &rpc.CopyRequest{All: true}}
		servertest.Denied(t, s, rpc.ACLTokenList, tokens, fault.Denied, "acl:write")
	})
}
