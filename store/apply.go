package store

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"consul.internal/internal/deadline"
	"consul.internal/internal/fault"
	"consul.internal/internal/version"
	"consul.internal/model/capability"
	"consul.internal/model/catalog"
	"consul.internal/model/history"
	"consul.internal/store/fsm"
)

// enqueueTimeout is the longest a write waits for room in raft's queue.
const enqueueTimeout = 10 * time.Second

// Register registers a node, a service and checks. It returns the index of the log entry.
func (s *Store) Register(ctx context.Context, r *catalog.Registration) (uint64, error) {
	if err := s.state.CheckNode(r.If); err != nil { // the command checks it again, but this keeps the log short
		return 0, err
	}
	_, index, err := s.apply(ctx, fsm.TypeRegister, r)
	return index, err
}

// Deregister removes a node, service or check from the catalog. It returns the index of the log
// entry.
func (s *Store) Deregister(ctx context.Context, d *catalog.Deregistration) (uint64, error) {
	if err := s.state.CheckNode(d.If); err != nil { // as in Register
		return 0, err
	}
	_, index, err := s.apply(ctx, fsm.TypeDeregister, d)
	return index, err
}

// Apply appends a command to the raft log of s, waits until it is applied, and returns its result
// and index. It works only on the leader.
func Apply(ctx context.Context, s *Store, t fsm.Type, body any) (any, uint64, error) {
	return s.apply(ctx, t, body)
}

// apply writes a command to the log, waits until it is committed and applied, and returns its
// result and index. It works only on the leader; other servers return fault.NotLeader or
// fault.NoLeader. With fault.Unknown the command may or may not be applied later.
func (s *Store) apply(ctx context.Context, t fsm.Type, body any) (any, uint64, error) {
	return s.applyAtLeast(ctx, capability.First, t, body)
}

// applyAtLeast is like apply, but assumes that all servers support the given capability level. The caller must have verified this,
// or the stored data must already require that level.
func (s *Store) applyAtLeast(ctx context.Context, shared capability.Level, t fsm.Type, body any) (any, uint64, error) {
	if !s.IsLeader() {
		return nil, 0, s.notLeader()
	}
	if err := s.noteWrite(t, body); err != nil {
		return nil, 0, err
	}
	var now int64
	if t.ChangesHealth() && s.state.UsesWarmup() {
		now = time.Now().UnixMilli()
	}
	if now != 0 || max(s.fsm.LevelFor(t, body), s.fsm.NewestField(t)) > shared {
		// The command may use features above the assumed capability level, so look up the level that all servers support.
		shared = max(shared, s.sharedLevel())
	}
	body, left, err := s.fsm.Trim(body, shared)
	if err != nil {
		return nil, 0, fault.With(fault.Invalid, err)
	}
	if len(left) > 0 && shared.IsUnsupported() && t.HasRevisions() { // a forwarded zone, for example, would become an empty one
		return nil, 0, fault.Newf(fault.Conflict, "a server cannot store this change: %s", version.UpgradeAdvice)
	}
	if len(left) > 0 {
		s.logger.Warn("left fields out of a write, because some servers run a version that does not know them; "+
			"repeat the write after the upgrade",
			zap.Strings("fields", left))
	}
	cmd, err := s.fsm.EncodeStamped(t, body, shared, now, s.stamp(ctx, t))
	if err != nil {
		return nil, 0, err
	}
	if t.HasRevisions() {
		done, err := s.admitRevision(ctx)
		if err != nil {
			return nil, 0, err
		}
		defer done()
	}
	wait := enqueueTimeout
	if at, _, ok := deadline.Of(ctx); ok {
		wait = min(wait, time.Until(at))
	}
	if wait <= 0 || ctx.Err() != nil {
		return nil, 0, fault.With(fault.Unavailable, context.DeadlineExceeded)
	}
	n, err := s.running()
	if err != nil {
		return nil, 0, err
	}
	if n.stopping.Load() || !s.writes.TryRLock() {
		return nil, 0, fault.Newf(fault.NoLeader, "No cluster leader")
	}
	f := n.Apply(cmd, wait)
	s.writes.RUnlock()
	if err := s.await(ctx, n, f); err != nil {
		return nil, 0, s.classify(err)
	}
	r, ok := f.Response().(fsm.Result)
	if !ok {
		return nil, 0, fault.Newf(fault.Unknown, "bug: raft returned %T instead of the result of a write; please report this", f.Response())
	}
	s.state.History().Attribute(f.Index(), history.AuthorOf(ctx))
	return r.Value, f.Index(), r.Err
}

// AnnounceCommit makes the followers apply the committed entries at once, because a caller waits for one of them there.
func (s *Store) AnnounceCommit() {
	n := s.node.Load()
	if n == nil {
		return
	}
	n.transport.AnnounceCommit(func() (term, index uint64) {
		term, index = n.CurrentTerm(), n.CommitIndex()
		if n.State() != raft.Leader || n.CurrentTerm() != term { // the index may be that of a successor's log
			return 0, 0
		}
		return term, index
	})
}

// HasID reports whether id is this server's node ID.
func (s *Store) HasID(id string) bool { return id == s.cfg.NodeID }

// levelTTL is how long the result of sharedLevel is cached.
const levelTTL = time.Second

type cachedLevel struct {
	level capability.Level
	until time.Time
}

// sharedLevel returns the highest capability level that all servers support. The result is cached.
func (s *Store) sharedLevel() capability.Level {
	now := time.Now()
	if l := s.level.Load(); l != nil && now.Before(l.until) {
		return l.level
	}
	l := &cachedLevel{s.readSharedLevel(), now.Add(levelTTL)}
	s.level.Store(l)
	return l.level
}

func (s *Store) readSharedLevel() capability.Level {
	n := s.node.Load()
	if n == nil {
		return capability.Latest
	}
	f := n.GetConfiguration() // answered from memory
	if f.Error() != nil {
		return capability.Latest
	}
	return sharedLevel(capability.Latest, s.cfg.NodeID, f.Configuration().Servers, s.deps.Pool())
}

// sharedLevel returns the highest capability level that all raft members support. own and self are the local server's level and ID.
// Members missing from the gossip pool are ignored, because their unknown level would block newer commands forever.
func sharedLevel(own capability.Level, self string, members []raft.Server, pool []Candidate) capability.Level {
	for _, c := range pool {
		in := slices.ContainsFunc(members, func(sv raft.Server) bool { return string(sv.ID) == c.ID })
		if in && c.ID != self && c.Status != "left" {
			own = min(own, max(c.Level, capability.First))
		}
	}
	return own
}

// classify maps a raft error to an error with the appropriate fault kind.
func (s *Store) classify(err error) error {
	s.transfers.noteRefusal(err)
	switch {
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return s.notLeader()
	case errors.Is(err, raft.ErrEnqueueTimeout):
		return fault.Newf(fault.Unavailable,
			"the write was refused, because too many others wait for the raft log; try again later: %w", err)
	case fault.Of(err) != "":
		return err
	default:
		// After raft.ErrLeadershipLost, ErrAbortedByRestore, ErrRaftShutdown, a disk error or the
		// like, the entry may still have reached other servers.
		return fault.Because(fault.UnconfirmedWrite,
			fault.Newf(fault.Unknown, "the write may or may not have happened, so read the data before repeating it: %w", err))
	}
}

func (s *Store) notLeader() error {
	if s.LeaderAddr() == "" || s.IsLeader() {
		return fault.Newf(fault.NoLeader, "No cluster leader")
	}
	return fault.Newf(fault.NotLeader, "this server is not the leader, which must handle this request; try again")
}
