package enrolment_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"consul.internal/model/trust"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// TestRollbackBehindCut puts the primary's disk back, and lets its index overtake the former one before the secondary reaches it.
func TestRollbackBehindCut(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		f.Enrol("ams1", trust.NewDatacenter, "ams")
		fra, ams, earlier := f.Nodes["fra1"], f.Nodes["ams1"], f.T.TempDir()
		harness.Must(f.T, f.Stop(fra), os.CopyFS(earlier, os.DirFS(fra.Dir())), f.Start(fra))
		f.Insist("fra1", "PUT /v1/config", `{"Kind": "service-defaults", "Name": "later"}`)
		f.Eventually(time.Minute, "ams replicates again", replies(f, "ams1", f.Root, "GET /v1/config/service-defaults", "later"))
		f.Settle()
		f.Consistently(time.Minute, "a plain restart is not reported", every(time.Second, func() error {
			if problems := ams.FederationProblems(); len(problems) > 0 {
				return fmt.Errorf("got the problems %v", problems)
			}
			return nil
		}))

		f.Net.Cut(fra.IP, ams.IP)
		harness.Must(f.T, f.Stop(fra), os.RemoveAll(fra.Dir()), os.CopyFS(fra.Dir(), os.DirFS(earlier)), f.Start(fra))
		for i := range 100 {
			f.Insist("fra1", fmt.Sprint("PUT /v1/kv/key", i), "")
		}
		f.Insist("fra1", "PUT /v1/config", `{"Kind": "service-defaults", "Name": "other"}`)
		f.Net.Heal(fra.IP, ams.IP)
		wantText(f, "ams1", f.Root, "GET /v1/operator/federation/status", "has replaced or deleted copies")
	})
}

// takeImage copies the disks of servers. The result puts the copies back, and starts the servers.
func takeImage(f *lab.Fleet, servers ...string) (putBack func()) {
	images := map[string]string{}
	for _, key := range servers {
		harness.Must(f.T, f.Stop(f.Nodes[key]))
		for _, dir := range []string{f.Nodes[key].Dir(), f.IdentityDir(key)} {
			images[dir] = filepath.Join(f.T.TempDir(), "image")
			harness.Must(f.T, os.CopyFS(images[dir], os.DirFS(dir)))
		}
		harness.Must(f.T, f.Start(f.Nodes[key]))
	}
	return func() {
		for _, key := range servers {
			harness.Must(f.T, f.Kill(f.Nodes[key]))
			f.Nodes[key].AwaitExit() // the images replace its directories
		}
		for dir, image := range images {
			harness.Must(f.T, os.RemoveAll(dir), os.CopyFS(dir, os.DirFS(image)), os.Chmod(dir, 0o700))
		}
		for _, key := range servers {
			harness.Must(f.T, f.Start(f.Nodes[key]))
		}
	}
}

