package daemon_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"consul.internal/model/trust"
)

// TestFirstServerPutBack puts the first of three enrolled servers back to an image from before the other two. It boots first, and
// serves a client agent and a secondary datacenter until the others return.
func TestFirstServerPutBack(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.enrol("web1", trust.Client, "fra")
		f.enrol("ams1", trust.NewDatacenter, "ams")
		first, image := f.nodes["fra1"], f.t.TempDir()
		folders := map[string]string{first.dir: filepath.Join(image, "data"), f.identityDir("fra1"): filepath.Join(image, "identity")}
		mustSucceed(f.t, f.stop(first))
		for dir, copied := range folders {
			mustSucceed(f.t, os.CopyFS(copied, os.DirFS(dir)))
		}
		mustSucceed(f.t, f.start(first))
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

		mustSucceed(f.t, f.kill(first), f.kill(f.nodes["fra2"]), f.kill(f.nodes["fra3"]))
		first.end.Wait()
		for dir, copied := range folders {
			mustSucceed(f.t, os.RemoveAll(dir), os.CopyFS(dir, os.DirFS(copied)))
		}
		mustSucceed(f.t, f.start(first))
		for i := range 100 { // the second history overtakes the first, so that agents accept it
			f.must("fra1", fmt.Sprint("PUT /v1/kv/key", i), "")
		}
		register("dropped", "10.9.0.2")
		wantDB("web1", "10.9.0.2")
		wantDB("ams1", "10.9.0.2")

		mustSucceed(f.t, f.start(f.nodes["fra2"]))
		f.wantText("fra1", f.root, "GET /v1/operator/raft/forks", `"RefusesWrites":true`)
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
