package replication_test

import (
	"context"
	"errors"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/model/condition"
	"consul.internal/model/promotion"
	"consul.internal/rpc"
	"consul.internal/server"
	"consul.internal/server/aclops"
	"consul.internal/server/backend"
	"consul.internal/server/replication"
	"consul.internal/test/servertest"
)

// primaryLink connects a secondary to whichever server is the primary at the moment.
type primaryLink struct {
	mu      sync.Mutex
	to      servertest.Site
	earlier bool // behave like release 0.2.0
	lost    context.Context
	lose    context.CancelFunc
}

func (l *primaryLink) connect(to servertest.Site, earlier bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.lose != nil {
		l.lose()
	}
	l.to, l.earlier = to, earlier
	l.lost, l.lose = context.WithCancel(context.Background())
}

// Call repeats a call at the next primary, as the router does.
func (l *primaryLink) Call(ctx context.Context, method string, in, out any) error {
	l.mu.Lock()
	to, earlier, lost := l.to, l.earlier, l.lost
	l.mu.Unlock()
	if earlier {
		rpc.ExpectData(in, "")
	}
	attempt, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(lost, cancel)()
	err := to.Call(attempt, method, in, out)
	if lost.Err() != nil {
		return l.Call(ctx, method, in, out)
	}
	if reply, ok := out.(*rpc.PrimaryReply); ok && earlier {
		reply.DataID = ""
	}
	return err
}

// federated is a primary with a policy, a role, a token and a config entry, and a secondary that copies them.
type federated struct {
	t                *testing.T
	link             primaryLink
	first, secondary servertest.Site
	token            *acl.Token
	dir              string // the secondary's data_dir
	stop             func()
}

func federate(t *testing.T, copyTokens bool, changes ...func(*federated)) *federated {
	f := &federated{t: t, first: servertest.OpenPrimary(t, servertest.Master), dir: t.TempDir()}
	for _, change := range changes {
		change(f)
	}
	f.link.connect(f.first, false)
	p := servertest.Policy(t, f.first, "kept", `operator = "read"`)
	servertest.Do(t, f.first, rpc.ACLRoleSet, &rpc.ACLRoleSetRequest{ACLWrite: servertest.Writing(servertest.Master), Set: acl.Role{Name: "kept"}})
	set := acl.Token{Policies: []acl.Link{{ID: p.ID}}}
	f.token = servertest.Do(t, f.first, rpc.ACLTokenSet, &rpc.ACLTokenSetRequest{ACLWrite: servertest.Writing(servertest.Master), Set: set}).Token
	servertest.Do(t, f.first, rpc.ConfigApply, &rpc.ConfigApplyRequest{Target: servertest.By(servertest.Master), Put: servertest.Entry(t, keptEntry)})
	tokens := aclops.AskPrimary(replication.TokenSource(func() *replication.Replicator { return f.secondary.Server.Replicator }), func() string { return "dc1" })
	resolver, err := acl.NewResolver(acl.ResolverConfig{Datacenter: "dc2", TTL: time.Second, DownPolicy: acl.DownExtend}, tokens)
	if err != nil {
		t.Fatal(err)
	}
	f.secondary.Server, f.secondary.St = servertest.OpenAs(t, true, time.Second, func(c *backend.Config, d *server.Deps) {
		c.ACL = backend.ACL{Enabled: true, TokenReplication: copyTokens, ReplicationToken: func() string { return servertest.Master }}
		c.Datacenter, c.PrimaryDatacenter, c.DataDir = "dc2", "dc1", f.dir
		d.Remote, d.Primary, d.Datacenters = &f.link, resolver, servertest.ThreeDatacenters{}
	})
	f.lead()
	t.Cleanup(func() {
		f.stop()
		_ = resolver.Close() // never fails
	})
	f.want("at first", true, false)
	return f
}

// lead begins a new term of the secondary's leader.
func (f *federated) lead() {
	if f.stop != nil {
		f.stop()
	}
	ctx, cancel := context.WithCancel(f.t.Context())
	var wg sync.WaitGroup
	wg.Go(func() { f.secondary.Replicator.Replicate(ctx) })
	wg.Go(func() { f.secondary.Authority().Lead(ctx) })
	f.stop = func() {
		cancel()
		wg.Wait()
	}
}

