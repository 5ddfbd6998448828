package daemon_test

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
)

// rebuilding is the command line of "consul init -restore".
type rebuilding struct {
	key, name, ip string // of the new server; the name defaults to the key, and the address to a new one
	snapshot      string
	join          string // the key of a server of the primary datacenter or of the hub, unless the site is fra
	force         bool
}

// rebuild sets up a server as the command does after it has found no former server.
func (f *fleet) rebuild(r rebuilding) {
	f.t.Helper()
	backup, _, err := identity.ReadBackup(strings.NewReader(r.snapshot))
	mustSucceed(f.t, err)
	for _, lost := range f.nodes {
		if lost.ip == r.ip {
			lost.end.Wait() // frees the ports
		}
	}
	n := f.add(spec{key: r.key, name: r.name, ip: r.ip})
	id, err := trust.Recover(backup, trust.Recovery{Name: n.name, Force: r.force}, time.Now())
	mustSucceed(f.t, err, os.WriteFile(n.dir+".snap", []byte(r.snapshot), 0o600))
	e := &identity.EnrolResult{Identity: id, Primary: "fra", FoundsSite: true}
	if r.join != "" {
		e.Join = []string{f.nodes[r.join].ip}
	}
	if id.Self.Site.Branch {
		e.Hubs = []string{f.nodes[r.join].ip + ":8300"}
	}
	n.args = append(n.args, "-restore="+n.dir+".snap")
	f.install(n, e)
}

func (f *fleet) snapshot(at string) string { return f.must(at, "GET /v1/snapshot", "") }

// wantKey waits until an agent reads a value from the KV store. The path may have a query.
func (f *fleet) wantKey(at, path, want string) {
	f.t.Helper()
	f.eventually(path+" at "+at, func() error {
		got, err := f.request(at, f.root, "GET /v1/kv/"+path, "")
		if err == nil && got != want {
			err = fmt.Errorf("got %q, want %q", got, want)
		}
		return err
	})
}

func (f *fleet) wantRebuild(at string, want trust.RebuildState) {
	f.t.Helper()
	f.eventually("the state of the rebuild at "+at, func() error {
		if got := f.identity(at).Ledger.Rebuild.State; got != want {
			return fmt.Errorf("got %d, want %d", got, want)
		}
		return nil
	})
}

// oldAndLive saves a snapshot of fra in which the key "data" is "old", and then sets that key to "live".
func (f *fleet) oldAndLive() (snapshot string) {
	f.must("fra1", "PUT /v1/kv/data", "old")
	snapshot = f.snapshot("fra1")
	f.must("fra1", "PUT /v1/kv/data", "live")
	return snapshot
}

// replaceGossipKey revokes a new client agent, waits until the machine has the next key, and returns the former key.
func (f *fleet) replaceGossipKey(machine string) (former string) {
	f.t.Helper()
	former = f.identity(machine).Ledger.LAN.Keys[0]
	_, err := f.apply("10.9.9.9", "retired", f.invite("fra1", rpc.InviteRequest{}))
	mustSucceed(f.t, err)
	f.must("fra1", "PUT /v1/enrolment/revoke", `{"Node": "retired"}`)
	f.eventually("a new gossip key", func() error {
		if slices.Contains(f.identity(machine).Ledger.LAN.Keys, former) {
			return errors.New(machine + " has the former one")
		}
		return nil
	})
	return former
}

