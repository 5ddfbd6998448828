package daemon_test

import (
	"io"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/model/configentry"
	"consul.internal/rpc"
	"consul.internal/test/harness"
)

// TestEmptyPrimary checks that the servers of a secondary keep their copies over elections and
// restarts, and continue when the primary starts from its archive.
func TestEmptyPrimary(t *testing.T) {
	harness.Heavy(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		p := c.add(spec{key: "p", server: true, expect: 1, flags: []string{"-datacenter=dc1"}})
		var secondary []*labNode
		for _, key := range []string{"s1", "s2", "s3"} {
			flags := []string{"-datacenter=dc2", "-retry-join-wan=" + p.ip, `-hcl=primary_datacenter="dc1"`}
			secondary = append(secondary, c.add(spec{key: key, server: true, expect: 3, join: []string{"s1"}, flags: flags}))
		}
		mustSucceed(t, c.start(p), c.start(secondary[0]), c.start(secondary[1]), c.start(secondary[2]))
		write := func(name string) {
			t.Helper()
			e, err := configentry.DecodeJSON([]byte(`{"Kind":"service-defaults","Name":"` + name + `"}`))
			mustSucceed(t, err)
			_, err = rpc.Call(t.Context(), p.d.Caller(), rpc.ConfigApply, &rpc.ConfigApplyRequest{Put: e})
			mustSucceed(t, err)
		}
		want := func(when string, entries int, stopped bool) {
			t.Helper()
			time.Sleep(90 * time.Second)
			out, err := rpc.Call(t.Context(), secondary[0].d.Caller(), rpc.ConfigList, &rpc.ConfigListRequest{})
			mustSucceed(t, err)
			status, err := rpc.Call(t.Context(), secondary[0].d.Caller(), rpc.FederationStatus, &rpc.FederationStatusRequest{})
			mustSucceed(t, err)
			if len(out.Entries) != entries || status.Primary.ReplicationStopped != stopped {
				t.Errorf("%s: %d config entries, %+v", when, len(out.Entries), status.Primary)
			}
		}
		write("one")
		want("at first", 1, false)
		archive, err := os.Create(filepath.Join(t.TempDir(), "dc1.snap"))
		mustSucceed(t, err)
		mustSucceed(t, p.d.Store().Save(t.Context(), func(uint64) (io.Writer, error) { return archive, nil }), archive.Close())

		mustSucceed(t, c.stop(p), os.RemoveAll(p.dir), c.start(p))
		want("empty primary", 1, true)
		logged := 0
		for _, n := range secondary {
			logged += n.logs.FilterMessageSnippet("replication from the primary datacenter is stopped").Len()
		}
		if logged != 1 {
			t.Errorf("the stop is logged %d times", logged)
		}
		for _, n := range secondary {
			mustSucceed(t, c.stop(n), c.start(n))
			time.Sleep(5 * time.Second)
		}
		want("secondary restarted", 1, true)

		p.args = append(p.args, "-restore="+archive.Name())
		mustSucceed(t, c.stop(p), os.RemoveAll(p.dir), c.start(p))
		write("two")
		want("restored", 2, false)
	})
}
