package store

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"consul.internal/internal/fault"
	"consul.internal/model/capability"
	"consul.internal/model/changefeed"
	"consul.internal/model/lineage"
	"consul.internal/rpc"
	"consul.internal/test/harness"
)

// lab runs several servers in one process. Raft uses transports in memory, and the gossip pool
// and calls between servers are function calls.
type lab struct {
	t    testing.TB
	dir  string  // "" keeps everything in memory
	loss float64 // rate of lost pledge requests
	tune func(*Config)
	log  *zap.Logger
	feed func(id string, b changefeed.Batch)       // of each server, nil: nobody is fed
	wrap func(*raft.InmemTransport) raft.Transport // of each server, nil: as it is
	stay bool                                      // servers keep their addresses when they restart
	// former is the ID of a server that does not answer questions about its history, like release 0.5.0.
	former string

	rand *rand.Rand // safe for concurrent use

	mu    sync.Mutex
	moves int
	nodes map[string]*labNode
	heard func(id string, in *rpc.PledgeRequest) // is told of each question, before its answer is back
}

type labNode struct {
	id, addr string
	cfg      Config
	store    *Store // nil while down
	wire     *raft.InmemTransport
	machine  harness.Suspender
	left     bool
	cut      bool // the network of the server is disconnected
	deaf     bool // only raft's messages are blocked, as between different clusters
}

// labs counts the labs, so that each has another seed, and the same one in every run.
var labs atomic.Uint64

func newLab(t testing.TB, dir string) *lab {
	l := &lab{t: t, dir: dir, nodes: map[string]*labNode{}, log: zap.NewNop()}
	l.stay = harness.Race // raft 1.8.0 reads a peer's ID without its lock while it writes that peer's new address
	l.rand = rand.New(&lockedSource{source: rand.NewPCG(1, labs.Add(1))})
	t.Cleanup(func() {
		for _, id := range l.ids() {
			l.stop(id)
		}
	})
	return l
}

// lockedSource is a source of random numbers that goroutines can share.
type lockedSource struct {
	mu     sync.Mutex
	source rand.Source
}

func (s *lockedSource) Uint64() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.source.Uint64()
}

// upTo returns a random duration below most.
func (l *lab) upTo(most time.Duration) time.Duration {
	return time.Duration(l.rand.Int64N(int64(most)))
}

func (l *lab) ids() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	var ids []string
	for id := range l.nodes {
		ids = append(ids, id)
	}
	slices.Sort(ids)
	return ids
}

