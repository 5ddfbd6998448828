//go:build linux

package sizes

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/test/harness"
)

// flapChecks lets 1,000 checks change their status every few seconds, after the failure of another one.
func (w *world) flapChecks(t *testing.T) {
	const flapping, perTransaction, rounds = 1000, 50, 16
	ctx := t.Context()
	setChecks := func(first, n int, status catalog.Status) {
		var operations []string
		for i := first; i < first+n; i++ {
			operations = append(operations, fmt.Sprintf(`{"Check":{"Verb":"set","Check":{"Node":%q,"CheckID":"flap-%d","Name":"flap-%[2]d","Status":%q}}}`,
				"flapper", i, status))
		}
		w.leader.must(t, "PUT", "/v1/txn", "["+strings.Join(operations, ",")+"]")
	}
	w.leader.must(t, "PUT", "/v1/catalog/register", `{"Node":"flapper","Address":"10.9.9.9"}`)
	defer w.leader.must(t, "PUT", "/v1/catalog/deregister", `{"Node":"flapper"}`)
	for _, status := range []catalog.Status{catalog.Passing, catalog.Critical, catalog.Passing} {
		setChecks(flapping, 1, status)
	}
	journal := func() int64 {
		pause(ctx, 3*time.Second) // a server saves every 2 s
		found := harness.Good(filepath.Glob(filepath.Join(w.follower.Dir, "*", "health.journal")))(t)
		if len(found) != 1 {
			t.Fatalf("the follower has the journals %q, want one", found)
		}
		return harness.Good(os.Stat(found[0]))(t).Size()
	}
	before := journal()
	for round := range rounds {
		for first := 0; first < flapping; first += perTransaction {
			setChecks(first, perTransaction, []catalog.Status{catalog.Passing, catalog.Critical}[round%2])
		}
		for _, a := range w.askers() {
			learn(t, func() error { return a.resolves(ctx, "large.service.dc1.consul") })
		}
		w.client.must(t, "GET", "/v1/history?health&limit=50", "")
		pause(ctx, w.observe/rounds)
	}
	if grown := journal() - before; grown > 2*mb {
		t.Errorf("the journal has grown by %d bytes, want at most 2 MB", grown)
	}
	rows := decode[[]struct{ To catalog.Status }](t, w.client.must(t, "GET", fmt.Sprint("/v1/history?kind=check&name=flap-", flapping), ""))
	if len(rows) != 3 || rows[1].To != catalog.Critical {
		t.Errorf("the earlier failure has the rows %v, want its creation, its failure and its recovery", rows)
	}
}