// want lets the replications settle, and checks whether the secondary has the first primary's objects.
func (f *federated) want(when string, copies, stopped bool) {
	f.t.Helper()
	time.Sleep(2 * time.Minute)
	st := f.secondary.St.State()
	_, entry := st.ConfigEntries().Get(nil, "service-defaults", "kept")
	for what, has := range map[string]bool{
		"policy": st.ACLs(nil).PolicyNamed("kept") != nil, "role": st.ACLs(nil).RoleNamed("kept") != nil, "config entry": entry != nil,
		"token": f.secondary.Authorize(f.t.Context(), servertest.By(f.token.SecretID), acl.Operator, "", acl.Read) == nil,
	} {
		if has != copies {
			f.t.Errorf("%s: the secondary has the %s: %v", when, what, has)
		}
	}
	if got := f.secondary.Replicator.ReplicationStopped(); got != stopped {
		f.t.Errorf("%s: replication is stopped: %v", when, got)
	}
}

// follows checks that a new policy of the primary reaches the secondary.
func (f *federated) follows(primary servertest.Site, name string) {
	f.t.Helper()
	servertest.Policy(f.t, primary, name, "")
	time.Sleep(time.Second)
	if f.secondary.St.State().ACLs(nil).PolicyNamed(name) == nil {
		f.t.Errorf("policy %s is not copied", name)
	}
}

func (f *federated) accept(secret, name string) (bool, error) {
	out, err := rpc.Call(f.t.Context(), f.secondary, rpc.AcceptDatacenter, &rpc.AcceptDatacenterRequest{Target: servertest.By(secret), Name: name})
	return err == nil && out.Replicates, err
}

const (
	otherMaster = "99999999-9999-9999-9999-999999999999"
	keptEntry   = `{"Kind":"service-defaults","Name":"kept"}`
)

func TestEmptyPrimaryIsRestored(t *testing.T) {
	for name, secret := range map[string]string{"same replication token": servertest.Master, "unknown replication token": otherMaster} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := federate(t, true)
				for range 2 { // the second archive is that of a restored cluster
					archive := f.link.to.Save(t)
					empty := servertest.OpenPrimary(t, secret)
					f.link.connect(empty, false)
					time.Sleep(time.Second)
					status := servertest.Do(t, f.secondary, rpc.FederationStatus, &rpc.FederationStatusRequest{ReadOptions: servertest.Asking(servertest.Master)})
					if status.Primary != (rpc.PrimaryStatus{Datacenter: "dc1", ReplicationStopped: true}) {
						t.Errorf("a second after the loss: %+v", status.Primary)
					}
					f.want("empty primary", true, true)
					f.lead()
					f.want("next leader", true, true)
					empty.Restore(t, archive)
					f.want("restored", true, false)
				}
				f.follows(f.link.to, "new")
			})
		})
	}
}

func TestEmptyPrimaryIsAccepted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := federate(t, true)
		if replicates, err := f.accept(servertest.Master, "dc1"); replicates || err != nil {
			t.Errorf("accepting the unchanged primary: %v, %v", replicates, err)
		}
		empty := servertest.OpenPrimary(t, servertest.Master)
		set := acl.Token{SecretID: otherMaster, Policies: []acl.Link{{ID: acl.ManagementID}}}
		servertest.Do(t, empty, rpc.ACLTokenSet, &rpc.ACLTokenSetRequest{ACLWrite: servertest.Writing(servertest.Master), Set: set})
		f.link.connect(empty, false)
		f.want("empty primary", true, true)
		for _, secret := range []string{"", f.token.SecretID, otherMaster} {
			if _, err := f.accept(secret, "dc1"); err == nil {
				t.Errorf("token %q may accept", secret)
			}
		}
		for name, want := range map[string]error{"dc2": nil, "dc3": nil, "dc9": fault.NotFound} {
			if replicates, err := f.accept(servertest.Master, name); replicates || !errors.Is(err, want) {
				t.Errorf("accepting %s: %v, %v", name, replicates, err)
			}
		}
		f.want("others accepted", true, true)
		if replicates, err := f.accept(servertest.Master, "dc1"); !replicates || err != nil {
			t.Fatalf("accepting the empty primary: %v, %v", replicates, err)
		}
		f.lead()
		f.want("accepted", false, false)
		f.follows(empty, "new")
		f.link.connect(f.first, false)
		f.want("the former data return", false, true)
	})
}

