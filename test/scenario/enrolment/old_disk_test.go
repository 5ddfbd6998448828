package enrolment_test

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
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// TestFirstServerPutBack puts the first of three enrolled servers back to an image from before the other two. It boots first, and
// serves a client agent and a secondary datacenter until the others return.
func TestFirstServerPutBack(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		f.Enrol("web1", trust.Client, "fra")
		f.Enrol("ams1", trust.NewDatacenter, "ams")
		first, putBack := f.Nodes["fra1"], takeImage(f, "fra1")
		f.Enrol("fra2", trust.Server, "fra")
		f.Enrol("fra3", trust.Server, "fra")
		awaitVoters(f, 15*time.Second)
		register := func(node, address string) {
			f.Insist("fra1", "PUT /v1/catalog/register", fmt.Sprintf(`{"Node": %q, "Address": %q, "Service": {"Service": "db"}}`, node, address))
		}
		wantDB := func(at, address string) {
			f.T.Helper()
			f.Retry("db at "+at, func() error {
				got, err := f.Resolve(at, "db.service.fra.consul.")
				if err == nil && fmt.Sprint(got) != "["+address+"]" {
					err = fmt.Errorf("got %v, want only %s", got, address)
				}
				return err
			})
		}
		register("kept", "10.9.0.1")
		f.Insist("fra1", "PUT /v1/config", `{"Kind": "service-defaults", "Name": "kept"}`)
		wantDB("web1", "10.9.0.1")
		wantDB("ams1", "10.9.0.1")

		harness.Must(f.T, f.Kill(f.Nodes["fra2"]), f.Kill(f.Nodes["fra3"]))
		putBack()
		for i := range 100 { // the second history overtakes the first, so that agents accept it
			f.Insist("fra1", fmt.Sprint("PUT /v1/kv/key", i), "")
		}
		register("dropped", "10.9.0.2")
		wantDB("web1", "10.9.0.2")
		wantDB("ams1", "10.9.0.2")

		harness.Must(f.T, f.Start(f.Nodes["fra2"]))
		wantText(f, "fra1", f.Root, "GET /v1/operator/raft/forks", `"Node":"fra1","Rivals":["fra2"],"Missing":["fra3"],"RefusesWrites":true`)
		harness.Must(f.T, f.Start(f.Nodes["fra3"]))
		for _, at := range f.Order {
			wantDB(at, "10.9.0.1")
		}
		f.Insist("ams1", "GET /v1/config/service-defaults/kept", "")
		wantText(f, "web1", f.Root, "GET /v1/agent/status", "server fra1 has dropped its history")

		saved, err := filepath.Glob(filepath.Join(first.Dir(), "dropped-history-*.snap"))
		if err != nil || len(saved) != 1 {
			f.T.Fatalf("the saved histories are %v, %v; want one", saved, err)
		}
		harness.Must(f.T, os.Remove(saved[0]))
		f.Eventually(5*time.Second, "after the file is gone", func() error { // the others learn in their next round that fra1 is no rival
			if got := f.Insist("web1", "GET /v1/operator/raft/forks", ""); strings.TrimSpace(got) != `{"Servers":[]}` {
				return fmt.Errorf("the servers report %s", got)
			}
			return nil
		})
	})
}

// TestImageFromBeforeFirstStart puts the first server back to an image without raft data, so that it founds a second cluster.
// Emptying its data directory must then bring it back, as the manual says.
func TestImageFromBeforeFirstStart(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		first, founder := f.Nodes["fra1"], f.Identity("fra1")
		f.Enrol("fra2", trust.Server, "fra")
		f.Enrol("fra3", trust.Server, "fra")
		awaitVoters(f, 15*time.Second)
		f.Insist("fra2", "PUT /v1/kv/precious", "yes")
		harness.Must(f.T, f.Stop(first), os.RemoveAll(first.Dir()), os.RemoveAll(f.IdentityDir("fra1")))
		harness.Must(f.T, identity.Save(f.IdentityDir("fra1"), founder), f.Start(first))
		f.Retry("the status of an intact server", func() error {
			status, err := f.Request("fra2", f.Root, "GET /v1/agent/status", "")
			// Either pool may meet the second cluster first.
			isNamed := strings.Contains(status, "belongs to another cluster") || strings.Contains(status, "a second cluster is named fra")
			if strings.Contains(status, "If this machine is to belong") {
				f.T.Fatalf("the status offers to move an intact server: %s", status)
			}
			return lab.Unless(isNamed, "it is %s (%v), want the second cluster", status, err)
		})
		time.Sleep(10 * time.Second) // how long the second cluster runs beside the first
		harness.Must(f.T, f.Stop(first), os.RemoveAll(first.Dir()), f.Start(first))
		f.Insist("fra1", "GET /v1/kv/precious?stale", "")
		f.Now("the site has its data", reportsNoLoss(f))
	})
}

// TestRootReplacedOnOldImage replaces the root on a first server that was put back, which locks out the two intact servers.
func TestRootReplacedOnOldImage(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		putBack := takeImage(f, "fra1")
		f.Enrol("fra2", trust.Server, "fra")
		f.Enrol("fra3", trust.Server, "fra")
		awaitVoters(f, 15*time.Second)
		f.Insist("fra2", "PUT /v1/kv/precious", "yes")
		harness.Must(f.T, f.Kill(f.Nodes["fra2"]), f.Kill(f.Nodes["fra3"]))
		putBack()
		f.Insist("fra1", "PUT /v1/enrolment/replace-root", "{}")
		f.Eventually(time.Minute, "the gossip keys change", keysReplaced(f, "fra1"))
		harness.Must(f.T, f.Start(f.Nodes["fra2"]), f.Start(f.Nodes["fra3"]))
		wantText(f, "fra2", f.Root, "GET /v1/agent/status", "server fra1 refuses this server")

		harness.Must(f.T, f.Stop(f.Nodes["fra1"]))
		f.Insist("fra2", "PUT /v1/enrolment/revoke", `{"Node": "fra1"}`)
		f.Insist("fra2", "GET /v1/kv/precious", "")
		f.Retry("the end of the report", func() error {
			if status := f.Insist("fra2", "GET /v1/agent/enrolment", ""); strings.Contains(status, "RefusingServers") {
				return errors.New(status)
			}
			return nil
		})
	})
}