// TestRebuildFromOldSnapshot rebuilds a site at once after its loss, from a snapshot with an outdated gossip key.
func TestRebuildFromOldSnapshot(t *testing.T) {
	for _, where := range []string{"same address", "same address and name", "new address"} {
		t.Run(where, func(t *testing.T) {
			withFleet(t, func(f *fleet) {
				f.enrol("on", trust.Client, "fra")
				f.enrol("off", trust.Client, "fra")
				snapshot := f.oldAndLive()
				first := f.replaceGossipKey("on")
				second := f.identity("on").Ledger.LAN.Keys[0]
				mustSucceed(f.t, f.kill(f.nodes["off"]), f.kill(f.nodes["fra1"]))
				r := rebuilding{key: "new", snapshot: snapshot}
				if where != "new address" {
					r.ip = f.nodes["fra1"].ip
				}
				if where == "same address and name" {
					r.name = "fra1"
				}
				f.rebuild(r)
				f.wantKey("on", "data?raw", "old")
				f.wait(10 * time.Minute)
				mustSucceed(f.t, f.start(f.nodes["off"]), f.stop(f.nodes["on"]), f.start(f.nodes["on"]))
				for _, client := range []string{"on", "off"} {
					f.wantKey(client, "data?raw", "old")
					f.wantWeb("new", client, "fra")
					if keys := f.identity(client).Ledger.LAN.Keys; slices.Contains(keys, first) || slices.Contains(keys, second) {
						f.t.Errorf("%s has a gossip key from before the rebuild", client)
					}
				}
			})
		})
	}
}

// TestRebuildRevokesUnknownServers switches on the majority of the former servers, which the snapshot does not know.
func TestRebuildRevokesUnknownServers(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.enrol("c", trust.Client, "fra")
		f.enrol("ams1", trust.NewDatacenter, "ams")
		snapshot := f.oldAndLive()
		f.enrol("late1", trust.Server, "fra")
		f.enrol("late2", trust.Server, "fra")
		f.wait(30 * time.Second) // until all are voters
		mustSucceed(f.t, f.kill(f.nodes["c"]), f.kill(f.nodes["fra1"]), f.kill(f.nodes["late1"]), f.kill(f.nodes["late2"]))
		f.rebuild(rebuilding{key: "new", ip: f.nodes["fra1"].ip, snapshot: snapshot, join: "ams1"})
		f.wantKey("ams1", "data?raw&dc=fra", "old")
		mustSucceed(f.t, f.start(f.nodes["late1"]), f.start(f.nodes["late2"]), f.start(f.nodes["c"]))
		f.wait(time.Minute)
		f.wantKey("c", "data?raw", "old")
		f.wantKey("ams1", "data?raw&dc=fra", "old")
		for _, at := range []string{"new", "ams1"} {
			if list := f.must(at, "GET /v1/machines", ""); strings.Contains(list, "late") {
				f.t.Errorf("%s lists a former server: %s", at, list)
			}
		}
		f.eventually("late1 knows of its revocation", func() error {
			if status, err := f.request("late1", "", "GET /v1/agent/enrolment", ""); !strings.Contains(status, "is revoked") {
				return fmt.Errorf("its status is %s: %w", status, err)
			}
			return nil
		})
		f.enrol("new2", trust.Server, "fra")
		f.wantNode("ams1", "new2", "fra")
	})
}

// TestRebuildJoinsLaterDatacenter names a datacenter with -join that the snapshot does not know.
func TestRebuildJoinsLaterDatacenter(t *testing.T) {
	withFleet(t, func(f *fleet) {
		snapshot := f.oldAndLive()
		f.enrol("ams1", trust.NewDatacenter, "ams")
		mustSucceed(f.t, f.kill(f.nodes["fra1"]))
		f.rebuild(rebuilding{key: "new", snapshot: snapshot, join: "ams1"})
		f.wantKey("ams1", "data?raw&dc=fra", "old")
		f.wantWeb("new", "ams1", "ams")
	})
}

