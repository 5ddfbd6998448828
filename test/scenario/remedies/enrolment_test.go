package remedies_test

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"consul.internal/httpapi/situation"
	"consul.internal/model/condition"
	"consul.internal/model/trust"
	"consul.internal/rpc"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
	"consul.internal/test/zones"
)

// addAlias enrols the only machine of the service web in fra, and points an ALIAS record at that service.
func addAlias(f *lab.Fleet) {
	f.Enrol("c", trust.Client, "fra")
	in := &rpc.ZoneApplyRequest{Target: rpc.Target{Token: f.Root}, Zone: "corp.example.", Create: true}
	in.Changes = append(in.Changes, zones.Change(f.T, "set www.corp.example ALIAS web.service.consul"))
	harness.Good(rpc.Call(f.T.Context(), f.Nodes["fra1"].Caller, rpc.ZoneApply, in))(f.T)
	f.WantAddress("fra1", "www.corp.example.", "c", true)
}

func onlyMachineShutsDown(t *testing.T, r *record) {
	withFleet(t, r, "", func(f *lab.Fleet, o *operator) {
		addAlias(f)
		o.Must(o.Leave(o.Nodes["c"]))
		o.sees("fra1", "service-vanished", "web")
		o.sees("fra1", "alias-without-target", "www.corp.example")
		o.run("fra1", "consul status") // notes leave the exit code at 0
		wantNoText(o.T, o.status("fra1"), "all is well")
		o.run("c", o.sees("fra1", "machine-absent").first().command(startAgent))
		o.seesEnd("fra1", "machine-absent", "service-vanished", "alias-without-target")

		o.Must(o.Leave(o.Nodes["c"]))
		time.Sleep(59 * time.Minute)
		o.sees("fra1", "service-vanished", "web")
		o.seesEnd("fra1", "service-vanished")
		o.run("fra1", o.sees("fra1", "machine-absent").onlyIf("the machine is gone for good").command("consul revoke"))
		o.seesEnd("fra1", "machine-absent")
		o.sees("fra1", "alias-without-target")
	})
}

func aliasFailsOver(t *testing.T, r *record) {
	withFleet(t, r, "", func(f *lab.Fleet, o *operator) {
		addAlias(f)
		f.Enrol("ams1", trust.NewDatacenter, "ams")
		f.Insist("fra1", "PUT /v1/config", `{"Kind": "traffic-policy", "Name": "web", "Failover": ["ams"]}`)
		o.Must(o.Leave(o.Nodes["c"]))
		f.WantAddress("fra1", "www.corp.example.", "ams1", true)
		o.sees("fra1", "machine-absent")
		wantNoText(o.T, o.status("fra1"), "ALIAS")
	})
}

// missNewRoot lets ams revoke a branch while it misses a new root, and returns the advice at fra1.
func missNewRoot(f *lab.Fleet, o *operator) advice {
	f.Enrol("ams1", trust.NewDatacenter, "ams")
	gone := harness.Good(f.Apply("10.9.9.9", "gone1", f.Invite("fra1", rpc.InviteRequest{Role: trust.NewBranch, Site: "gone"})))(f.T)
	f.Retry("ams hears of the branch", func() error {
		return lab.Unless(f.Nodes["ams1"].Identity().Ledger.Machine(gone.Identity.Self.ID()) != nil, "it lacks the record of gone1")
	})
	f.Insist("ams1", "GET /v1/acl/token/self", "")
	f.Settle()
	f.Net.Cut(f.Nodes["ams1"].IP, f.Nodes["fra1"].IP)
	o.run("fra1", "consul tls ca replace -tokens")
	o.run("ams1", "consul revoke -site=gone")
	f.Net.HealAll()
	return o.sees("fra1", "changes-unconfirmed", "the revocation of site gone")
}