// add adds a server without starting it.
func (l *lab) add(id string, expect int, bootstrap bool) {
	cfg := DefaultConfig()
	cfg.NodeID, cfg.Expect, cfg.Bootstrap, cfg.segmentSize = id, expect, bootstrap, 1<<20
	if l.dir != "" {
		cfg.DataDir = filepath.Join(l.dir, id)
	}
	if l.tune != nil {
		l.tune(&cfg)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.nodes[id] = &labNode{id: id, cfg: cfg}
}

// start starts a server with a new address.
func (l *lab) start(id string) *Store {
	l.t.Helper()
	s, err := l.tryStart(id)
	if err != nil {
		l.t.Fatal(err)
	}
	return s
}

func (l *lab) tryStart(id string) (*Store, error) {
	l.mu.Lock()
	n := l.nodes[id]
	if n.addr == "" || !l.stay {
		l.moves++
		n.addr = fmt.Sprintf("10.0.%d.%d:8300", l.moves/250, l.moves%250)
	}
	_, n.wire = raft.NewInmemTransportWithTimeout(raft.ServerAddress(n.addr), time.Second)
	n.wire.Connect(raft.ServerAddress(n.addr), n.wire)
	for _, o := range l.nodes {
		if o.store != nil && o != n && !o.deaf {
			o.wire.Connect(raft.ServerAddress(n.addr), n.wire)
			n.wire.Connect(raft.ServerAddress(o.addr), o.wire)
		}
	}
	l.mu.Unlock()
	var wire raft.Transport = n.wire
	if l.wrap != nil {
		wire = l.wrap(n.wire)
	}
	s, err := New(n.cfg, withStubs(n.cfg, Deps{
		Feed: func(b changefeed.Batch) {
			if l.feed != nil {
				l.feed(id, b)
			}
		},
		Logger: l.log.Named(id), Transport: wire, Pool: func() []Candidate { return l.seen(id) }, Peers: labPeers{l, id},
		Clock: n.machine.Clock,
		Address: func(id raft.ServerID) (string, bool) {
			l.mu.Lock()
			defer l.mu.Unlock()
			if o := l.nodes[string(id)]; o != nil {
				return o.addr, true
			}
			return "", false
		},
		Demote: func(ctx context.Context, in *rpc.RaftDemoteRequest) (*rpc.RaftDemoteReply, error) {
			if s := l.leader(); s != nil {
				return s.Members().DemoteDamaged(ctx, in)
			}
			return nil, errors.New("no leader")
		},
	}))
	if err != nil {
		return nil, err
	}
	s.RunLeader(s.Autopilot().Run)
	s.RunLeader(func(ctx context.Context) { l.join(ctx, s) })
	if err := s.Open(l.t.Context()); err != nil {
		return nil, err
	}
	l.mu.Lock()
	n.store, n.left = s, false
	l.mu.Unlock()
	return s, nil
}

// join adds the servers of the pool to raft, as the leader does.
func (l *lab) join(ctx context.Context, s *Store) {
	for ctx.Err() == nil {
		for _, c := range l.seen(s.cfg.NodeID) {
			if c.Status == "alive" {
				_ = s.Members().AddServer(ctx, c.ID, c.Address, false) // repeated after an error
			}
		}
		select {
		case <-time.After(200 * time.Millisecond):
		case <-ctx.Done():
		}
	}
}

func (l *lab) stop(id string) {
	l.mu.Lock()
	n := l.nodes[id]
	s := n.store
	n.store = nil
	for _, o := range l.nodes {
		if o.wire != nil {
			o.wire.Disconnect(raft.ServerAddress(n.addr))
		}
	}
	l.mu.Unlock()
	if s != nil {
		if err := s.Close(); err != nil {
			l.t.Errorf("close %s: %v", id, err)
		}
	}
}

// seen returns the gossip pool as one server sees it.
func (l *lab) seen(from string) []Candidate {
	l.mu.Lock()
	defer l.mu.Unlock()
	var out []Candidate
	for _, n := range l.nodes {
		c := Candidate{
			ID: n.id, Name: n.id, Address: n.addr, Expect: n.cfg.Expect, Status: "failed", Version: "1", Level: capability.Latest, Restore: n.cfg.Restore != "",
		}
		if n.store != nil && (n.id == from || (!n.cut && !l.nodes[from].cut)) {
			c.Status, c.ClusterID = "alive", n.store.ClusterID()
		}
		if n.addr != "" && !n.left {
			out = append(out, c)
		}
	}
	return out
}

func (l *lab) get(id string) *Store {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.nodes[id] == nil {
		return nil
	}
	return l.nodes[id].store
}

var errLost = errors.New("the message is lost")

// labPeers calls other servers on behalf of one.
type labPeers struct {
	*lab
	from string
}

// reach returns another server, or nil if it cannot be reached.
func (l labPeers) reach(id string) *Store {
	l.mu.Lock()
	defer l.mu.Unlock()
	if n := l.nodes[id]; n != nil && (id == l.from || (!n.cut && !l.nodes[l.from].cut)) {
		return n.store
	}
	return nil
}

func (l labPeers) Pledge(ctx context.Context, id string, in *rpc.PledgeRequest) (*rpc.PledgeReply, error) {
	s := l.reach(id)
	if s == nil || l.rand.Float64() < l.loss {
		return nil, errLost
	}
	out, err := s.Bootstrapper().Answer(ctx, in)
	if l.heard != nil {
		l.heard(id, in)
	}
	if l.rand.Float64() < l.loss {
		return nil, errLost
	}
	return out, err
}

func (l labPeers) Stats(_ context.Context, id string) (*rpc.RaftStatsReply, error) {
	if s := l.reach(id); s != nil {
		return s.Members().Stats()
	}
	return nil, errLost
}

func (l labPeers) History(_ context.Context, m lineage.Machine, in *rpc.RaftHistoryRequest) (*rpc.RaftHistoryReply, error) {
	s := l.reach(m.ID)
	switch {
	case s == nil || s.machine() != m:
		return nil, errLost
	case m.ID == l.former:
		return nil, fault.Newf(fault.NotFound, "unknown operation")
	}
	return s.Forks().Answer(in)
}

func (l labPeers) Sum(ctx context.Context, id string, in *rpc.RaftSumRequest) (*rpc.RaftSumReply, error) {
	if s := l.reach(id); s != nil {
		return s.Comparer().Answer(ctx, in)
	}
	return nil, errLost
}

// connect connects or disconnects a server and all others.
func (l *lab) connect(id string, joined bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	n := l.nodes[id]
	n.deaf = !joined
	for _, o := range l.nodes {
		switch {
		case o == n || o.wire == nil:
		case joined:
			o.wire.Connect(raft.ServerAddress(n.addr), n.wire)
			n.wire.Connect(raft.ServerAddress(o.addr), o.wire)
		default:
			o.wire.Disconnect(raft.ServerAddress(n.addr))
			n.wire.Disconnect(raft.ServerAddress(o.addr))
		}
	}
}

// cutBetween disconnects two servers.
func (l *lab) cutBetween(a, b string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	one, two := l.nodes[a], l.nodes[b]
	one.wire.Disconnect(raft.ServerAddress(two.addr))
	two.wire.Disconnect(raft.ServerAddress(one.addr))
}

func (l *lab) leader() *Store {
	for _, id := range l.ids() {
		if s := l.get(id); s != nil && s.IsLeader() && s.VerifyLeader(l.t.Context()) == nil {
			return s
		}
	}
	return nil
}

// settled waits until the cluster has a leader and this number of voters, all with one cluster ID.
func (l *lab) settled(voters int, within time.Duration) *Store {
	l.t.Helper()
	deadline := time.Now().Add(within)
	why := ""
	for time.Now().Before(deadline) {
		if s := l.leader(); s != nil {
			_, servers, err := s.Members().Servers(l.t.Context())
			n := 0
			for _, sv := range servers {
				if sv.Suffrage == raft.Voter {
					n++
				}
			}
			why = fmt.Sprintf("%d voters of %v, %v", n, servers, err)
			if n == voters && l.agreed() {
				return s
			}
		} else {
			why = "no leader"
		}
		time.Sleep(50 * time.Millisecond)
	}
	l.t.Fatalf("not settled within %s: %s", within, why)
	return nil
}

// agreed reports whether all running servers have the same cluster ID.
func (l *lab) agreed() bool {
	known := map[string]bool{}
	for _, id := range l.ids() {
		if s := l.get(id); s != nil {
			known[s.ClusterID()] = true
		}
	}
	delete(known, "")
	if len(known) > 1 {
		l.t.Fatalf("two clusters: %v", known)
	}
	return len(known) == 1
}

func (l *lab) write(n int) error {
	s := l.leader()
	if s == nil {
		return errors.New("no leader")
	}
	ctx, cancel := context.WithTimeout(l.t.Context(), 5*time.Second)
	defer cancel()
	_, err := s.Register(ctx, registration(n))
	return err
}

// has waits until a server has the record n of write.
func (l *lab) has(id string, n int) {
	l.t.Helper()
	for range 600 {
		if s := l.get(id); s != nil {
			if _, ok := s.State().Node(fmt.Sprintf("n%d", n)); ok {
				return
			}
		}
		time.Sleep(50 * time.Millisecond)
	}
	l.t.Fatalf("server %s does not have n%d", id, n)
}

func permutations(ids []string) [][]string {
	if len(ids) <= 1 {
		return [][]string{slices.Clone(ids)}
	}
	var out [][]string
	for i := range ids {
		rest := slices.Concat(ids[:i], ids[i+1:])
		for _, p := range permutations(rest) {
			out = append(out, append([]string{ids[i]}, p...))
		}
	}
	return out
}

// TestFormsInAnyOrder bootstraps three or five servers, of which all or any one has
// bootstrap_expect, started in every order and with lost requests.
func TestFormsInAnyOrder(t *testing.T) {
	for _, ids := range [][]string{{"a", "b", "c"}, {"a", "b", "c", "d", "e"}} {
		orders := permutations(ids)
		for carrier := -1; carrier < len(ids); carrier++ {
			for k, order := range orders {
				if len(ids) == 5 && carrier >= 0 && k%5 != carrier {
					continue // each order of five with one of the carriers is enough
				}
				synctest.Test(t, func(t *testing.T) {
					l := newLab(t, "")
					l.loss = 0.1 // of each direction; an attempt of five needs sixteen
					for i, id := range ids {
						expect := 0
						if carrier == -1 || carrier == i {
							expect = len(ids)
						}
						l.add(id, expect, false)
					}
					for _, id := range order {
						l.start(id)
						time.Sleep(l.upTo(600 * time.Millisecond))
					}
					s := l.settled(len(ids), 15*time.Second)
					if got := s.State().Cluster().Expect; got != len(ids) && carrier == -1 {
						t.Errorf("the state expects %d voters", got)
					}
				})
			}
		}
	}
}

// TestBootstrapThenJoin bootstraps one server, and adds the others.
func TestBootstrapThenJoin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "")
		l.add("a", 0, true)
		l.add("b", 0, false)
		l.add("c", 0, false)
		l.start("b")
		l.start("a")
		l.settled(1, 5*time.Second)
		l.start("c")
		l.settled(3, 15*time.Second)
	})
}

