package daemon_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"consul.internal/model/trust"
)

// TestRollbackBehindCut puts the primary's disk back, and lets its index overtake the former one before the secondary reaches it.
func TestRollbackBehindCut(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.enrol("ams1", trust.NewDatacenter, "ams")
		fra, ams, earlier := f.nodes["fra1"], f.nodes["ams1"], f.t.TempDir()
		mustSucceed(f.t, f.stop(fra), os.CopyFS(earlier, os.DirFS(fra.dir)), f.start(fra))
		f.must("fra1", "PUT /v1/config", `{"Kind": "service-defaults", "Name": "later"}`)
		f.wait(time.Minute)
		if problems := ams.d.FederationProblems(); len(problems) > 0 {
			f.t.Fatalf("a plain restart is reported: %v", problems)
		}

		f.net.Cut(fra.ip, ams.ip)
		mustSucceed(f.t, f.stop(fra), os.RemoveAll(fra.dir), os.CopyFS(fra.dir, os.DirFS(earlier)), f.start(fra))
		for i := range 100 {
			f.must("fra1", fmt.Sprint("PUT /v1/kv/key", i), "")
		}
		f.must("fra1", "PUT /v1/config", `{"Kind": "service-defaults", "Name": "other"}`)
		f.net.Heal(fra.ip, ams.ip)
		f.wantText("ams1", f.root, "GET /v1/operator/federation/status", "has replaced or deleted copies")
	})
}

// takeImage copies the disks of servers. The result puts the copies back, and starts the servers.
func (f *fleet) takeImage(servers ...string) (putBack func()) {
	images := map[string]string{}
	for _, key := range servers {
		mustSucceed(f.t, f.stop(f.nodes[key]))
		for _, dir := range []string{f.nodes[key].dir, f.identityDir(key)} {
			images[dir] = filepath.Join(f.t.TempDir(), "image")
			mustSucceed(f.t, os.CopyFS(images[dir], os.DirFS(dir)))
		}
		mustSucceed(f.t, f.start(f.nodes[key]))
	}
	return func() {
		for _, key := range servers {
			mustSucceed(f.t, f.kill(f.nodes[key]))
			f.nodes[key].end.Wait()
		}
		for dir, image := range images {
			mustSucceed(f.t, os.RemoveAll(dir), os.CopyFS(dir, os.DirFS(image)), os.Chmod(dir, 0o700))
		}
		for _, key := range servers {
			mustSucceed(f.t, f.start(f.nodes[key]))
		}
	}
}

func (f *fleet) wantSameKeys(source string, machines ...string) {
	f.t.Helper()
	for _, key := range machines {
		f.eventually("the gossip key at "+key, func() error {
			l := f.identity(source).Ledger
			lan, _ := l.Exposures(f.identity(source).Self.Site)
			if got := f.identity(key).Ledger.LAN; !l.LAN.Settled(lan) || !slices.Equal(got.Keys, l.LAN.Keys) {
				return fmt.Errorf("it has generation %d, and %s has %d", got.Generation, source, l.LAN.Generation)
			}
			return nil
		})
	}
}

// TestServersPutBackBeforeRevocation puts all servers back to a time at which the gossip key was an earlier one.
func TestServersPutBackBeforeRevocation(t *testing.T) {
	for _, servers := range [][]string{{"fra1"}, {"fra1", "fra2", "fra3"}} {
		t.Run(fmt.Sprint(len(servers), " servers"), func(t *testing.T) {
			withFleet(t, func(f *fleet) {
				for _, key := range servers[1:] {
					f.enrol(key, trust.Server, "fra")
				}
				f.enrol("c", trust.Client, "fra")
				f.wait(30 * time.Second) // until all are voters
				putBack := f.takeImage(servers...)
				first := f.replaceGossipKey("c")
				second := f.identity("c").Ledger.LAN.Keys[0]
				putBack()
				f.wantCondition("fra1", "machines that were revoked after the image are trusted again", "consul confirm")
				f.wantSameKeys("fra1", "c")
				if key := f.identity("c").Ledger.LAN.Keys[0]; key == first || key == second {
					f.t.Error("the pool uses a key from before the rollback")
				}
				f.wantText("fra1", f.root, "GET /v1/health/node/c", "Agent alive and reachable")

				last := servers[len(servers)-1]
				f.must(last, "PUT /v1/agent/enrolment/confirm", fmt.Sprintf(`{"Code": %q}`, f.enrolmentStatus(last).Rollback.Code()))
				for _, key := range append(servers, "c") {
					f.wantCondition(key, "the certificate renews itself")
				}
			})
		})
	}
}

// TestServerPutBackBeforeNewRoot checks that both sides name the cause, and that a later snapshot repairs the site.
func TestServerPutBackBeforeNewRoot(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.enrol("c", trust.Client, "fra")
		putBack := f.takeImage("fra1")
		f.must("fra1", "PUT /v1/enrolment/replace-root", `{"Tokens": true}`)
		f.wait(30 * time.Second)
		later, before := f.snapshot("fra1"), f.identity("c").Ledger.LAN
		putBack()
		f.wantCondition("fra1", "c has a later root")
		f.wantCondition("c", "its disk seems to have been put back")
		if got := f.identity("c").Ledger.LAN; got.Generation != before.Generation {
			f.t.Errorf("the client agent has gone from generation %d to %d of a replaced root", before.Generation, got.Generation)
		}
		f.must("fra1", "PUT /v1/snapshot", later)
		f.wantSameKeys("fra1", "c")
		f.wantCondition("fra1", "the certificate renews itself")
		f.wantCondition("c", "the certificate renews itself")
	})
}

// TestFirstServerPutBackGetsLedger puts the first server back to a time at which it knew no peer and had an earlier gossip key. It
// leads itself, and so do the others, but they must get into one pool again.
func TestFirstServerPutBackGetsLedger(t *testing.T) {
	withFleet(t, func(f *fleet) {
		putBack := f.takeImage("fra1")
		f.enrol("fra2", trust.Server, "fra")
		f.enrol("fra3", trust.Server, "fra")
		f.wait(30 * time.Second) // until all are voters
		former := f.replaceGossipKey("fra2")
		putBack()
		f.eventually("the later ledger at fra1", func() error {
			if l := f.identity("fra1").Ledger; len(l.Servers) != 3 || slices.Contains(l.LAN.Keys, former) {
				return fmt.Errorf("it has %d servers, and generation %d", len(l.Servers), l.LAN.Generation)
			}
			return nil
		})
	})
}
