package federation_test

import (
	"os"
	"testing"
	"time"

	"consul.internal/model/dnszone"
	"consul.internal/rpc"
	"consul.internal/test/lab"
	"consul.internal/test/zones"
)

// TestReportStaysUntilAllCopiesAreBack puts the primary's only server back, and repeats the lost changes one by one.
func TestReportStaysUntilAllCopiesAreBack(t *testing.T) {
	const record = "set www.kept.example. A 10.0.0.2"
	lab.WithPromotable(t, "1s1 2s1", lab.Promotable, func(s *lab.Sites) {
		write := func(change string) {
			changes := []dnszone.Change{zones.Change(s.T, change)}
			in := &rpc.ZoneApplyRequest{Target: s.AsRoot().Target, Zone: "kept.example.", Changes: changes}
			lab.Insist(s, "1s1", rpc.ZoneApply, in)
		}
		stays := func(when string) {
			s.T.Helper()
			s.Consistently(5*time.Second, when, hasProblem(s, "2s1", "has replaced or deleted copies"))
		}
		s.CreateZone("1s1", "kept")
		primary, image := s.Nodes["1s1"], s.T.TempDir()
		s.Must(s.Stop(primary), lab.CopyDisk(primary.Dir(), image), s.Start(primary))
		write(record)
		lab.Insist(s, "1s1", rpc.ConfigApply, s.Defaults("later"))
		wantEntries(s, "2s1", "later")
		s.Eventually(time.Minute, "the record replicates", func() error {
			_, want := primary.Store.State().Zone(nil, "kept.example.")
			_, got := s.Nodes["2s1"].Store.State().Zone(nil, "kept.example.")
			return lab.Unless(got.Sum() == want.Sum(), "the zone of 2s1 has the fingerprint %x, want %x", got.Sum(), want.Sum())
		})
		s.Must(s.Stop(primary), os.RemoveAll(primary.Dir()), lab.CopyDisk(image, primary.Dir()), s.Start(primary))
		wantProblem(s, "2s1", "has replaced or deleted copies")
		wantUncopied(s, "2s1", "changed dns-zone", "created config-entry")
		stays("nothing is back")

		other := s.Defaults("later")
		other.Put.Meta = map[string]string{"other": "yes"}
		lab.Insist(s, "1s1", rpc.ConfigApply, other)
		write("set www.kept.example. A 10.0.0.3")
		stays("other versions are written")
		lab.Insist(s, "1s1", rpc.ConfigApply, s.Defaults("later"))
		stays("only the entry is back")

		write(record)
		wantProblem(s, "2s1", "")
		if files := uncopiedFiles(s, "2s1"); len(files) != 1 {
			s.T.Errorf("after the end of the report, the files are %v, want one", files)
		}
	})
}
