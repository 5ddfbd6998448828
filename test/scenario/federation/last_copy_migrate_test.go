package federation_test

import (
	"bytes"
	"os"
	"slices"
	"testing"
	"time"

	"consul.internal/acl"
	"consul.internal/cmd/consul/migrate/clustercopy"
	"consul.internal/internal/client/consulhttp"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// migrateToNewCluster does what "consul migrate" does, from a server to a new cluster with the key 9s1. It returns the kinds that
// the migration names as left out.
func migrateToNewCluster(s *lab.Sites, from string) (leftOut []string) {
	s.T.Helper()
	s.Add(lab.Spec{Key: "9s1", Server: true, Expect: 1, Flags: []string{"-datacenter=dc9", "-hcl=" + lab.RootedIn}})
	s.Up("9s1")
	s.Settle("9")
	ctx := s.T.Context()
	side := func(key string) *clustercopy.Cluster {
		client := &consulhttp.Client{URL: lab.URL, Token: lab.RootToken, Transport: s.Nodes[key].Transport()}
		return &clustercopy.Cluster{Client: client, Name: key, Timeout: time.Minute}
	}
	m := &clustercopy.Migration{From: side(from), To: side("9s1")}
	harness.Must(s.T, m.Prepare(ctx))
	for _, k := range clustercopy.Kinds() {
		p, err := m.Compare(ctx, k)
		harness.Must(s.T, err)
		harness.Must(s.T, p.Apply(ctx, m.To, false, func(int) {}))
	}
	plans, err := m.LeftOut(ctx, nil)
	harness.Must(s.T, err)
	for _, p := range plans {
		if p.Count(clustercopy.Blocked) > 0 {
			leftOut = append(leftOut, p.Kind.Name)
		}
	}
	return leftOut
}

// wantMigrated checks that a migration copies or names each object that CreateEachKind made with the name.
func wantMigrated(s *lab.Sites, from, name string) {
	s.T.Helper()
	leftOut := migrateToNewCluster(s, from)
	got := kindsNamed(s, "9s1", name)
	for _, kinds := range leftOut {
		got = append(got, "created "+kinds[:len(kinds)-1])
	}
	if slices.Sort(got); !slices.Equal(got, oneOfEach()) {
		s.T.Errorf("the migration has copied or named %v, want %v", got, oneOfEach())
	}
}

// TestArchiveWithoutAKindPrunesNothing plans "snapshot restore -only=dns-zones -prune" with the archive of a secondary that could not
// copy the zones.
func TestArchiveWithoutAKindPrunesNothing(t *testing.T) {
	withoutZoneRight(t, "1s1 2s1", func(s *lab.Sites, _ acl.Policy) {
		read := func(key string) *clustercopy.Archive {
			data, err := os.ReadFile(s.Archive(key))
			harness.Must(s.T, err)
			a, err := clustercopy.ReadArchive(bytes.NewReader(data), func(string) bool { return false })
			harness.Must(s.T, err)
			return a
		}
		r := clustercopy.Restore{Saved: read("2s1"), Present: read("1s1"), Prune: true}
		p, err := r.Compare(s.T.Context(), clustercopy.Kind{Name: "dns-zones"})
		harness.Must(s.T, err)
		if p.Count(clustercopy.Extra) != 0 || p.Count(clustercopy.Skip) != 1 {
			s.T.Errorf("%d zones would be deleted, and %d are skipped", p.Count(clustercopy.Extra), p.Count(clustercopy.Skip))
		}
	})
}
