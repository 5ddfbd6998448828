package enrolment_test

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"consul.internal/agent/identity"
	"consul.internal/httpapi/situation"
	"consul.internal/model/trust"
	"consul.internal/rpc"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// rebuilding is the command line of "consul init -restore".
type rebuilding struct {
	key, name, ip string // of the new server; the name defaults to the key, and the address to a new one
	snapshot      string
	join          string // the key of a server of the primary datacenter or of the hub, unless the site is fra
	force         bool
}

// rebuild sets up a server as the command does after it has found no former server.
func rebuild(f *lab.Fleet, r rebuilding) {
	f.T.Helper()
	backup, _, err := identity.ReadBackup(strings.NewReader(r.snapshot))
	harness.Must(f.T, err)
	for _, lost := range f.Nodes {
		if lost.IP == r.ip {
			lost.AwaitExit() // frees the ports
		}
	}
	n := f.Add(lab.Spec{Key: r.key, Name: r.name, IP: r.ip})
	id, err := trust.Recover(backup, trust.Recovery{Name: n.Name, Force: r.force}, time.Now())
	harness.Must(f.T, err, os.WriteFile(n.Dir()+".snap", []byte(r.snapshot), 0o600))
	e := &identity.EnrolResult{Identity: id, Primary: "fra", FoundsSite: true}
	if r.join != "" {
		e.Join = []string{f.Nodes[r.join].IP}
	}
	if id.Self.Site.Branch {
		e.Hubs = []string{f.Nodes[r.join].IP + ":8300"}
	}
	n.Args = append(n.Args, "-restore="+n.Dir()+".snap")
	f.Install(n, e)
}

func saveSnapshot(f *lab.Fleet, at string) string { return f.Insist(at, "GET /v1/snapshot", "") }

// wantKey waits until an agent reads a value from the KV store. The path may have a query.
func wantKey(f *lab.Fleet, at, path, want string) {
	f.T.Helper()
	f.Retry(path+" at "+at, readsKey(f, at, path, want))
}

func readsKey(f *lab.Fleet, at, path, want string) lab.Look {
	return func() error {
		got, err := f.Request(at, f.Root, "GET /v1/kv/"+path, "")
		if err == nil && got != want {
			err = fmt.Errorf("got %q, want %q", got, want)
		}
		return err
	}
}

func wantRebuild(f *lab.Fleet, at string, want trust.RebuildState) {
	f.T.Helper()
	f.Retry("the state of the rebuild at "+at, func() error {
		if got := f.Identity(at).Ledger.Rebuild.State; got != want {
			return fmt.Errorf("got %d, want %d", got, want)
		}
		return nil
	})
}

// oldAndLive saves a snapshot of fra in which the key "data" is "old", and then sets that key to "live".
func oldAndLive(f *lab.Fleet) (snapshot string) {
	f.Insist("fra1", "PUT /v1/kv/data", "old")
	snapshot = saveSnapshot(f, "fra1")
	f.Insist("fra1", "PUT /v1/kv/data", "live")
	return snapshot
}

// replaceGossipKey revokes a new client agent, waits until the machine has the next key, and returns the former key.
func replaceGossipKey(f *lab.Fleet, machine string) (former string) {
	f.T.Helper()
	former = f.Identity(machine).Ledger.LAN.Keys[0]
	_, err := f.Apply("10.9.9.9", "retired", f.Invite("fra1", rpc.InviteRequest{}))
	harness.Must(f.T, err)
	f.Insist("fra1", "PUT /v1/enrolment/revoke", `{"Node": "retired"}`)
	f.Retry("a new gossip key", func() error {
		if slices.Contains(f.Identity(machine).Ledger.LAN.Keys, former) {
			return errors.New(machine + " has the former one")
		}
		return nil
	})
	return former
}

// TestRebuildFromOldSnapshot rebuilds a site at once after its loss, from a snapshot with an outdated gossip key.
func TestRebuildFromOldSnapshot(t *testing.T) {
	// Each absence outlasts the quick beacons. Only an agent that must find a new address depends on the beacons that follow.
	for where, absence := range map[string]time.Duration{
		"same address": 90 * time.Second, "same address and name": 90 * time.Second, "new address": 10 * time.Minute,
	} {
		t.Run(where, func(t *testing.T) {
			lab.WithFleet(t, func(f *lab.Fleet) {
				f.Enrol("on", trust.Client, "fra")
				f.Enrol("off", trust.Client, "fra")
				snapshot := oldAndLive(f)
				first := replaceGossipKey(f, "on")
				second := f.Identity("on").Ledger.LAN.Keys[0]
				harness.Must(f.T, f.Kill(f.Nodes["off"]), f.Kill(f.Nodes["fra1"]))
				r := rebuilding{key: "new", snapshot: snapshot}
				if where != "new address" {
					r.ip = f.Nodes["fra1"].IP
				}
				if where == "same address and name" {
					r.name = "fra1"
				}
				rebuild(f, r)
				wantKey(f, "on", "data?raw", "old")
				time.Sleep(absence)
				harness.Must(f.T, f.Start(f.Nodes["off"]), f.Stop(f.Nodes["on"]), f.Start(f.Nodes["on"]))
				for _, client := range []string{"on", "off"} {
					wantKey(f, client, "data?raw", "old")
					f.WantWeb("new", client, "fra")
					if keys := f.Identity(client).Ledger.LAN.Keys; slices.Contains(keys, first) || slices.Contains(keys, second) {
						f.T.Errorf("%s has a gossip key from before the rebuild", client)
					}
				}
			})
		})
	}
}