func wantSameKeys(f *lab.Fleet, source string, machines ...string) {
	f.T.Helper()
	for _, key := range machines {
		f.Retry("the gossip key at "+key, func() error {
			l := f.Identity(source).Ledger
			lan, _ := l.Exposures(f.Identity(source).Self.Site)
			if got := f.Identity(key).Ledger.LAN; !l.LAN.Settled(lan) || !slices.Equal(got.Keys, l.LAN.Keys) {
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
			lab.WithFleet(t, func(f *lab.Fleet) {
				for _, key := range servers[1:] {
					f.Enrol(key, trust.Server, "fra")
				}
				f.Enrol("c", trust.Client, "fra")
				awaitVoters(f, 30*time.Second)
				putBack := takeImage(f, servers...)
				first := replaceGossipKey(f, "c")
				second := f.Identity("c").Ledger.LAN.Keys[0]
				putBack()
				wantCondition(f, "fra1", "machines that were revoked after the image are trusted again", "consul confirm")
				wantSameKeys(f, "fra1", "c")
				if key := f.Identity("c").Ledger.LAN.Keys[0]; key == first || key == second {
					f.T.Error("the pool uses a key from before the rollback")
				}
				wantText(f, "fra1", f.Root, "GET /v1/health/node/c", "Agent alive and reachable")

				last := servers[len(servers)-1]
				code := enrolmentStatus(f, last).Rollback.Code()
				_, err := f.Request(last, f.Root, "PUT /v1/agent/enrolment/confirm", fmt.Sprintf(`{"Code": %q, "Discard": true}`, code))
				f.WantRefusal(err, "cannot be discarded")
				f.Insist(last, "PUT /v1/agent/enrolment/confirm", fmt.Sprintf(`{"Code": %q}`, code))
				for _, key := range append(servers, "c") {
					wantCondition(f, key, "the certificate renews itself")
				}
			})
		})
	}
}

// TestServerPutBackBeforeNewRoot checks that both sides name the cause, and that a later snapshot repairs the site.
func TestServerPutBackBeforeNewRoot(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		f.Enrol("c", trust.Client, "fra")
		putBack := takeImage(f, "fra1")
		former := f.Identity("c").Secrets().All()
		f.Insist("fra1", "PUT /v1/enrolment/replace-root", `{"Tokens": true}`)
		f.Eventually(30*time.Second, "the keys and secrets change", keysReplaced(f, "fra1", "c"), hasRefused(f, "fra1", former...))
		f.Settle()
		later, before := saveSnapshot(f, "fra1"), f.Identity("c").Ledger.LAN
		putBack()
		wantCondition(f, "fra1", "c has a later root")
		wantCondition(f, "c", "its disk seems to have been put back")
		if got := f.Identity("c").Ledger.LAN; got.Generation != before.Generation {
			f.T.Errorf("the client agent has gone from generation %d to %d of a replaced root", before.Generation, got.Generation)
		}
		f.Insist("fra1", "PUT /v1/snapshot", later)
		wantSameKeys(f, "fra1", "c")
		wantCondition(f, "fra1", "the certificate renews itself")
		wantCondition(f, "c", "the certificate renews itself")
	})
}

// TestFirstServerPutBackGetsLedger puts the first server back to a time at which it knew no peer and had an earlier gossip key. It
// leads itself, and so do the others, but they must get into one pool again.
func TestFirstServerPutBackGetsLedger(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		putBack := takeImage(f, "fra1")
		f.Enrol("fra2", trust.Server, "fra")
		f.Enrol("fra3", trust.Server, "fra")
		awaitVoters(f, 30*time.Second)
		former := replaceGossipKey(f, "fra2")
		putBack()
		f.Retry("the later ledger at fra1", func() error {
			if l := f.Identity("fra1").Ledger; len(l.Servers) != 3 || slices.Contains(l.LAN.Keys, former) {
				return fmt.Errorf("it has %d servers, and generation %d", len(l.Servers), l.LAN.Generation)
			}
			return nil
		})
	})
}

// TestServerThatMissedRootIsNotPutBack lets a server that was off during a new root boot first after a power cut. It has older keys
// than its client agent, but its disk is intact.
func TestServerThatMissedRootIsNotPutBack(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		f.Enrol("fra2", trust.Server, "fra")
		f.Enrol("fra3", trust.Server, "fra")
		f.Enrol("c", trust.Client, "fra")
		awaitVoters(f, 30*time.Second)
		f.Down("fra3")
		f.Insist("fra1", "PUT /v1/enrolment/replace-root", "{}")
		f.Eventually(time.Minute, "the gossip keys change", keysReplaced(f, "fra1", "fra2", "c"))
		f.Down("fra1", "fra2", "c")

		noClaim := every(100*time.Millisecond, func() (all error) {
			for _, key := range []string{"c", "fra3"} {
				status := enrolmentStatus(f, key)
				if got := fmt.Sprint(status.Conditions()); strings.Contains(got, "put back") {
					all = errors.Join(all, fmt.Errorf("%s reports %s", key, got))
				}
			}
			return all
		})
		f.Up("fra3", "c")
		f.Consistently(45*time.Second, "fra3 runs alone", noClaim)
		f.Up("fra1", "fra2")
		f.Consistently(15*time.Second, "the others return", noClaim)
		wantRootOf(f, "fra1", "fra3")
	})
}
