package remedies_test

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"consul.internal/cmd/consul/migrate/clustercopy"
	"consul.internal/httpapi/situation"
	"consul.internal/model/trust"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

const (
	serverIsGone = "the server is gone for good"
	noTolerance  = "survives no further failure"
)

func serverReboots(t *testing.T, r *record) {
	withFleet(t, r, "fra2 fra3", func(_ *lab.Fleet, o *operator) {
		o.Down("fra3")
		a := o.sees("fra1", "enrolled-server-down", "fra3", noTolerance)
		wantNoText(o.T, a.first().text, "revoke", "force-leave")
		a.onlyIf(serverIsGone).says("consul revoke fra3")
		o.run("fra3", a.first().command(startAgent))
		o.seesEnd("fra1", "enrolled-server-down")
		wantText(o.T, o.status("fra1"), "all is well. 3 of 3 servers")

		o.Down("fra2", "fra3")
		a = o.sees("fra1", "no-leader", "fra2 and fra3")
		o.run("fra2", a.first().command(startAgent))
		o.run("fra3", a.first().command(startAgent))
		o.seesEnd("fra1", "no-leader")
	})
}

func serversAreGone(t *testing.T, r *record) {
	withFleet(t, r, "fra2 fra3 fra4 fra5", func(_ *lab.Fleet, o *operator) {
		o.Down("fra5")
		a := o.sees("fra1", "enrolled-server-down", "fra5", "survives the failure of 1 more")
		o.Down("fra4")
		o.sees("fra1", "enrolled-server-down", "fra4 and fra5", noTolerance).onlyIf(serverIsGone).says("consul revoke fra4 && consul revoke fra5")
		o.run("fra1", a.onlyIf(serverIsGone).command("consul revoke"))
		a = o.sees("fra1", "enrolled-server-down", "unhealthy: fra4;", noTolerance)
		o.run("fra1", a.onlyIf(serverIsGone).command("consul revoke"))
		o.seesEnd("fra1", "enrolled-server-down")
		wantText(o.T, o.status("fra1"), "all is well. 3 of 3 servers")
	})
}

func serverWithoutEnrolmentIsDown(t *testing.T, r *record) {
	lab.WithSites(t, "1s1 1s2 1s3", nil, func(s *lab.Sites) {
		o := &operator{s.Cluster, r, lab.RootToken}
		o.seesEnd("1s1")
		o.Down("1s3")
		o.run("1s3", o.sees("1s1", "server-down", "1s3", noTolerance).first().command(startAgent))
		o.seesEnd("1s1", "server-down")

		o.Down("1s3")
		o.run("1s1", o.sees("1s1", "server-down", "1s3").onlyIf(serverIsGone).command("consul force-leave"))
		o.seesEnd("1s1", "server-down")
	})
}

// deadServerExpires does what the leader does after reconnect_timeout, which is at least eight hours.
func deadServerExpires(t *testing.T, r *record) {
	lab.WithSites(t, "1s1 1s2 1s3", nil, func(s *lab.Sites) {
		o, dead := &operator{s.Cluster, r, lab.RootToken}, s.Nodes["1s3"]
		expire := func() advice {
			o.Down(dead.Key)
			o.sees("1s1", "server-down", "1s3")
			members := s.Leader().Store.Members()
			o.Must(members.NoteExpired(s.T.Context(), dead.ID, dead.Name), members.RemoveServer(s.T.Context(), dead.ID))
			time.Sleep(time.Minute)
			return o.sees("1s1", "server-expired", "1s3")
		}
		o.run("1s3", expire().first().command(startAgent))
		o.seesEnd("1s1", "server-expired", "two-servers")
		o.run("1s1", expire().onlyIf("the datacenter is meant to stay smaller").command("consul force-leave"))
		o.seesEnd("1s1", "server-expired")
	})
}