// TestRebuildRevokesUnknownServers switches on the majority of the former servers, which the snapshot does not know.
func TestRebuildRevokesUnknownServers(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		f.Enrol("c", trust.Client, "fra")
		f.Enrol("ams1", trust.NewDatacenter, "ams")
		snapshot := oldAndLive(f)
		f.Enrol("late1", trust.Server, "fra")
		f.Enrol("late2", trust.Server, "fra")
		awaitVoters(f, 30*time.Second)
		harness.Must(f.T, f.Kill(f.Nodes["c"]), f.Kill(f.Nodes["fra1"]), f.Kill(f.Nodes["late1"]), f.Kill(f.Nodes["late2"]))
		rebuild(f, rebuilding{key: "new", ip: f.Nodes["fra1"].IP, snapshot: snapshot, join: "ams1"})
		wantKey(f, "ams1", "data?raw&dc=fra", "old")
		harness.Must(f.T, f.Start(f.Nodes["late1"]), f.Start(f.Nodes["late2"]), f.Start(f.Nodes["c"]))
		time.Sleep(time.Minute) // how long the former servers compete with the new one
		wantKey(f, "c", "data?raw", "old")
		wantKey(f, "ams1", "data?raw&dc=fra", "old")
		for _, at := range []string{"new", "ams1"} {
			if list := f.Insist(at, "GET /v1/machines", ""); strings.Contains(list, "late") {
				f.T.Errorf("%s lists a former server: %s", at, list)
			}
		}
		f.Retry("late1 knows of its revocation", func() error {
			if status, err := f.Request("late1", "", "GET /v1/agent/enrolment", ""); !strings.Contains(status, "is revoked") {
				return fmt.Errorf("its status is %s: %w", status, err)
			}
			return nil
		})
		f.Enrol("new2", trust.Server, "fra")
		f.WantNode("ams1", "new2", "fra")
	})
}

// TestRebuildJoinsLaterDatacenter names a datacenter with -join that the snapshot does not know.
func TestRebuildJoinsLaterDatacenter(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		snapshot := oldAndLive(f)
		f.Enrol("ams1", trust.NewDatacenter, "ams")
		harness.Must(f.T, f.Kill(f.Nodes["fra1"]))
		rebuild(f, rebuilding{key: "new", snapshot: snapshot, join: "ams1"})
		wantKey(f, "ams1", "data?raw&dc=fra", "old")
		f.WantWeb("new", "ams1", "ams")
	})
}

// TestRehearsalBesideLiveSite starts a spare machine whose command has not found the live server. Nothing may follow it, even
// when the live server is down later.
func TestRehearsalBesideLiveSite(t *testing.T) {
	for _, witness := range []string{"c", "ams1"} {
		t.Run("first meets "+witness, func(t *testing.T) {
			lab.WithFleet(t, func(f *lab.Fleet) {
				const spare = "10.7.0.1"
				f.Enrol("c", trust.Client, "fra")
				f.Enrol("ams1", trust.NewDatacenter, "ams")
				snapshot := oldAndLive(f)
				for _, n := range f.Nodes {
					f.Net.Cut(spare, n.IP)
				}
				rebuild(f, rebuilding{key: "spare", ip: spare, snapshot: snapshot, join: "ams1"})
				wantKey(f, "spare", "data?raw", "old")
				n := f.Add(lab.Spec{Key: "trial"}) // a machine of the rehearsal is no witness
				e, err := f.Apply(n.IP, n.Key, f.Invite("spare", rpc.InviteRequest{}))
				harness.Must(f.T, err)
				f.Install(n, e)
				wantKey(f, "trial", "data?raw", "old")
				wantRebuild(f, "spare", trust.Pending)

				f.Net.Heal(spare, f.Nodes[witness].IP)
				wantRebuild(f, "spare", trust.Void)
				wantStatusAs(f, "spare", f.Root, "", situation.Down, "no machine follows this rebuild")
				for _, n := range f.Nodes {
					f.Net.Heal(spare, n.IP)
				}
				harness.Must(f.T, f.Kill(f.Nodes["fra1"]))
				time.Sleep(2 * time.Minute) // the outage of the live server
				harness.Must(f.T, f.Start(f.Nodes["fra1"]))
				wantKey(f, "c", "data?raw", "live")
				wantKey(f, "ams1", "data?raw&dc=fra", "live")
			})
		})
	}
}