func changesAreConfirmed(t *testing.T, r *record) {
	withFleet(t, r, "", func(f *lab.Fleet, o *operator) {
		missNewRoot(f, o).first().says("on fra1")
		_, printed := o.try("fra1", o.sees("ams1", "root-withheld", "fra1").command("consul status"))
		o.run("fra1", advice{o.T, printed}.command("consul confirm"))
		o.seesEnd("fra1", "changes-unconfirmed")
		o.seesEnd("ams1", "root-withheld")
	})
}

// newServerIsHeld lets ams enrol a server while it misses a new root. That server meets fra first, which does not know it yet.
func newServerIsHeld(t *testing.T, r *record) {
	withFleet(t, r, "", func(f *lab.Fleet, o *operator) {
		f.Enrol("ams1", trust.NewDatacenter, "ams")
		f.Insist("ams1", "GET /v1/acl/token/self", "")
		f.Settle()
		o.Down("fra1")
		f.Enrol("ams2", trust.Server, "ams")
		o.await("ams1", "two voters", func(r *situation.Report) bool { return r.Servers.Voters == 2 })
		o.Down("ams1", "ams2")
		o.Up("fra1")
		o.sees("fra1", "datacenter-lost")
		o.run("fra1", "consul tls ca replace")
		o.Up("ams2")
		o.sees("ams2", "machine-refused")
		o.Up("ams1")
		seesFirst := func(at string, hold condition.Code) advice {
			o.await(at, "the hold in the first place", func(r *situation.Report) bool {
				return has(r, "datacenter-lost") && !has(r, "machine-refused") && r.Causes()[0].Code == hold
			})
			return o.sees(at, hold)
		}
		seesFirst("ams2", "root-withheld")
		seesFirst("ams1", "root-withheld")
		if f.Nodes["ams2"].Identity().Ledger.RootID() == f.Nodes["fra1"].Identity().Ledger.RootID() {
			o.T.Error("ams2 has the new root before the confirmation")
		}
		o.run("fra1", seesFirst("fra1", "changes-unconfirmed").command("consul confirm"))
		o.seesEnd("fra1", "changes-unconfirmed")
		o.seesEnd("ams2", "root-withheld")
	})
}

func changesAreRejected(t *testing.T, r *record) {
	withFleet(t, r, "", func(f *lab.Fleet, o *operator) {
		revoke := missNewRoot(f, o).onlyIf("you have not").command("consul revoke")
		o.sees("ams1", "root-withheld")
		o.sees("fra1", "site-missing", "gone: ") // the hold of ams hides no other site
		o.run("fra1", revoke)
		o.await("ams1", "a refusal in place of the hold", func(r *situation.Report) bool {
			return has(r, "machine-refused") && !has(r, "root-withheld")
		})
		o.run("fra1", o.sees("fra1", "site-missing", "gone: ").onlyIf("the site is gone for good").command("consul revoke -site=gone"))
		o.seesEnd("fra1", "changes-unconfirmed", "site-missing")
	})
}

// replaceGossipKey runs a command at fra1, and waits until a machine has dropped its gossip key.
func replaceGossipKey(f *lab.Fleet, o *operator, machine, line string) {
	former := f.Identity(machine).Ledger.LAN.Keys[0]
	o.run("fra1", line)
	f.Retry("a new gossip key", func() error {
		return lab.Unless(!slices.Contains(f.Identity(machine).Ledger.LAN.Keys, former), "%s has the former key", machine)
	})
}

func siteForgetsRevocation(t *testing.T, r *record) {
	withFleet(t, r, "", func(f *lab.Fleet, o *operator) {
		f.Enrol("c", trust.Client, "fra")
		harness.Good(f.Apply("10.9.9.9", "retired", f.Invite("fra1", rpc.InviteRequest{})))(f.T)
		putBack := o.takeImage("fra1")
		o.seesEnd("fra1")
		replaceGossipKey(f, o, "c", "consul revoke retired")
		putBack()
		a := o.sees("fra1", "site-put-back")
		o.run("fra1", a.first().command("consul machines"))
		o.run("fra1", "consul revoke retired")
		o.run("fra1", a.onlyIf("they were put back too").command("consul confirm"))
		o.seesEnd("fra1", "site-put-back")
	})
}

