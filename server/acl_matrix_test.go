package server_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/warning"
	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
	"consul.internal/rpc"
	"consul.internal/rpc/remote"
	"consul.internal/server"
	"consul.internal/server/backend"
	"consul.internal/store"
	"consul.internal/test/aclmatrix"
	"consul.internal/test/harness"
	"consul.internal/test/servertest"
	"consul.internal/view"
)

// row is one line of testdata/acl_matrix.txt.
type row struct {
	door, op, kase string
	takes          aclmatrix.Alternatives
	otherwise      string
	line           int
}

func (r *row) name() string { return strings.TrimSpace(r.op + " " + r.kase) }

func readMatrix(t *testing.T) (rows []*row) {
	t.Helper()
	lines, err := aclmatrix.Read("testdata/acl_matrix.txt", 6)
	if err != nil {
		t.Fatal(err)
	}
	for _, l := range lines {
		r := &row{door: l.Cells[0], op: l.Cells[1], kase: l.Cells[2], otherwise: l.Cells[4], line: l.Number}
		if r.takes, err = aclmatrix.ParseAlternatives(l.Cells[3]); err != nil {
			t.Fatalf("line %d: %v", r.line, err)
		}
		if !slices.Contains([]string{"refused", "hidden", "asked", "-"}, r.otherwise) || (len(r.takes) == 0) != (r.otherwise == "-") {
			t.Fatalf("line %d: %q: an operation without a permission cannot be refused", r.line, r.otherwise)
		}
		rows = append(rows, r)
	}
	return rows
}

// things returns the objects of the fixture that rules refer to, by resource.
func things() map[string][]string {
	return map[string][]string{
		"agent": {"n1"}, "event": {"e"}, "intention": {"web"}, "key": {"k/a", "k/b", "k/none"}, "node": {"n1", "n9"},
		"query": {"q", "q9"}, "service": {"web", "db", "gate"}, "session": {"n1"}, "dns_zone": {"corp.example", "consul"},
	}
}

// matrix is a server with one object of each kind.
type matrix struct {
	*server.Server
	t       *testing.T
	st      *store.Store
	session string
	query   string // ID of a query with a name
	unnamed string
	tokened string       // with a token of its own
	clean   uint64       // index of the state in which nothing needs a reset
	trusted uint64       // number of log entries that do0 has written
	port    *remote.Conn // if set, calls take it
}

func newMatrix(t *testing.T) *matrix {
	m := &matrix{t: t}
	m.Server, m.st = servertest.OpenAs(t, true, 20*time.Second, func(c *backend.Config, d *server.Deps) {
		c.ACL = backend.ACL{Enabled: true, InitialManagement: servertest.Master}
		d.Pools, d.Datacenters = noPools{}, servertest.NoDatacenters{}
		c.Node = "s1"
		dir := view.NewDirectory()
		dir.SetReady()
		d.Feed = view.NewFeed(view.DefaultFeedConfig(), view.FeedDeps{
			Origin: func() (string, uint64) { return "c", 1 }, LeaderAge: func() time.Duration { return 0 },
			FilterFor: func(ctx context.Context, secret string) (view.Filter, error) { return m.NameFilter(ctx, secret) },
		}, dir)
		d.Feed.Apply(changefeed.Batch{Index: 1, Changes: []changefeed.Change{
			{Op: changefeed.NodeSet, Node: n1()}, {Op: changefeed.InstanceSet, Instance: &catalog.Instance{Node: n1(), Service: web()}},
		}})
	})
	m.ACLs.BootstrapACL(t.Context())
	return m
}

// noPools accepts every operation on the gossip pools.
type noPools struct{}

func (noPools) Keyring(context.Context, *rpc.KeyringRequest) []rpc.KeyringPool          { return nil }
func (noPools) ForceLeaveWarnings(context.Context, *rpc.ForceLeaveRequest) warning.List { return nil }
func (noPools) ForceLeave(context.Context, *rpc.ForceLeaveRequest) error                { return nil }