// TestEmptyPrimaryWithoutTokenReplication checks that cached tokens stay valid, and that a token of
// the new primary can accept it and do nothing else before.
func TestEmptyPrimaryWithoutTokenReplication(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := federate(t, false)
		f.link.connect(servertest.OpenPrimary(t, otherMaster), false)
		f.want("empty primary", true, true)
		authorize := func() error {
			return f.secondary.Authorize(t.Context(), servertest.By(otherMaster), acl.Operator, "", acl.Read)
		}
		if authorize() == nil {
			t.Error("a token of the empty primary is valid")
		}
		if _, err := f.accept(servertest.Master, "dc1"); err == nil {
			t.Error("a token that neither datacenter knows may accept")
		}
		if replicates, err := f.accept(otherMaster, "dc1"); !replicates || err != nil {
			t.Fatalf("accept: %v, %v", replicates, err)
		}
		if err := authorize(); err != nil {
			t.Errorf("a token of the accepted primary: %v", err)
		}
	})
}

// TestNoBootstrapThroughSecondary checks that only the empty primary itself hands out a management token.
func TestNoBootstrapThroughSecondary(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := federate(t, true)
		servertest.Denied(t, f.secondary, rpc.ACLBootstrap, &rpc.ACLBootstrapRequest{}, fault.Denied, "reset index")
		empty := servertest.OpenPrimary(t, "")
		f.link.connect(empty, false)
		servertest.Denied(t, f.secondary, rpc.ACLBootstrap, &rpc.ACLBootstrapRequest{}, fault.Denied, "no longer allowed in this datacenter")
		servertest.Do(t, empty, rpc.ACLBootstrap, &rpc.ACLBootstrapRequest{})
	})
}

func TestEmptyPrimaryKeepsMeshRoots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := federate(t, true)
		domain := func(s servertest.Site) string {
			return servertest.Do(t, s, rpc.CARoots, &rpc.CARootsRequest{Create: true}).Roots.TrustDomain
		}
		former := domain(f.first)
		f.want("with a mesh", true, false)
		empty := servertest.OpenPrimary(t, servertest.Master)
		other := domain(empty)
		f.link.connect(empty, false)
		f.want("empty primary", true, true)
		if got := domain(f.secondary); got != former {
			t.Errorf("the trust domain is %s, want %s", got, former)
		}
		if _, err := f.accept(servertest.Master, "dc1"); err != nil {
			t.Fatal(err)
		}
		f.want("accepted", false, false)
		if got := domain(f.secondary); got != other {
			t.Errorf("the trust domain is %s, want %s", got, other)
		}
	})
}

// TestPromotedSecondary checks that a secondary follows another one that has become the primary.
func TestPromotedSecondary(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := federate(t, true)
		promoted := servertest.OpenPrimary(t, servertest.Master)
		promoted.Restore(t, f.secondary.Save(t))
		f.link.connect(promoted, false)
		f.want("promoted", true, false)
		f.follows(promoted, "new")
	})
}

// TestSecondaryWithoutCopies checks a new federation whose primary gets its data by a restore.
func TestSecondaryWithoutCopies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var link primaryLink
		var saved, primary servertest.Site
		saved.Server, saved.St = servertest.Open(t, true, time.Second)
		servertest.Do(t, saved, rpc.ConfigApply, &rpc.ConfigApplyRequest{Put: servertest.Entry(t, keptEntry)})
		primary.Server, primary.St = servertest.Open(t, true, time.Second)
		link.connect(primary, false)
		secondary, st := servertest.OpenAs(t, true, time.Second, func(c *backend.Config, d *server.Deps) {
			c.Datacenter, c.PrimaryDatacenter, d.Remote = "dc2", "dc1", &link
		})
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		defer wg.Wait()
		defer cancel()
		wg.Go(func() { secondary.Replicator.Replicate(ctx) })
		time.Sleep(time.Second)
		primary.Restore(t, saved.Save(t))
		time.Sleep(5 * time.Second)
		if _, entry := st.State().ConfigEntries().Get(nil, "service-defaults", "kept"); entry == nil {
			t.Error("the restored config entry is not copied")
		}
	})
}