// TestRehearsalBesideLiveSite starts a spare machine whose command has not found the live server. Nothing may follow it, even
// when the live server is down later.
func TestRehearsalBesideLiveSite(t *testing.T) {
	for _, witness := range []string{"c", "ams1"} {
		t.Run("first meets "+witness, func(t *testing.T) {
			withFleet(t, func(f *fleet) {
				const spare = "10.7.0.1"
				f.enrol("c", trust.Client, "fra")
				f.enrol("ams1", trust.NewDatacenter, "ams")
				snapshot := f.oldAndLive()
				for _, n := range f.nodes {
					f.net.Cut(spare, n.ip)
				}
				f.rebuild(rebuilding{key: "spare", ip: spare, snapshot: snapshot, join: "ams1"})
				f.wantKey("spare", "data?raw", "old")
				n := f.add(spec{key: "trial"}) // a machine of the rehearsal is no witness
				e, err := f.apply(n.ip, n.key, f.invite("spare", rpc.InviteRequest{}))
				mustSucceed(f.t, err)
				f.install(n, e)
				f.wantKey("trial", "data?raw", "old")
				f.wantRebuild("spare", trust.Pending)

				f.net.Heal(spare, f.nodes[witness].ip)
				f.wantRebuild("spare", trust.Void)
				f.wantStatusAs("spare", f.root, "", situation.Down, "no machine follows this rebuild")
				for _, n := range f.nodes {
					f.net.Heal(spare, n.ip)
				}
				mustSucceed(f.t, f.kill(f.nodes["fra1"]))
				f.wait(2 * time.Minute)
				mustSucceed(f.t, f.start(f.nodes["fra1"]))
				f.wantKey("c", "data?raw", "live")
				f.wantKey("ams1", "data?raw&dc=fra", "live")
			})
		})
	}
}

// TestRehearsalMeetsLostClient rehearses with a snapshot whose servers have all been replaced. A client agent that was off meanwhile
// reaches no live server, and is the first to answer.
func TestRehearsalMeetsLostClient(t *testing.T) {
	withFleet(t, func(f *fleet) {
		const spare = "10.7.0.1"
		f.enrol("c", trust.Client, "fra")
		f.enrol("lost", trust.Client, "fra")
		snapshot := f.oldAndLive()
		mustSucceed(f.t, f.stop(f.nodes["lost"]))
		f.enrol("fra2", trust.Server, "fra")
		f.wait(30 * time.Second) // until it is a voter
		f.must("fra2", "PUT /v1/enrolment/revoke", `{"Node": "fra1"}`)
		mustSucceed(f.t, f.kill(f.nodes["fra1"]))
		f.wait(2 * time.Minute) // until the gossip key is another one
		f.net.Cut(spare, f.nodes["c"].ip)
		mustSucceed(f.t, f.start(f.nodes["lost"]))
		f.rebuild(rebuilding{key: "spare", ip: spare, snapshot: snapshot})
		f.wait(8 * time.Second)
		f.net.Heal(spare, f.nodes["c"].ip)
		f.wantRebuild("spare", trust.Void)
		f.wantKey("c", "data?raw", "live")
	})
}

// TestRebuildAfterTheft replaces the root right after a forced rebuild at a new address, while the stolen server runs.
func TestRebuildAfterTheft(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.enrol("c", trust.Client, "fra")
		f.enrolBranch("shop1", "shop", f.nodes["fra1"].ip, func(*trust.Identity) {})
		snapshot := f.oldAndLive()
		mustSucceed(f.t, f.stop(f.nodes["c"]))
		f.rebuild(rebuilding{key: "new", snapshot: snapshot, force: true})
		f.must("new", "PUT /v1/enrolment/replace-root", "")
		f.wait(time.Minute)
		mustSucceed(f.t, f.start(f.nodes["c"]))
		f.wantKey("c", "data?raw", "old")
		f.wantWeb("new", "c", "fra")

		f.wantReply("shop1", "PUT /v1/agent/join/"+f.nodes["new"].ip+"?wan=1")
		f.wantNode("shop1", "new", "fra")
		f.wantWeb("new", "shop1", "shop")
	})
}

