package daemon_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"consul.internal/agent/identity"
	"consul.internal/model/trust"
)

// TestFirstServerPutBack puts the first of three enrolled servers back to an image from before the other two. It boots first, and
// serves a client agent and a secondary datacenter until the others return.
func TestFirstServerPutBack(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.enrol("web1", trust.Client, "fra")
		f.enrol("ams1", trust.NewDatacenter, "ams")
		first, putBack := f.nodes["fra1"], f.takeImage("fra1")
		f.enrol("fra2", trust.Server, "fra")
		f.enrol("fra3", trust.Server, "fra")
		f.wait(15 * time.Second) // until both vote
		register := func(node, address string) {
			f.must("fra1", "PUT /v1/catalog/register", fmt.Sprintf(`{"Node": %q, "Address": %q, "Service": {"Service": "db"}}`, node, address))
		}
		wantDB := func(at, address string) {
			f.t.Helper()
			f.eventually("db at "+at, func() error {
				got, err := f.resolve(at, "db.service.fra.consul.")
				if err == nil && fmt.Sprint(got) != "["+address+"]" {
					err = fmt.Errorf("got %v, want only %s", got, address)
				}
				return err
			})
		}
		register("kept", "10.9.0.1")
		f.must("fra1", "PUT /v1/config", `{"Kind": "service-defaults", "Name": "kept"}`)
		wantDB("web1", "10.9.0.1")
		wantDB("ams1", "10.9.0.1")

		mustSucceed(f.t, f.kill(f.nodes["fra2"]), f.kill(f.nodes["fra3"]))
		putBack()
		for i := range 100 { // the second history overtakes the first, so that agents accept it
			f.must("fra1", fmt.Sprint("PUT /v1/kv/key", i), "")
		}
		register("dropped", "10.9.0.2")
		wantDB("web1", "10.9.0.2")
		wantDB("ams1", "10.9.0.2")

		mustSucceed(f.t, f.start(f.nodes["fra2"]))
		f.wantText("fra1", f.root, "GET /v1/operator/raft/forks", `"Node":"fra1","Rivals":["fra2"],"Missing":["fra3"],"RefusesWrites":true`)
		mustSucceed(f.t, f.start(f.nodes["fra3"]))
		for _, at := range f.order {
			wantDB(at, "10.9.0.1")
		}
		f.must("ams1", "GET /v1/config/service-defaults/kept", "")
		f.wantText("web1", f.root, "GET /v1/agent/status", "server fra1 has dropped its history")

		saved, err := filepath.Glob(filepath.Join(first.dir, "dropped-history-*.snap"))
		if err != nil || len(saved) != 1 {
			f.t.Fatalf("the saved histories are %v, %v; want one", saved, err)
		}
		mustSucceed(f.t, os.Remove(saved[0]))
		if got := f.must("web1", "GET /v1/operator/raft/forks", ""); strings.TrimSpace(got) != `{"Servers":[]}` {
			f.t.Errorf("after the file is gone, the servers report %s", got)
		}
	})
}

// TestImageFromBeforeFirstStart puts the first server back to an image without raft data, so that it founds a second cluster.
// Emptying its data directory must then bring it back, as the manual says.
func TestImageFromBeforeFirstStart(t *testing.T) {
	withFleet(t, func(f *fleet) {
		first, founder := f.nodes["fra1"], f.identity("fra1")
		f.enrol("fra2", trust.Server, "fra")
		f.enrol("fra3", trust.Server, "fra")
		f.wait(15 * time.Second) // until both vote
		f.must("fra2", "PUT /v1/kv/precious", "yes")
		mustSucceed(f.t, f.stop(first), os.RemoveAll(first.dir), os.RemoveAll(f.identityDir("fra1")))
		mustSucceed(f.t, identity.Save(f.identityDir("fra1"), founder), f.start(first))
		f.wantText("fra2", f.root, "GET /v1/agent/status", "servers of another cluster are in the pool: fra1")
		f.wait(10 * time.Second)
		mustSucceed(f.t, f.stop(first), os.RemoveAll(first.dir), f.start(first))
		f.must("fra1", "GET /v1/kv/precious?stale", "")
	})
}

// TestRootReplacedOnOldImage replaces the root on a first server that was put back, which locks out the two intact servers.
func TestRootReplacedOnOldImage(t *testing.T) {
	withFleet(t, func(f *fleet) {
		putBack := f.takeImage("fra1")
		f.enrol("fra2", trust.Server, "fra")
		f.enrol("fra3", trust.Server, "fra")
		f.wait(15 * time.Second) // until both vote
		f.must("fra2", "PUT /v1/kv/precious", "yes")
		mustSucceed(f.t, f.kill(f.nodes["fra2"]), f.kill(f.nodes["fra3"]))
		putBack()
		f.must("fra1", "PUT /v1/enrolment/replace-root", "{}")
		f.wait(time.Minute) // the gossip key changes
		mustSucceed(f.t, f.start(f.nodes["fra2"]), f.start(f.nodes["fra3"]))
		f.wantText("fra2", f.root, "GET /v1/agent/status", "server fra1 refuses this server")

		mustSucceed(f.t, f.stop(f.nodes["fra1"]))
		f.must("fra2", "PUT /v1/enrolment/revoke", `{"Node": "fra1"}`)
		f.must("fra2", "GET /v1/kv/precious", "")
		f.eventually("the end of the report", func() error {
			if status := f.must("fra2", "GET /v1/agent/enrolment", ""); strings.Contains(status, "RefusingServers") {
				return errors.New(status)
			}
			return nil
		})
	})
}