func serverIsRemoved(t *testing.T, r *record) {
	withFleet(t, r, "fra2 fra3", func(f *lab.Fleet, o *operator) {
		remove := func() advice {
			o.Down("fra3")
			o.sees("fra1", "enrolled-server-down")
			f.Insist("fra1", "DELETE /v1/operator/raft/peer?id="+o.Nodes["fra3"].ID, "")
			return o.sees("fra1", "server-missing", "fra3")
		}
		o.run("fra3", remove().first().command(startAgent))
		o.seesEnd("fra1", "server-missing", "two-servers")
		o.run("fra1", remove().onlyIf(serverIsGone).command("consul revoke"))
		o.seesEnd("fra1", "server-missing")

		o.sees("fra1", "two-servers").says("add a third server")
		f.Enrol("fra4", trust.Server, "fra")
		o.seesEnd("fra1", "two-servers")
	})
}

func clientLosesServer(t *testing.T, r *record) {
	withFleet(t, r, "", func(f *lab.Fleet, o *operator) {
		f.Enrol("c", trust.Client, "fra")
		o.Down("fra1")
		o.run("fra1", o.sees("c", "no-server").first().command(startAgent))
		o.seesEnd("c", "no-server")

		client, server := o.Nodes["c"].IP, o.Nodes["fra1"].IP
		o.Net.Reset(client, server)
		o.Net.CutPort(client, server, 8300)
		o.sees("c", "server-port-blocked").says("firewall", "TCP 8300")
		o.Net.HealAll()
		o.seesEnd("c", "server-port-blocked")

		o.Down("c", "fra1")
		o.Move(o.Nodes["c"], "") // otherwise the server would find it
		o.Move(o.Nodes["fra1"], "")
		o.Up("c", "fra1")
		o.run("c", o.withAddress(o.sees("c", "no-server").first().command("sudo consul join"), "fra1"))
		o.seesEnd("c", "no-server")
	})
}

func emptyServersWait(t *testing.T, r *record) {
	withFleet(t, r, "fra2 fra3", func(_ *lab.Fleet, o *operator) {
		backup := filepath.Join(o.T.TempDir(), "backup.snap")
		o.run("fra1", "consul snapshot save "+backup)
		o.erase("fra1", "fra2", "fra3")
		o.Up("fra1", "fra2")
		a := o.sees("fra1", "bootstrap-waits", "wait for fra3")
		a.first().says("start fra3", "first configure a backup to restore")
		o.Nodes["fra1"].Args = append(o.Nodes["fra1"].Args, "-restore="+backup)
		a = a.onlyIf("those servers are gone for good")
		pipeline := regexp.MustCompile(`run on (\w+), (\w+): echo '(.*)' \| sudo tee /etc/consul.d/(\S+) && sudo systemctl restart consul`)
		words := pipeline.FindStringSubmatch(a.text)
		if words == nil {
			o.T.Fatalf("the advice is %q, want %s", a.text, pipeline)
		}
		file := harness.Write(o.T, filepath.Join(o.T.TempDir(), words[4]), words[3])
		for _, key := range words[1:3] {
			n := o.Nodes[key]
			n.Args = append(n.Args, "-config-dir="+filepath.Dir(file))
			o.run(key, restartAgent)
		}
		o.sees("fra1", "server-missing", "fra3")
		o.Must(os.Remove(file))
		o.run("fra1", a.command("consul revoke"))
		o.seesEnd("fra1", "bootstrap-waits")
	})
}

func firstServerIsPutBack(t *testing.T, r *record) {
	withFleet(t, r, "", func(f *lab.Fleet, o *operator) {
		putBack := o.takeImage("fra1")
		addServers(f, o, "fra2", "fra3")
		o.Down("fra2", "fra3")
		putBack()
		f.Insist("fra1", "PUT /v1/kv/dropped", "")
		o.Up("fra2")
		o.sees("fra1", "two-histories").first().says("start fra3")
		o.Down("fra2")
		o.sees("fra1", "history-stopped").first().says("start fra2, fra3")
		o.Up("fra2", "fra3")
		a := o.sees("fra1", "history-dropped")
		a.says("move the file")
		f.Insist("fra1", "PUT /v1/kv/later", "")
		_, lost := o.try("fra1", a.command("consul snapshot restore"))
		wantText(o.T, lost, "dropped", "nothing was changed")
		for _, kind := range clustercopy.RestoreKinds() {
			wantText(o.T, lost, kind.Name)
		}
		file := regexp.MustCompile(`\S+\.snap`).FindString(o.status("fra1"))
		o.Must(os.Rename(file, filepath.Join(o.T.TempDir(), "moved")))
		o.seesEnd("fra1", "two-histories", "history-stopped", "history-dropped")
	})
}