func (noPools) Coordinates() []rpc.CoordinateDatacenter { return nil }
func (noPools) Fire(string, []byte) error               { return nil }

func (noPools) FlushDNS(context.Context, string) (*rpc.FlushDNSReply, error) {
	return new(rpc.FlushDNSReply), nil
}

// token creates a token with rules and returns its secret.
func (m *matrix) token(name, rules string) string {
	p := servertest.Policy(m.t, m, name, rules)
	return servertest.Do(m.t, m, rpc.ACLTokenSet, &rpc.ACLTokenSetRequest{
		ACLWrite: servertest.Writing(servertest.Master), Set: acl.Token{Policies: []acl.Link{{ID: p.ID}}},
	}).Token.SecretID
}

// TestMatrix calls every operation with each single permission, with all that its row names
// together, and with none. Exactly those that the table names must succeed.
func TestMatrix(t *testing.T) {
	harness.Heavy(t)
	rows := readMatrix(t)
	m := newMatrix(t)
	calls := m.calls()
	checkCovered(t, rows, calls)

	type bearer struct {
		aclmatrix.Grant
		name, secret string
	}
	bearers := []bearer{{name: "anonymous"}, {name: "no rules", secret: m.token("nothing", "")}}
	var ways []aclmatrix.Alternatives
	for _, row := range rows {
		ways = append(ways, row.takes)
	}
	order, grants := aclmatrix.Grants(things(), ways)
	for i, name := range order {
		bearers = append(bearers, bearer{grants[name], name, m.token(fmt.Sprintf("p%d", i), grants[name].Rules)})
	}

	asked := 0
	for _, r := range rows {
		t.Run(r.name(), func(t *testing.T) {
			passed := false
			for _, b := range bearers {
				m.reset(t)
				seen, err := calls[r.name()](m, b.secret)
				asked++
				want := b.Suffices(r.takes)
				passed = passed || want
				got := !servertest.Refused(err)
				if r.otherwise == "hidden" {
					if err != nil {
						t.Errorf("%s: the call failed with %v, want a filtered reply", b.name, err)
					}
					got = seen
				} else if err != nil && got && errors.Is(err, context.DeadlineExceeded) {
					t.Errorf("%s: the call timed out: %v", b.name, err) // it has not been answered at all
				}
				if got != want {
					t.Errorf("line %d: %s passes: %v, want %v (%v)", r.line, b.name, got, want, err)
				}
			}
			if !passed {
				t.Error("no token in the test has the required permission")
			}
		})
	}
	t.Logf("%d calls in the name of %d tokens", asked, len(bearers))
}

// checkCovered checks that every method has a row, and every row a call.
func checkCovered(t *testing.T, rows []*row, calls map[string]func(*matrix, string) (bool, error)) {
	t.Helper()
	methods := map[string]bool{}
	for name := range rpc.All() {
		methods[name] = false
	}
	for _, name := range []string{"Subscribe", rpc.SnapshotSave.Name, rpc.SnapshotRestore.Name} {
		methods[name] = false
	}
	seen := map[string]bool{}
	for _, r := range rows {
		if _, known := methods[r.op]; !known {
			t.Errorf("line %d: there is no %s", r.line, r.op)
		}
		methods[r.op] = true
		if calls[r.name()] == nil {
			t.Fatalf("line %d: there is no call for %q", r.line, r.name())
		}
		if seen[r.name()] {
			t.Errorf("line %d: %q is listed twice", r.line, r.name())
		}
		seen[r.name()] = true
	}
	for name, has := range methods {
		if !has {
			t.Errorf("%s has no row in testdata/acl_matrix.txt: add the permission that it needs, and where that is documented", name)
		}
	}
	for name := range calls {
		if !seen[name] {
			t.Errorf("the call %q has no row", name)
		}
	}
}