// TestWipedServersDoNotBootstrap checks that two of three servers that have lost their data
// never bootstrap a second cluster beside the one of the third.
func TestWipedServersDoNotBootstrap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "")
		for _, id := range []string{"a", "b", "c"} {
			l.add(id, 3, false)
			l.start(id)
		}
		l.settled(3, 15*time.Second)
		for _, id := range []string{"a", "b"} { // in memory: a restart is a wipe
			l.stop(id)
			l.start(id)
		}
		time.Sleep(time.Minute)
		if l.get("a").ClusterID() != "" || l.leader() != nil {
			t.Errorf("a second cluster was bootstrapped")
		}
	})
}

// TestNewAddresses restarts all servers with new addresses.
func TestNewAddresses(t *testing.T) {
	if harness.Race {
		t.Skip("raft 1.8.0 reads a peer's ID, which never changes, while it writes that peer's new address: the race detector would end the run")
	}
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, dir)
		for _, id := range []string{"a", "b", "c"} {
			l.add(id, 3, false)
			l.start(id)
		}
		s := l.settled(3, 15*time.Second)
		cluster := s.ClusterID()
		if err := l.write(1); err != nil {
			t.Fatal(err)
		}
		for range 2 {
			for _, id := range l.ids() {
				l.stop(id)
			}
			for _, id := range l.ids() {
				l.start(id)
			}
			s = l.settled(3, 15*time.Second)
			if s.ClusterID() != cluster {
				t.Errorf("cluster %s became %s", cluster, s.ClusterID())
			}
		}
		if err := l.write(2); err != nil {
			t.Fatal(err)
		}
		for _, id := range l.ids() {
			l.has(id, 1)
			l.has(id, 2)
		}
		time.Sleep(2 * time.Second)
		_, servers, err := l.leader().Members().Servers(t.Context())
		for _, sv := range servers {
			if string(sv.Address) != l.nodes[string(sv.ID)].addr {
				t.Errorf("%s has the address %s in the configuration, want %s", sv.ID, sv.Address, l.nodes[string(sv.ID)].addr)
			}
		}
		if err != nil {
			t.Error(err)
		}
	})
}