func siteForgetsRoot(t *testing.T, r *record) {
	withFleet(t, r, "", func(f *lab.Fleet, o *operator) {
		f.Enrol("c", trust.Client, "fra")
		putBack := o.takeImage("fra1")
		o.seesEnd("fra1")
		replaceGossipKey(f, o, "c", "consul tls ca replace")
		f.Settle()
		restore := o.saveSnapshot("fra1")
		putBack()
		o.sees("c", "server-put-back", "fra1").says(`"consul status" on that server`)
		o.sees("fra1", "root-forgotten").onlyIf("they lack that root too").says("restore a snapshot")
		wantNoText(o.T, o.status("fra1"), "consul revoke c")
		o.run("fra1", restore)
		o.seesEnd("fra1", "root-forgotten")
		o.seesEnd("c", "server-put-back")
	})
}

func rootIsReplacedOnOldImage(t *testing.T, r *record) {
	withFleet(t, r, "", func(f *lab.Fleet, o *operator) {
		putBack := o.takeImage("fra1")
		addServers(f, o, "fra2", "fra3")
		o.Down("fra2", "fra3")
		putBack()
		o.seesEnd("fra1")
		replaceGossipKey(f, o, "fra1", "consul tls ca replace")
		o.Up("fra2", "fra3")
		a := o.sees("fra2", "server-refuses-server", "fra1")
		a.first().says("stop fra1")
		wantNoText(o.T, o.status("fra2"), startAgent)
		o.Down("fra1")
		f.Insist("fra2", "PUT /v1/kv/elected", "")
		o.run("fra2", a.onlyIf("its disk was put back").command("consul revoke"))
		o.seesEnd("fra2", "server-refuses-server")
	})
}

func clockWasAhead(t *testing.T, r *record) {
	lab.WithFleetAhead(t, 30*24*time.Hour, func(f *lab.Fleet) {
		o := &operator{f.Cluster, r, f.Root}
		o.run("fra1", o.sees("fra1", "root-not-yet-valid").command("consul tls"))
		o.seesEnd("fra1", "root-not-yet-valid")
	})
}

// siteLosesData boots the only server of a secondary without its data three times, and follows another part of the advice each time.
func siteLosesData(t *testing.T, r *record) {
	withFleet(t, r, "", func(f *lab.Fleet, o *operator) {
		f.Enrol("ams1", trust.NewDatacenter, "ams")
		f.Insist("ams1", "PUT /v1/kv/precious", "yes")
		o.seesEnd("ams1")
		ams, disk := o.Nodes["ams1"], filepath.Join(o.T.TempDir(), "disk")
		restore := o.saveSnapshot("ams1")
		bootEmpty := func() advice {
			o.erase("ams1")
			o.Up("ams1")
			o.sees("ams1", "site-lost-data", "ams")
			f.Insist("ams1", "GET /v1/acl/token/self", "")
			o.run("ams1", restartAgent) // the report outlasts a restart
			f.Insist("ams1", "PUT /v1/kv/later", "")
			return o.sees("ams1", "site-lost-data", "ams")
		}
		hasData := func() {
			o.seesEnd("ams1", "site-lost-data")
			f.Insist("ams1", "GET /v1/kv/precious", "")
		}

		o.Must(o.Stop(ams), lab.CopyDisk(ams.Dir(), disk), o.Start(ams))
		bootEmpty().first().says("mount")
		o.erase("ams1")
		o.Must(os.Rename(disk, ams.Dir()), o.Start(ams))
		hasData()

		bootEmpty().first().says("restore a snapshot")
		o.run("ams1", restore)
		hasData()

		o.run("ams1", bootEmpty().onlyIf("there is no snapshot").command("consul federation accept"))
		o.seesEnd("ams1", "site-lost-data")
	})
}
