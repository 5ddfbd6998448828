package remedies_test

import (
	"os"
	"strings"
	"testing"
	"time"

	"consul.internal/model/condition"
	"consul.internal/model/dnszone"
	"consul.internal/model/trust"
	"consul.internal/rpc"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
	"consul.internal/test/zones"
)

func datacenterIsLost(t *testing.T, r *record) {
	withFleet(t, r, "", func(f *lab.Fleet, o *operator) {
		f.Enrol("ams1", trust.NewDatacenter, "ams")
		f.WantWeb("fra1", "ams1", "ams")
		o.Down("ams1")
		o.sees("fra1", "datacenter-lost", "ams").first().says("start those that are stopped")
		o.Up("ams1")
		o.seesEnd("fra1", "datacenter-lost")

		o.Down("ams1")
		o.sees("fra1", "datacenter-lost", "ams").onlyIf("it is gone for good").says("A datacenter that will not return")
		o.run("fra1", "consul revoke -site=ams") // as that section says
		o.seesEnd("fra1", "datacenter-lost")
	})
}

func onlyServersMoveTogether(t *testing.T, r *record) {
	withFleet(t, r, "", func(f *lab.Fleet, o *operator) {
		f.Enrol("ams1", trust.NewDatacenter, "ams")
		f.WantWeb("fra1", "ams1", "ams")
		f.Settle()
		o.Down("fra1")
		o.Down("ams1")
		for _, key := range []string{"fra1", "ams1"} {
			o.Move(o.Nodes[key], "")
			o.Up(key)
		}
		o.run("fra1", o.withAddress(o.sees("fra1", "datacenter-lost", "ams").first().command("sudo consul join -wan"), "ams1"))
		o.seesEnd("fra1", "datacenter-lost")
		o.seesEnd("ams1", "datacenter-lost")
	})
}

// enrolBranch adds the branch shop, and returns its operator, who has only the token that root has there.
func enrolBranch(f *lab.Fleet, r *record) *operator {
	f.Enrol("shop1", trust.NewBranch, "shop")
	o := &operator{f.Cluster, r, f.Identity("shop1").Secrets().ReadOnly}
	f.Settle()
	o.seesEnd("shop1")
	return o
}

func hubMoves(t *testing.T, r *record) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		o := enrolBranch(f, r)
		o.Down("fra1")
		o.Move(o.Nodes["fra1"], "")
		o.Up("fra1")
		o.run("shop1", o.withAddress(o.sees("shop1", "hub-lost").first().command("sudo consul join -wan"), "fra1"))
		o.seesEnd("shop1", "hub-lost")
		f.WantWeb("fra1", "shop1", "shop")
	})
}

func hubIsRevoked(t *testing.T, r *record) { replaceHub(t, r, "hub-lost", "fra1") }

func runningHubIsRevoked(t *testing.T, r *record) { replaceHub(t, r, "datacenter-lost") }

// replaceHub stops some machines, revokes the hub fra, and follows the advice at its branch.
func replaceHub(t *testing.T, r *record, code condition.Code, stopped ...string) {
	withFleet(t, r, "", func(f *lab.Fleet, o *operator) {
		f.Enrol("ams1", trust.NewDatacenter, "ams")
		branch := enrolBranch(f, r)
		o.seesEnd("ams1")
		o.Down(stopped...)
		o.run("ams1", "consul federation promote")
		o.run("ams1", "consul revoke -site=fra")

		a := branch.sees("shop1", code).onlyIf("the hub was revoked")
		a.says("federation.link")
		file := f.Nodes["shop1"].Dir() + ".hcl"
		config := string(harness.Good(os.ReadFile(file))(f.T))
		harness.Write(f.T, file, strings.ReplaceAll(config, f.Nodes["fra1"].IP, f.Nodes["ams1"].IP))
		branch.run("shop1", a.command("sudo systemctl"))
		f.WantWeb("ams1", "shop1", "shop")
		branch.seesEnd("shop1", code)
	})
}

// loseData restarts a server without its data, after gossip has noticed its failure.
func loseData(o *operator, key string) {
	o.erase(key)
	time.Sleep(2 * time.Minute)
	o.Up(key)
}

func primaryLosesData(t *testing.T, r *record) {
	withSites(t, r, "1s1 2s1", func(s *lab.Sites, o *operator) {
		s.WantToken("2s1", s.Manager("1s1", "kept", false), true)
		restore := o.saveSnapshot("1s1")
		loseData(o, "1s1")
		o.sees("2s1", "replication-stopped").first().says("restore a snapshot in dc1")
		o.run("1s1", restore)
		o.seesEnd("2s1", "replication-stopped")

		loseData(o, "1s1")
		o.run("2s1", o.sees("2s1", "replication-stopped").onlyIf("the copies should be replaced").command("consul federation"))
		o.run("2s1", o.sees("2s1", "changes-saved").onlyIf("you need no more").command("consul federation"))
		o.seesEnd("2s1", "replication-stopped", "changes-saved")
	})
}