// TestLeaderDies checks that a dead leader is replaced soon, and that reads stay linearizable.
func TestLeaderDies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "")
		for _, id := range []string{"a", "b", "c"} {
			l.add(id, 3, false)
			l.start(id)
		}
		var all []time.Duration
		const deaths = 200 // raft's timeouts are random, and the median of fewer varies by more than the margin
		for range deaths {
			old := l.settled(3, 15*time.Second)
			time.Sleep(l.upTo(2 * time.Second))
			began := time.Now()
			l.stop(old.cfg.NodeID)
			for l.write(1) != nil {
				time.Sleep(10 * time.Millisecond)
			}
			all = append(all, time.Since(began))
			l.start(old.cfg.NodeID)
			l.has(old.cfg.NodeID, 1)
		}
		slices.Sort(all)
		median, worst := all[deaths/2], all[deaths-1]
		if median > time.Second || worst > 2500*time.Millisecond {
			t.Errorf("writes again after %s", all)
		}
		t.Logf("writes again after %s, and %s at worst", median, worst)
	})
}

func TestLeave(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "")
		for _, id := range []string{"a", "b", "c"} {
			l.add(id, 3, false)
			l.start(id)
		}
		old := l.settled(3, 15*time.Second)
		id := old.cfg.NodeID
		began := time.Now()
		l.mu.Lock()
		l.nodes[id].left = true // its intent is known before
		l.mu.Unlock()
		err := old.Members().Leave(t.Context(), func(ctx context.Context) error {
			for {
				if s := l.leader(); s != nil && s != old {
					return s.Members().RemoveServer(ctx, id)
				}
				time.Sleep(10 * time.Millisecond)
			}
		})
		if err != nil {
			t.Fatal(err)
		}
		if took := time.Since(began); took > time.Second {
			t.Errorf("left after %s", took)
		}
		l.stop(id)
		l.settled(2, time.Second)
		if err := l.write(1); err != nil {
			t.Error(err)
		}
	})
}

