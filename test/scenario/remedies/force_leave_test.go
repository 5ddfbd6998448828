package remedies_test

import (
	"strings"
	"testing"
	"time"

	"consul.internal/test/lab"
)

func TestForceLeaveSaysThatNothingChanged(t *testing.T) {
	lab.WithSites(t, "1s1 1s2 1s3 1c1 1c2 2s1", nil, func(s *lab.Sites) {
		o := &operator{s.Cluster, new(record), lab.RootToken}
		o.seesEnd("1s1")
		check := func(at, args, want string) {
			o.T.Helper()
			exit, output := o.try(at, "consul force-leave "+args)
			if exit != 0 || !strings.Contains(output, want) || (want == "") != (output == "") {
				o.T.Errorf("force-leave %s at %s: exit code %d, %q; want 0 and %q", args, at, exit, output, want)
			}
			time.Sleep(10 * time.Second)
		}
		check("1c1", "1c2", "Warning: nothing was changed: member 1c2 is running, so it stays")
		check("1c1", "-prune 1c2", "is pruned only if it stops")
		check("1s1", "1s1", "member 1s1 is running")
		check("1s1", "1s2", "member 1s2 is running")
		check("1s1", "-wan 2s1.dc2", "member 2s1.dc2 is running")

		o.Down("1c2")
		check("1c1", "1c2", "") // gossip still lists it as alive
		time.Sleep(time.Minute)
		check("1c1", "1c2", "member 1c2 has already left")
		check("1c1", "-prune 1c2", "")

		o.Down("1s3")
		time.Sleep(2 * time.Minute)
		check("1s1", "-wan 1s3", "")
		check("1s1", "1s3", "") // it has left only the WAN pool
		check("1s1", "1s3", "member 1s3 has already left")
	})
}