// TestRehearsalOfBranch restores a branch where only its hub reaches the real server.
func TestRehearsalOfBranch(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.enrolBranch("shop1", "shop", f.nodes["fra1"].ip, func(*trust.Identity) {})
		const token = "11111111-2222-4333-8444-555555555555"
		local := f.must("fra1", "PUT /v1/acl/token?dc=shop", `{"Local": true, "Policies": [{"Name": "global-management"}]}`)
		_, secret, _ := strings.Cut(local, `"SecretID":"`)
		f.must("fra1", "PUT /v1/kv/data?dc=shop", "old")
		snapshot, err := f.request("shop1", secret[:len(token)], "GET /v1/snapshot", "")
		mustSucceed(f.t, err)
		f.must("fra1", "PUT /v1/kv/data?dc=shop", "live")
		f.net.Cut("10.7.0.1", f.nodes["shop1"].ip)
		f.rebuild(rebuilding{key: "spare", ip: "10.7.0.1", snapshot: snapshot, join: "fra1"})
		f.wantRebuild("spare", trust.Void)
		f.wait(time.Minute)
		f.wantKey("fra1", "data?raw&dc=shop", "live")

		mustSucceed(f.t, f.kill(f.nodes["shop1"]), f.kill(f.nodes["spare"]))
		f.rebuild(rebuilding{key: "shop2", snapshot: snapshot, join: "fra1"})
		f.wantKey("fra1", "data?raw&dc=shop", "old")
	})
}

// TestForcedRebuild rebuilds a site at a new address while a thief keeps its server running. A second rebuild, from a snapshot
// of the former server, then takes the site back.
func TestForcedRebuild(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.enrol("c", trust.Client, "fra")
		f.enrol("ams1", trust.NewDatacenter, "ams")
		snapshot := f.oldAndLive()
		f.replaceGossipKey("c")
		f.enrol("later", trust.Client, "fra")
		f.rebuild(rebuilding{key: "new", snapshot: snapshot, join: "ams1", force: true})
		f.wait(10 * time.Second)
		if got, err := f.request("ams1", f.root, "GET /v1/kv/data?raw&dc=fra", ""); got != "old" {
			f.t.Errorf("10 s after the rebuild, ams reads %q from fra, want the snapshot's value: %v", got, err)
		}
		for at, path := range map[string]string{"c": "data?raw", "later": "data?raw", "ams1": "data?raw&dc=fra"} {
			f.wantKey(at, path, "old")
		}
		f.wantWeb("ams1", "later", "fra")

		f.rebuild(rebuilding{key: "repair", snapshot: f.snapshot("fra1"), join: "ams1", force: true})
		for at, path := range map[string]string{"c": "data?raw", "later": "data?raw", "ams1": "data?raw&dc=fra"} {
			f.wantKey(at, path, "live")
		}
	})
}

// TestRebuildAfterLaterChanges checks what becomes of the invitations and the names that have changed since the snapshot.
func TestRebuildAfterLaterChanges(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.enrol("web", trust.Client, "fra")
		code := f.invite("fra1", rpc.InviteRequest{Uses: 50, TTL: 720 * time.Hour})
		snapshot, stolen := f.snapshot("fra1"), f.identity("web")
		mustSucceed(f.t, f.kill(f.nodes["web"]))
		f.must("fra1", "PUT /v1/enrolment/revoke", `{"Node": "web"}`)
		n := f.add(spec{key: "web-again", name: "web"})
		e, err := f.apply(n.ip, "web", f.invite("fra1", rpc.InviteRequest{Services: []string{"web"}}))
		mustSucceed(f.t, err)
		f.install(n, e)
		f.wantWeb("fra1", "web-again", "fra")
		mustSucceed(f.t, f.kill(f.nodes["fra1"]))

		f.rebuild(rebuilding{key: "new", ip: f.nodes["fra1"].ip, snapshot: snapshot})
		f.wantWeb("new", "web-again", "fra")
		_, err = f.request("new", stolen.Secrets().Agent, "GET /v1/catalog/nodes", "")
		f.wantRefusal(err, "ACL not found")
		_, err = f.apply("10.9.9.9", "stranger", code)
		f.wantRefusal(err, "was cancelled")
	})
}
