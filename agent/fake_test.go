package agent

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fxamacker/cbor/v2"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"consul.internal/agent/tokens"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/definition"
	"consul.internal/rpc"
	"consul.internal/test/harness"
)

// servers is an rpc.Caller with a catalog and a log of writes.
type servers struct {
	start time.Time

	mu       sync.Mutex
	err      error            // returned by every call if set
	index    uint64           // of the last change
	synced   int              // calls of Catalog.Sync
	slow     time.Duration    // duration of each of them
	deny     map[string]error // by service or check ID, or "token:" and the token
	node     *catalog.Node
	services map[string]*catalog.Service
	checks   map[string]*catalog.Check
	other    map[string]*catalog.Check // checks of the node "other"
	emptied  bool                      // "other" has no service any more
	// Indexes of the checks and services of "other".
	checksAt, servicesAt mark
	replyLimit           int   // if set, the servers ignore pages as release 0.8.0 does, and fail on a reply with more checks
	refuseNode           error // returned for a write of the node itself
	hidden               bool  // reads omit the node, as they do for a token without rights
	calls                []string
	ended                []string // checks that were written as critical without grace, which ends their sessions
	committed            func()   // optional; called with mu held after each change of Catalog.Sync
}

// mark is an index whose changes can be awaited.
type mark struct {
	index uint64
	bell  chan struct{}
}

func newMark() mark { return mark{1, make(chan struct{})} }

func (m *mark) move(to uint64) {
	m.index = to
	close(m.bell)
	m.bell = make(chan struct{})
}

func newServers() *servers {
	return &servers{start: time.Now(), services: map[string]*catalog.Service{}, checks: map[string]*catalog.Check{},
		other: map[string]*catalog.Check{}, deny: map[string]error{}, checksAt: newMark(), servicesAt: newMark()}
}

func (s *servers) fail(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.err = err
}

func (s *servers) note(format string, args ...any) {
	s.calls = append(s.calls, fmt.Sprintf("%s ", time.Since(s.start))+fmt.Sprintf(format, args...))
}

// take returns the writes since the last call.
func (s *servers) take() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := s.calls
	s.calls = nil
	return out
}

// holds lists the catalog's content: "service web", "check x=critical".
func (s *servers) holds() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	var out []string
	for _, id := range slices.Sorted(maps.Keys(s.services)) {
		out = append(out, "service "+id)
	}
	for _, id := range slices.Sorted(maps.Keys(s.checks)) {
		out = append(out, "check "+id+"="+string(s.checks[id].Status))
	}
	return out
}

// check returns a check of the catalog.
func (s *servers) check(id string) *catalog.Check {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.checks[id]
}

func (s *servers) service(id string) *catalog.Service {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.services[id]
}

func (s *servers) self() *catalog.Node {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.node
}