// TestSharedLevel checks that no command is written that another server of the cluster does not
// know.
func TestSharedLevel(t *testing.T) {
	members := []raft.Server{{ID: "a"}, {ID: "b"}, {ID: "c", Suffrage: raft.Nonvoter}}
	for _, tt := range []struct {
		name string
		pool []Candidate
		want capability.Level
	}{
		{"alone", nil, 5},
		{"newer than this one", []Candidate{{ID: "b", Level: 7}}, 5},
		{"older", []Candidate{{ID: "b", Level: 4}, {ID: "c", Level: 5}}, 4},
		{"one that will have a vote is older", []Candidate{{ID: "b", Level: 5}, {ID: "c", Level: 2}}, 2},
		{"not told", []Candidate{{ID: "b"}}, capability.First},
		{"failed, and will be back", []Candidate{{ID: "b", Level: 3, Status: "failed"}}, 3},
		{"left", []Candidate{{ID: "b", Level: 3, Status: "left"}}, 5},
		{"no member of the cluster", []Candidate{{ID: "d", Level: 1}}, 5},
		{"itself, before the pool knows", []Candidate{{ID: "a"}}, 5},
	} {
		if got := sharedLevel(5, "a", members, tt.pool); got != tt.want {
			t.Errorf("%s: level %d, want %d", tt.name, got, tt.want)
		}
	}
}