// primaryServerLeadsAlone lets the primary's first server lead with an early image, until the operator starts the other two.
func primaryServerLeadsAlone(t *testing.T, r *record) {
	withFleet(t, r, "", func(f *lab.Fleet, o *operator) {
		s := &lab.Sites{Cluster: f.Cluster, Token: f.Root}
		f.Enrol("ams1", trust.NewDatacenter, "ams")
		putBack := o.takeImage("fra1")
		addServers(f, o, "fra2", "fra3")
		s.CreateEachKind("fra1", "later")
		soa := zones.Change(t, "set later.example. SOA ns.example. admin.example. 7 3600 600 86400 60")
		in := &rpc.ZoneApplyRequest{Target: s.AsRoot().Target, Zone: "later.example.", Changes: []dnszone.Change{soa}}
		lab.Insist(s, "fra1", rpc.ZoneApply, in) // the serial in this record differs after the return
		f.WantNode("ams1", "fra1", "fra")
		f.Settle()
		o.Down("fra2", "fra3")
		putBack()

		older := o.sees("ams1", "remote-data-older")
		wantNoText(t, older.first().text, "restore")
		older.first().says("start all its servers")
		older.onlyIf("they were all put back").says("consul snapshot restore")
		o.sees("ams1", "changes-saved").first().says("start the servers of fra that are down")
		o.run("ams1", restartAgent)
		o.sees("ams1", "changes-saved")
		o.Up("fra2", "fra3")
		o.seesEnd("ams1", "remote-data-older", "changes-saved")
		f.Insist("ams1", "GET /v1/config/service-defaults/later", "")
		wantNoText(t, o.status("ams1"), "later.example")
	})
}

func formerPrimaryReturns(t *testing.T, r *record) {
	withSites(t, r, "1s1 2s1", func(s *lab.Sites, o *operator) {
		revoked := s.Manager("1s1", "revoked", false)
		s.WantToken("2s1", revoked, true)
		s.Sever("1", "2")
		s.Revoke("1s1", revoked)
		lab.Insist(s, "1s1", rpc.ConfigApply, s.Defaults("uncopied"))
		s.PromoteWith("2s1", revoked.SecretID)
		s.Mend("1", "2")
		accept := o.sees("1s1", "promotion-not-followed").onlyIf("the promotion is right").command("consul federation")
		o.sees("2s1", "promotion-not-followed").says(accept)
		o.run("1s1", accept)
		accept = o.sees("1s1", "changes-saved").onlyIf("you need no more").command("consul federation")
		o.sees("2s1", "changes-saved").says(accept)
		o.run("1s1", accept)
		o.seesEnd("1s1", "promotion-not-followed", "changes-saved")
		o.seesEnd("2s1", "promotion-not-followed", "changes-saved")
	})
}

func promotedDatacenterLosesData(t *testing.T, r *record) {
	withSites(t, r, "1s1 2s1", func(s *lab.Sites, o *operator) {
		s.PromoteWith("2s1", s.Token)
		s.WantToken("1s1", s.Manager("2s1", "later", false), true)
		n := s.Nodes["2s1"] // with a valid token, it would get its data back from dc1
		args := n.Args
		n.Args = append(n.Args, `-hcl=acl { tokens { replication = "`+lab.NobodysToken+`" } }`)
		loseData(o, "2s1")
		o.run("1s1", o.sees("1s1", "primary-lost-data").onlyIf("there is no recent snapshot").command("consul federation"))
		n.Args = args
		o.run("2s1", restartAgent)
		o.seesEnd("1s1", "primary-lost-data")
	})
}

func secondClusterJoins(t *testing.T, r *record) {
	lab.WithSites(t, "1s1 2s1", nil, func(s *lab.Sites) {
		o := &operator{s.Cluster, r, lab.RootToken}
		s.Add(lab.Spec{Key: "9s1", Server: true, Expect: 1,
			Flags: []string{"-datacenter=dc2", "-retry-join-wan=1s1", "-retry-interval-wan=5s"}})
		o.Up("9s1")
		a := o.sees("1s1", "duplicate-datacenter")
		a.first().says("stop the servers of the wrong cluster")
		o.Down("2s1")
		o.run("1s1", a.onlyIf("the cluster in use is the wrong one").command("consul federation"))
		o.seesEnd("1s1", "duplicate-datacenter")
	})
}

func forgottenDatacenterReturns(t *testing.T, r *record) {
	lab.WithSites(t, "1s1 2s1", nil, func(s *lab.Sites) {
		o := &operator{s.Cluster, r, lab.RootToken}
		o.Down("2s1")
		s.Eventually(2*time.Minute, "dc2 is forgotten", func() error {
			exit, output := o.try("1s1", "consul federation forget dc2")
			return lab.Unless(exit == 0, "%s", output)
		})
		s.Add(lab.Spec{Key: "9s1", Server: true, Expect: 1, Flags: []string{"-datacenter=dc2", "-retry-join-wan=1s1"}})
		o.Up("9s1")
		join := o.sees("1s1", "forgotten-datacenter-runs").command("consul join")
		_, output := o.try("9s1", "consul join -wan "+o.Nodes["1s1"].IP)
		wantText(o.T, output, "Failed to join", join)
		o.run("1s1", join)
		o.seesEnd("1s1", "forgotten-datacenter-runs")
		s.Eventually(20*time.Second, "dc2 is back", s.Answers("1s1", "consul.service.dc2", "NOERROR "+o.Nodes["9s1"].IP))
	})
}
