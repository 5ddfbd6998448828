package federation_test

import (
	"errors"
	"fmt"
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
		const period = 90 * time.Second // longer than a blocking query of the replication
		has := func(entries int, stopped bool) lab.Look {
			return func() error {
				out, errList := rpc.Call(t.Context(), secondary[0].Caller, rpc.ConfigList, &rpc.ConfigListRequest{})
				status, errStatus := rpc.Call(t.Context(), secondary[0].Caller, rpc.FederationStatus, &rpc.FederationStatusRequest{})
				if err := errors.Join(errList, errStatus); err != nil {
					return err
				}
				if len(out.Entries) != entries || status.Primary.ReplicationStopped != stopped {
					return fmt.Errorf("%d config entries, %+v; want %d, stopped: %t", len(out.Entries), status.Primary, entries, stopped)
				}
				return nil
			}
		}
		keepsCopies := func(when string) {
			t.Helper()
			c.Consistently(period, when, hasEntries(&lab.Sites{Cluster: c}, "s1 s2 s3", "one"))
			c.Now(when, has(1, true))
		}
		write("one")
		c.Eventually(period, "at first", has(1, false))
		c.Settle()
		archive, err := os.Create(filepath.Join(t.TempDir(), "dc1.snap"))
		harness.Must(t, err)
		harness.Must(t, p.Store.Save(t.Context(), func(uint64) (io.Writer, error) { return archive, nil }), archive.Close())

		harness.Must(t, c.Stop(p), os.RemoveAll(p.Dir()), c.Start(p))
		keepsCopies("empty primary")
		logged := 0
		for _, n := range secondary {
			logged += n.Logs.FilterMessageSnippet("replication from the primary datacenter is stopped").Len()
		}
		if logged != 1 {
			t.Errorf("the stop is logged %d times", logged)
		}
		for _, n := range secondary {
			harness.Must(t, c.Stop(n), c.Start(n))
			c.Settle("s")
		}
		keepsCopies("secondary restarted")

		p.Args = append(p.Args, "-restore="+archive.Name())
		harness.Must(t, c.Stop(p), os.RemoveAll(p.Dir()), c.Start(p))
		write("two")
		c.Eventually(period, "restored", has(2, false))
	})
}
