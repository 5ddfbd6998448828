package daemon_test

import (
	"bytes"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"testing"
	"time"

	"consul.internal/acl"
	"consul.internal/cmd/consul/migrate/clustercopy"
	"consul.internal/internal/client/consulhttp"
)

// inProcess is a transport that serves requests without a socket.
type inProcess struct{ http.Handler }

func (h inProcess) RoundTrip(r *http.Request) (*http.Response, error) {
	w, in := httptest.NewRecorder(), httptest.NewRequestWithContext(r.Context(), r.Method, r.URL.String(), r.Body)
	in.Header, in.RemoteAddr = r.Header, "127.0.0.1:1"
	h.ServeHTTP(w, in)
	return w.Result(), nil
}

// migrateToNewCluster does what "consul migrate" does, from a server to a new cluster with the key 9s1. It returns the kinds that
// the migration names as left out.
func (s *sites) migrateToNewCluster(from string) (leftOut []string) {
	s.t.Helper()
	s.add(spec{key: "9s1", server: true, expect: 1, flags: []string{"-datacenter=dc9", "-hcl=" + rootedIn}})
	s.up("9s1")
	time.Sleep(10 * time.Second)
	ctx := s.t.Context()
	side := func(key string) *clustercopy.Cluster {
		_, api, err := s.nodes[key].d.Unbound(ctx)
		mustSucceed(s.t, err)
		client := &consulhttp.Client{URL: "http://127.0.0.1:8500", Token: rootToken, Transport: inProcess{api}}
		return &clustercopy.Cluster{Client: client, Name: key, Timeout: time.Minute}
	}
	m := &clustercopy.Migration{From: side(from), To: side("9s1")}
	mustSucceed(s.t, m.Prepare(ctx))
	for _, k := range clustercopy.Kinds() {
		p, err := m.Compare(ctx, k)
		mustSucceed(s.t, err)
		mustSucceed(s.t, p.Apply(ctx, m.To, false, func(int) {}))
	}
	plans, err := m.LeftOut(ctx, nil)
	mustSucceed(s.t, err)
	for _, p := range plans {
		if p.Count(clustercopy.Blocked) > 0 {
			leftOut = append(leftOut, p.Kind.Name)
		}
	}
	return leftOut
}

// wantMigrated checks that a migration copies or names each object that createEachKind made with the name.
func (s *sites) wantMigrated(from, name string) {
	s.t.Helper()
	leftOut := s.migrateToNewCluster(from)
	got := s.kindsNamed("9s1", name)
	for _, kinds := range leftOut {
		got = append(got, "created "+kinds[:len(kinds)-1])
	}
	if slices.Sort(got); !slices.Equal(got, oneOfEach()) {
		s.t.Errorf("the migration has copied or named %v, want %v", got, oneOfEach())
	}
}

// TestArchiveWithoutAKindPrunesNothing plans "snapshot restore -only=dns-zones -prune" with the archive of a secondary that could not
// copy the zones.
func TestArchiveWithoutAKindPrunesNothing(t *testing.T) {
	withoutZoneRight(t, "1s1 2s1", func(s *sites, _ acl.Policy) {
		read := func(key string) *clustercopy.Archive {
			data, err := os.ReadFile(s.archive(key))
			mustSucceed(s.t, err)
			a, err := clustercopy.ReadArchive(bytes.NewReader(data), func(string) bool { return false })
			mustSucceed(s.t, err)
			return a
		}
		r := clustercopy.Restore{Saved: read("2s1"), Present: read("1s1"), Prune: true}
		p, err := r.Compare(s.t.Context(), clustercopy.Kind{Name: "dns-zones"})
		mustSucceed(s.t, err)
		if p.Count(clustercopy.Extra) != 0 || p.Count(clustercopy.Skip) != 1 {
			s.t.Errorf("%d zones would be deleted, and %d are skipped", p.Count(clustercopy.Extra), p.Count(clustercopy.Skip))
		}
	})
}