func (s *servers) Call(ctx context.Context, method string, in, out any) error {
	s.mu.Lock()
	slow := s.slow
	s.mu.Unlock()
	if method == rpc.CatalogSync.Name && slow > 0 {
		select {
		case <-time.After(slow):
		case <-ctx.Done():
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err != nil {
		s.note("failed %s", method)
		return s.err
	}
	switch in := in.(type) {
	case *rpc.SyncRequest:
		if data, _ := cbor.Marshal(in); len(data) > 4<<20 {
			return fault.Newf(fault.Invalid, "the request has %d bytes", len(data))
		}
		reply := out.(*rpc.SyncReply)
		reply.Results = make([]rpc.SyncResult, len(in.Changes))
		for _, registers := range []bool{false, true} { // the servers commit the deregistrations of a call first
			for i, c := range in.Changes {
				if (c.Register != nil) == registers {
					reply.Results[i] = rpc.NewSyncResult(s.commit(c, reply))
				}
			}
		}
		s.synced++
		return nil
	case *rpc.RegisterRequest:
		return s.register(in)
	case *rpc.NodeRequest:
		return s.read(ctx, method, in, out)
	}
	return fault.Newf(fault.Invalid, "method %s is not known", method)
}

// commit applies one change of a call.
func (s *servers) commit(c rpc.SyncChange, reply *rpc.SyncReply) (err error) {
	if c.Register != nil {
		err = s.register(c.Register)
	} else {
		err = s.deregister(c.Deregister)
	}
	if err != nil {
		return err
	}
	s.index++
	reply.Index = s.index
	if s.committed != nil {
		s.committed()
	}
	return nil
}

func (s *servers) deregister(in *rpc.DeregisterRequest) error {
	if err := s.refusal(in.Token, in.ServiceID+in.CheckID); err != nil {
		return err
	}
	s.note("deregister %s%s", in.ServiceID, in.CheckID)
	delete(s.services, in.ServiceID)
	s.deleteCheck(in.CheckID)
	maps.DeleteFunc(s.checks, func(_ string, c *catalog.Check) bool { return in.ServiceID != "" && c.ServiceID == in.ServiceID })
	return nil
}

// deleteCheck deletes a check. Like the catalog, it ignores the case of the ID.
func (s *servers) deleteCheck(id string) {
	maps.DeleteFunc(s.checks, func(other string, _ *catalog.Check) bool { return strings.EqualFold(id, other) })
}

// refusal returns the error for changing a service or check, at all or with a token.
func (s *servers) refusal(token, id string) error {
	if err := s.deny["token:"+token]; err != nil {
		return err
	}
	return s.deny[id]
}

func (s *servers) register(in *rpc.RegisterRequest) error {
	if !in.SkipNodeUpdate && s.refuseNode != nil {
		return s.refuseNode
	}
	var what []string
	if in.Service != nil {
		if err := s.refusal(in.Token, in.Service.ID); err != nil {
			return err
		}
		what = append(what, in.Service.ID)
	}
	for _, c := range in.Checks {
		if err := s.refusal(in.Token, c.CheckID); err != nil {
			return err
		}
		what = append(what, c.CheckID+"="+string(c.Status))
	}
	if !in.SkipNodeUpdate || s.node == nil {
		s.node = in.Node
	}
	if !in.SkipNodeUpdate {
		what = append(what, "node")
	}
	if in.Token != "" {
		what = append(what, "token:"+in.Token)
	}
	if in.Service != nil {
		s.services[in.Service.ID] = in.Service
	}
	for _, c := range in.Checks {
		if s.checks[c.CheckID] == nil {
			s.deleteCheck(c.CheckID)
		}
		s.checks[c.CheckID] = c
		if c.Status == catalog.Critical && !slices.Contains(in.Grace, c.CheckID) {
			s.ended = append(s.ended, c.CheckID)
		}
	}
	s.note("register %s", strings.Join(what, " "))
	return nil
}

func (s *servers) read(ctx context.Context, method string, in *rpc.NodeRequest, out any) error {
	if s.hidden {
		return nil
	}
	m := &s.checksAt
	if method == rpc.CatalogNode.Name {
		m = &s.servicesAt
	}
	if in.Node == "other" && in.MinIndex >= m.index {
		bell := m.bell
		s.mu.Unlock()
		select {
		case <-bell:
		case <-ctx.Done():
		}
		s.mu.Lock()
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
	switch out := out.(type) {
	case *rpc.NodeReply:
		out.Node = s.node
		if in.Node == "other" {
			out.Node, out.Index = &catalog.Node{Name: "other"}, m.index
			if !s.emptied {
				out.Services = []*catalog.Service{{ID: "db"}}
			}
			return nil
		}
		for _, id := range slices.Sorted(maps.Keys(s.services)) {
			out.Services = append(out.Services, s.services[id])
		}
		out.Services, out.Next = rpc.Paged(in.Entries, out.Services, func(s *catalog.Service) string { return s.ID }, (*catalog.Service).WireSize)
	case *rpc.ChecksReply:
		from := s.checks
		if in.Node == "other" {
			from, out.Index = s.other, m.index
		}
		for _, id := range slices.Sorted(maps.Keys(from)) {
			out.Checks = append(out.Checks, from[id])
		}
		if s.replyLimit == 0 {
			out.Checks, out.Next = rpc.Paged(in.Entries, out.Checks, func(c *catalog.Check) string { return c.CheckID }, (*catalog.Check).WireSize)
		}
		if len(out.Checks) > cmp.Or(s.replyLimit, 2000) {
			return fault.Newf(fault.Invalid, "the reply is too large")
		}
	default:
		return fmt.Errorf("%s into %T", method, out)
	}
	return nil
}

func (s *servers) setOther(checks ...*catalog.Check) {
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.other)
	for _, c := range checks {
		s.other[c.CheckID] = c
	}
	s.checksAt.move(max(s.checksAt.index, s.servicesAt.index) + 1)
}

// emptyOther removes the service of "other", but no check.
func (s *servers) emptyOther() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.emptied = true
	s.servicesAt.move(max(s.checksAt.index, s.servicesAt.index) + 1)
}

// testConfig returns the configuration of a node "n1" that persists nothing.
func testConfig() Config {
	cfg := DefaultConfig()
	cfg.NodeName, cfg.NodeID, cfg.Address, cfg.Version = "n1", "id-1", "10.0.0.1", "1.21.0"
	cfg.EnableScriptChecks = true
	return cfg
}

type testLocal struct {
	*Local
	t    *testing.T
	logs *observer.ObservedLogs
}

// open returns an open Local, which the test closes at its end at the latest.
func open(t *testing.T, s *servers, cfg Config, change ...func(*Deps)) *testLocal {
	t.Helper()
	core, logs := observer.New(zap.DebugLevel)
	deps := withStubs(Deps{Caller: s, Logger: zap.New(core), Rand: func(n int64) int64 { return n / 2 }})
	for _, c := range change {
		c(&deps)
	}
	l, err := New(cfg, deps)
	if err != nil {
		t.Fatal(err)
	}
	out := &testLocal{l, t, logs}
	t.Cleanup(out.close)
	if err := l.Open(context.Background()); err != nil {
		t.Fatal(err)
	}
	return out
}

func (l *testLocal) close() {
	if err := l.Close(); err != nil {
		l.t.Error(err)
	}
}

func (l *testLocal) logged(message string) int { return l.logs.FilterMessage(message).Len() }

// service registers a service from JSON.
func (l *testLocal) service(body string) {
	l.t.Helper()
	def, err := definition.DecodeService(strings.NewReader(body))
	if err == nil {
		err = l.RegisterService(context.Background(), def, RegisterOptions{})
	}
	if err != nil {
		l.t.Fatal(err)
	}
}

func (l *testLocal) check(body string) {
	l.t.Helper()
	def, err := definition.DecodeCheck(strings.NewReader(body))
	if err == nil {
		err = l.RegisterCheck(context.Background(), def)
	}
	if err != nil {
		l.t.Fatal(err)
	}
}

func (l *testLocal) ttl(id string, status catalog.Status, output string) {
	l.t.Helper()
	if err := l.UpdateTTL(context.Background(), id, status, output); err != nil {
		l.t.Fatal(err)
	}
}

func want(t *testing.T, what string, got []string, wanted ...string) {
	t.Helper()
	if !slices.Equal(got, wanted) {
		t.Errorf("%s\n%q\nwant\n%q", what, got, wanted)
	}
}

// states lists the checks as "id=status output".
func (l *testLocal) states() []string {
	all := l.Checks()
	var out []string
	for _, id := range slices.Sorted(maps.Keys(all)) {
		out = append(out, strings.TrimSpace(id+"="+string(all[id].Status)+" "+all[id].Output))
	}
	return out
}

func ttlCheck(id string, ttl time.Duration) definition.Check {
	return definition.Check{ID: id, Name: id, TTL: ttl}
}

// withStubs fills the dependencies that a test has left out.
func withStubs(d Deps) Deps {
	return *harness.Fill(&d, &Deps{
		Logger:      zap.NewNop(),
		Tokens:      new(tokens.Store),
		ClusterSize: func() int { return 1 },
		Reachable:   func(context.Context) bool { return true },
		HasLeader:   func() bool { return false },
		Node:        func(context.Context) (*catalog.Node, bool) { return nil, false },
		IDHolder:    func(context.Context, netip.Addr) string { return "" },
		Shown:       func(context.Context, uint64) error { return nil },
	})
}
