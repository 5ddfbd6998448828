package federation_test

import (
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"consul.internal/model/configentry"
	"consul.internal/rpc"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// TestEmptyPrimary checks that the servers of a secondary keep their copies over elections and
// restarts, and continue when the primary starts from its archive.
func TestEmptyPrimary(t *testing.T) {
	harness.Heavy(t)
	t.Parallel()
	lab.Bubble(t, func(t *testing.T) {
		c := lab.NewCluster(t)
		p := c.Add(lab.Spec{Key: "p", Server: true, Expect: 1, Flags: []string{"-datacenter=dc1"}})
		var secondary []*lab.Node
		for _, key := range []string{"s1", "s2", "s3"} {
			flags := []string{"-datacenter=dc2", "-retry-join-wan=" + p.IP, `-hcl=primary_datacenter="dc1"`}
			secondary = append(secondary, c.Add(lab.Spec{Key: key, Server: true, Expect: 3, Join: []string{"s1"}, Flags: flags}))
		}
		harness.Must(t, c.Start(p), c.Start(secondary[0]), c.Start(secondary[1]), c.Start(secondary[2]))
		write := func(name string) {
			t.Helper()
			e, err := configentry.DecodeJSON([]byte(`{"Kind":"service-defaults","Name":"` + name + `"}`))
			harness.Must(t, err)
			_, err = rpc.Call(t.Context(), p.Caller, rpc.ConfigApply, &rpc.ConfigApplyRequest{Put: e})
			harness.Must(t, err)
		}
		want := func(when string, entries int, stopped bool) {
			t.Helper()
			time.Sleep(90 * time.Second)
			out, err := rpc.Call(t.Context(), secondary[0].Caller, rpc.ConfigList, &rpc.ConfigListRequest{})
			harness.Must(t, err)
			status, err := rpc.Call(t.Context(), secondary[0].Caller, rpc.FederationStatus, &rpc.FederationStatusRequest{})
			harness.Must(t, err)
			if len(out.Entries) != entries || status.Primary.ReplicationStopped != stopped {
				t.Errorf("%s: %d config entries, %+v", when, len(out.Entries), status.Primary)
			}
		}
		write("one")
		want("at first", 1, false)
		archive, err := os.Create(filepath.Join(t.TempDir(), "dc1.snap"))
		harness.Must(t, err)
		harness.Must(t, p.Store.Save(t.Context(), func(uint64) (io.Writer, error) { return archive, nil }), archive.Close())

		harness.Must(t, c.Stop(p), os.RemoveAll(p.Dir()), c.Start(p))
		want("empty primary", 1, true)
		logged := 0
		for _, n := range secondary {
			logged += n.Logs.FilterMessageSnippet("replication from the primary datacenter is stopped").Len()
		}
		if logged != 1 {
			t.Errorf("the stop is logged %d times", logged)
		}
		for _, n := range secondary {
			harness.Must(t, c.Stop(n), c.Start(n))
			time.Sleep(5 * time.Second)
		}
		want("secondary restarted", 1, true)

		p.Args = append(p.Args, "-restore="+archive.Name())
		harness.Must(t, c.Stop(p), os.RemoveAll(p.Dir()), c.Start(p))
		write("two")
		want("restored", 2, false)
	})
}