// TestRehearsalMeetsLostClient rehearses with a snapshot whose servers have all been replaced. A client agent that was off meanwhile
// reaches no live server, and is the first to answer.
func TestRehearsalMeetsLostClient(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		const spare = "10.7.0.1"
		f.Enrol("c", trust.Client, "fra")
		f.Enrol("lost", trust.Client, "fra")
		snapshot := oldAndLive(f)
		harness.Must(f.T, f.Stop(f.Nodes["lost"]))
		f.Enrol("fra2", trust.Server, "fra")
		awaitVoters(f, 30*time.Second)
		f.Insist("fra2", "PUT /v1/enrolment/revoke", `{"Node": "fra1"}`)
		harness.Must(f.T, f.Kill(f.Nodes["fra1"]))
		f.Eventually(2*time.Minute, "the gossip keys change", keysReplaced(f, "fra2", "c"))
		f.Net.Cut(spare, f.Nodes["c"].IP)
		harness.Must(f.T, f.Start(f.Nodes["lost"]))
		rebuild(f, rebuilding{key: "spare", ip: spare, snapshot: snapshot})
		time.Sleep(8 * time.Second) // shorter than the time in which a machine may object
		f.Net.Heal(spare, f.Nodes["c"].IP)
		wantRebuild(f, "spare", trust.Void)
		wantKey(f, "c", "data?raw", "live")
	})
}

// TestRebuildAfterTheft replaces the root right after a forced rebuild at a new address, while the stolen server runs.
func TestRebuildAfterTheft(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		f.Enrol("c", trust.Client, "fra")
		enrolBranch(f, "shop1", "shop", f.Nodes["fra1"].IP, func(*trust.Identity) {})
		snapshot := oldAndLive(f)
		harness.Must(f.T, f.Stop(f.Nodes["c"]))
		rebuild(f, rebuilding{key: "new", snapshot: snapshot, force: true})
		f.Insist("new", "PUT /v1/enrolment/replace-root", "")
		f.Eventually(time.Minute, "the gossip keys change", keysReplaced(f, "new"))
		harness.Must(f.T, f.Start(f.Nodes["c"]))
		wantKey(f, "c", "data?raw", "old")
		f.WantWeb("new", "c", "fra")

		wantReply(f, "shop1", "PUT /v1/agent/join/"+f.Nodes["new"].IP+"?wan=1")
		f.WantNode("shop1", "new", "fra")
		f.WantWeb("new", "shop1", "shop")
	})
}

// TestRehearsalOfBranch restores a branch where only its hub reaches the real server.
func TestRehearsalOfBranch(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		enrolBranch(f, "shop1", "shop", f.Nodes["fra1"].IP, func(*trust.Identity) {})
		const token = "11111111-2222-4333-8444-555555555555"
		local := f.Insist("fra1", "PUT /v1/acl/token?dc=shop", `{"Local": true, "Policies": [{"Name": "global-management"}]}`)
		_, secret, _ := strings.Cut(local, `"SecretID":"`)
		f.Insist("fra1", "PUT /v1/kv/data?dc=shop", "old")
		snapshot, err := f.Request("shop1", secret[:len(token)], "GET /v1/snapshot", "")
		harness.Must(f.T, err)
		f.Insist("fra1", "PUT /v1/kv/data?dc=shop", "live")
		f.Net.Cut("10.7.0.1", f.Nodes["shop1"].IP)
		rebuild(f, rebuilding{key: "spare", ip: "10.7.0.1", snapshot: snapshot, join: "fra1"})
		wantRebuild(f, "spare", trust.Void)
		wantKey(f, "fra1", "data?raw&dc=shop", "live")
		f.Consistently(time.Minute, "the hub uses the real server", every(time.Second, readsKey(f, "fra1", "data?raw&dc=shop", "live")))

		harness.Must(f.T, f.Kill(f.Nodes["shop1"]), f.Kill(f.Nodes["spare"]))
		rebuild(f, rebuilding{key: "shop2", snapshot: snapshot, join: "fra1"})
		wantKey(f, "fra1", "data?raw&dc=shop", "old")
	})
}

// TestForcedRebuild rebuilds a site at a new address while a thief keeps its server running. A second rebuild, from a snapshot
// of the former server, then takes the site back.
func TestForcedRebuild(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		f.Enrol("c", trust.Client, "fra")
		f.Enrol("ams1", trust.NewDatacenter, "ams")
		snapshot := oldAndLive(f)
		replaceGossipKey(f, "c")
		f.Enrol("later", trust.Client, "fra")
		rebuild(f, rebuilding{key: "new", snapshot: snapshot, join: "ams1", force: true})
		f.Eventually(10*time.Second, "ams follows the rebuild", readsKey(f, "ams1", "data?raw&dc=fra", "old"))
		for at, path := range map[string]string{"c": "data?raw", "later": "data?raw", "ams1": "data?raw&dc=fra"} {
			wantKey(f, at, path, "old")
		}
		f.WantWeb("ams1", "later", "fra")

		rebuild(f, rebuilding{key: "repair", snapshot: saveSnapshot(f, "fra1"), join: "ams1", force: true})
		for at, path := range map[string]string{"c": "data?raw", "later": "data?raw", "ams1": "data?raw&dc=fra"} {
			wantKey(f, at, path, "live")
		}
	})
}