func (f *federated) wantProblems(want ...string) {
	f.t.Helper()
	all := f.secondary.Replicator.PromotionProblems()
	if !slices.EqualFunc(all, want, func(p condition.FederationProblem, text string) bool { return strings.Contains(p.Text, text) }) {
		f.t.Errorf("the problems are %v, want %q", all, want)
	}
}

// rebuildFromOlderSnapshot gives the secondary a policy that the primary lacks from then on.
func (f *federated) rebuildFromOlderSnapshot() {
	archive := f.link.to.Save(f.t)
	f.follows(f.link.to, "later")
	rebuilt := servertest.OpenPrimary(f.t, servertest.Master)
	rebuilt.Restore(f.t, archive)
	f.link.connect(rebuilt, false)
	time.Sleep(2 * time.Minute)
}

// TestRestoreAfterLeaderForgotTheCluster has a leader that does not know the primary's former cluster, as during an upgrade.
func TestRestoreAfterLeaderForgotTheCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := federate(t, true)
		archive := f.first.Save(t)
		f.follows(f.first, "later")
		f.stop()
		if err := f.secondary.St.RecordReplica(t.Context(), new(promotion.Replica)); err != nil {
			t.Fatal(err)
		}
		empty := servertest.OpenPrimary(t, servertest.Master)
		f.link.connect(empty, false)
		f.lead()
		f.want("empty primary", true, true)
		empty.Restore(t, archive)
		f.want("restored", true, false)
		f.wantProblems("has replaced or deleted copies")
	})
}

func TestCopiesStayUntilTheyAreSaved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := federate(t, true)
		if err := errors.Join(os.Remove(f.dir), os.WriteFile(f.dir, nil, 0o600)); err != nil {
			t.Fatal(err)
		}
		f.rebuildFromOlderSnapshot()
		f.wantProblems("cannot save the objects")
		if f.secondary.St.State().ACLs(nil).PolicyNamed("later") == nil {
			t.Error("the last copy is gone")
		}
		if err := errors.Join(os.Remove(f.dir), os.Mkdir(f.dir, 0o700)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Minute)
		f.wantProblems("has replaced or deleted copies")

		f.link.connect(servertest.OpenPrimary(t, servertest.Master), false)
		f.want("empty primary", true, true)
		if _, err := f.accept(servertest.Master, "dc1"); err != nil {
			t.Fatal(err)
		}
		f.want("accepted", false, false)
		f.wantProblems("has replaced or deleted copies", "has replaced or deleted copies")
	})
}

// TestLaterIndexDoesNotBlock has a secondary that asks with the index of another cluster. Revocations would wait with it.
func TestLaterIndexDoesNotBlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		primary := servertest.OpenPrimary(t, servertest.Master)
		for cluster, index := range map[string]uint64{"": primary.St.Index() + 1, "another": primary.St.Index()} {
			opts := servertest.Asking(servertest.Master)
			opts.DataID, opts.MinIndex, opts.IndexOf = primary.St.State().Cluster().DataID(), index, cluster
			if out := servertest.Do(t, primary, rpc.ACLTokenList, &rpc.ACLTokenListRequest{ReadOptions: opts}); out.NotModified {
				t.Errorf("the read with index %d of cluster %q has waited for its time limit", index, cluster)
			}
		}
	})
}

func TestPrimaryOfUnsupportedRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := federate(t, true)
		f.link.connect(servertest.OpenPrimary(t, servertest.Master), false)
		f.want("an empty primary", true, true)
		f.link.connect(f.first, true)
		f.want("gone back to release 0.2.0", true, true)
		const advice = "through the intermediate releases"
		if _, err := f.accept(servertest.Master, "dc1"); err == nil || !strings.Contains(err.Error(), advice) {
			t.Errorf("accept(dc1) = %v, want an error with %q", err, advice)
		}
		f.link.connect(f.first, false)
		f.want("upgraded again", true, false)
		f.follows(f.first, "new")
	})
}