func survivorIsLost(t *testing.T, r *record) {
	lab.WithSites(t, "1s1 1s2 1s3", nil, func(s *lab.Sites) {
		o := &operator{s.Cluster, r, lab.RootToken}
		o.erase("1s2", "1s3")
		o.sees("1s1", "no-leader")
		for _, key := range []string{"1s2", "1s3"} {
			o.Nodes[key].Args = append(o.Nodes[key].Args, "-bootstrap-expect=2")
		}
		o.Up("1s2", "1s3")
		o.sees("1s2", "servers-without-data", "1s2 and 1s3")
		time.Sleep(time.Second)
		o.Down("1s1")
		a := o.sees("1s3", "survivor-awaited", "1s1")
		a.first().says("start 1s1", "Most servers are lost")
		wantNoText(o.T, o.status("1s3"), "bootstrap_expect")
		o.run("1s3", a.onlyIf("those data are lost for good").command("consul force-leave"))
		o.seesEnd("1s3", "survivor-awaited")
	})
}

func restoredClusterTakesOver(t *testing.T, r *record) {
	lab.WithSites(t, "1s1 1c1", nil, func(s *lab.Sites) {
		o := &operator{s.Cluster, r, lab.RootToken}
		s.Add(lab.Spec{Key: "next", Server: true, Expect: 1, Flags: []string{"-restore=" + s.Archive("1s1")}})
		o.Up("next")
		a := o.sees("next", "restored-beside-cluster", "1s1").onlyIf("this cluster is to replace the other one")
		a.says(`"consul leave" on the other cluster's servers`)
		o.Must(o.Leave(o.Nodes["1s1"]))
		o.run("next", a.command("consul join"))
		o.await("next", "the client agent", func(r *situation.Report) bool { return !has(r, "restored-beside-cluster") })
		o.Nodes["next"].Send(o.token, `PUT /v1/catalog/deregister {"Node": "1s1"}`) // as the guide says for a node that no longer exists
		o.seesEnd("next", "restored-beside-cluster")
		o.seesEnd("1c1")
	})
}

func serverHasSlip(t *testing.T, r *record) {
	lab.WithSites(t, "1s1 1s2 1s3", nil, func(s *lab.Sites) {
		o := &operator{s.Cluster, r, lab.RootToken}
		restartWith := func(flags ...string) {
			o.Nodes["1s3"].Args = append(o.Nodes["1s3"].Args, flags...)
			o.run("1s3", restartAgent)
		}
		restartWith("-datacenter=dc2", `-hcl=former_datacenter = "dc1"`) // a rename that was meant for another site
		time.Sleep(10 * time.Second)
		o.sees("1s1", "server-of-other-datacenter", "1s3", `"dc2"`).says("give 1s3 the datacenter of the other servers")
		restartWith("-datacenter=dc1", `-hcl=former_datacenter = "dc2"`)
		o.await("1s1", "the removal of the wrong name, as in the guide", func(r *situation.Report) bool {
			o.try("1s1", "consul federation forget dc2")
			return r.Datacenters == 0
		})
		o.seesEnd("1s1", "server-of-other-datacenter")

		o.Down("1s2")
		restartWith("-server=false", "-bootstrap-expect=0")
		o.sees("1s1", "no-leader", "running as a client agent: 1s3").says("set server = true on 1s3")
		restartWith("-server=true", "-bootstrap-expect=3")
		o.await("1s1", "a leader", func(r *situation.Report) bool { return r.Servers.Leader })
		o.Up("1s2")
		o.seesEnd("1s1", "no-leader")
	})
}
