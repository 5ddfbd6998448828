package store

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"
	"golang.org/x/sync/semaphore"

	"consul.internal/internal/boottime"
	"consul.internal/internal/fault"
	"consul.internal/internal/logx"
	"consul.internal/internal/metrics"
	"consul.internal/internal/sleep"
	"consul.internal/internal/tasks"
	"consul.internal/model/changefeed"
	"consul.internal/model/history"
	"consul.internal/rpc"
	"consul.internal/store/checkpoint"
	"consul.internal/store/disklog"
	"consul.internal/store/fsm"
	"consul.internal/store/state"
	"consul.internal/store/transport"
)

// ServerID is a server's node ID. The alias lets callers fill in Deps without importing raft.
type ServerID = raft.ServerID

type Deps struct {
	// Logger is the server's logger. raft logs to a child logger named "raft".
	Logger *zap.Logger
	// Transport carries raft messages between servers. The store closes it.
	Transport raft.Transport
	// Feed receives every catalog change in order and must return quickly.
	Feed func(changefeed.Batch)
	// Clock measures the age of the state and the read lease; nil means the system clock.
	Clock boottime.Clock
	// WallClock gives a leader's new log entries their time; nil means the system clock.
	WallClock func() time.Time
	// Address looks up a server's current address in the gossip pool. If it finds none, the
	// address in raft's configuration is used.
	Address func(id raft.ServerID) (string, bool)
	// Pool returns all servers of the datacenter, this one included, whatever their status.
	Pool func() []Candidate
	// Outsiders returns the running servers of other clusters that have lately tried to join the pool.
	Outsiders func(context.Context) []Candidate
	// MemberName returns the name of the gossip member with a node ID, whatever its role and status, or "".
	MemberName func(id string) string
	// Peers makes RPCs to the other servers.
	Peers Peers
	// Demote asks the leader to demote this server to a non-voter.
	Demote func(context.Context, *rpc.RaftDemoteRequest) (*rpc.RaftDemoteReply, error)
	// Forget removes a failed server from the gossip pool after autopilot has removed it from
	// raft.
	Forget func(Candidate)
	// Metrics receives the store's metrics, such as those of the on-disk log.
	Metrics *metrics.Registry
}

// Store is one server's replica of the datacenter's state.
type Store struct {
	editingRemoved chan struct{} // held during a change of state.Cluster.Removed

	cfg    Config
	deps   Deps
	logger *zap.Logger
	state  *state.State
	fsm    *fsm.FSM

	node        atomic.Pointer[node] // nil while raft is not running
	disk        *disk                // nil for an in-memory store
	nonCommands *disklog.NonCommands
	gate        *disklog.Gate
	saving      chan struct{} // held from taking a snapshot until it is open
	restoring   chan struct{} // held during a restore
	changing    chan struct{} // held during a change of membership; see Members.beginChange
	leaving     atomic.Bool   // set by Members.Leave
	writes      sync.RWMutex  // write-locked by restoreOwnState to reject writes
	emptied     chan struct{} // signals that raft has deleted its whole log

	failed       chan error
	ctx          context.Context // cancelled when the store closes
	cancel       context.CancelFunc
	stopped      chan struct{} // closed once raft has shut down
	closeOnce    sync.Once
	tasks        tasks.Group
	leadership   leadership
	lease        *lease
	rejoin       rejoin
	lineage      ownLineage
	forks        *Forks
	progress     progress
	level        atomic.Pointer[cachedLevel]
	rounds       rounds
	transfers    transfers
	bootstrapper *Bootstrapper
	survivors    survivors
	unused       unusedMark
	autopilot    *Autopilot
	comparer     *checkpoint.Comparer

	revising *semaphore.Weighted // see admitRevision

	marked  atomic.Uint64 // the commit index that markCommits has saved
	markNow chan struct{} // ends its delay; capacity 1
}

// node is a running raft instance together with its stores and transport.
type node struct {
	*raft.Raft
	fsm       *orderedFSM
	logs      raft.LogStore // with the cache
	stable    raft.StableStore
	snapshots raft.SnapshotStore
	transport *transport.Guard
	deps      raftDeps
	futures   atomic.Int64  // number of raft futures still pending
	stopping  atomic.Bool   // set by stop; rejects new writes and leadership confirmations
	notify    chan bool     // raft's NotifyCh: receives leadership changes
	gone      chan struct{} // closed when the store replaces this raft instance (see orphan.go and restart.go)
	watched   chan struct{} // closed when this instance's leader tasks have ended for good
}

// servers returns raft's latest configuration, which raft answers from memory.
func (n *node) servers() []raft.Server { return n.GetConfiguration().Configuration().Servers }

// hasLeader reports whether raft knows a leader, even if this server does not act on that.
func (n *node) hasLeader() bool {
	_, id := n.LeaderWithID()
	return id != ""
}

// retire stops raft and the leader tasks, but leaves the transport open for the next raft instance.
func (n *node) retire() error {
	n.transport.KeepTransport()
	close(n.gone)
	err := n.stop()
	<-n.watched
	return err
}

// stop shuts down raft and the transport, and waits for them. It first gives raft a moment to complete pending futures, because
// raft never completes futures that are still queued at shutdown.
func (n *node) stop() error {
	const pause, pauses = time.Millisecond, 100
	n.stopping.Store(true)
	for range pauses {
		sleep.For(context.Background(), pause) // sleep first: a request may have just passed its check of n.stopping
		if n.futures.Load() == 0 {
			break
		}
	}
	f := n.Shutdown()
	n.transport.ClosePipelines()
	return f.Error()
}

// New validates cfg and creates a Store. Nothing is read or started until Open.
func New(cfg Config, deps Deps) (*Store, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	if cfg.segmentSize == 0 {
		cfg.segmentSize = segmentSize
	}
	s := &Store{
		editingRemoved: make(chan struct{}, 1),
		cfg:            cfg, deps: deps, logger: deps.Logger, state: state.New(deps.Feed),
		nonCommands: &disklog.NonCommands{}, failed: make(chan error, 1), stopped: make(chan struct{}), gate: disklog.NewGate(deps.Logger),
		saving: make(chan struct{}, 1), restoring: make(chan struct{}, 1), emptied: make(chan struct{}, 1),
		changing: make(chan struct{}, 1), markNow: make(chan struct{}, 1),
	}
	s.state.KeepHistory(history.New(time.Now))
	s.revising = semaphore.NewWeighted(allWriters)
	s.ctx, s.cancel = context.WithCancel(context.Background())
	var err error
	if s.fsm, err = fsm.New(s.state, s.fail); err != nil {
		return nil, err
	}
	s.fsm.OnRewind(s.onRewound)
	s.leadership.init(s)
	s.lease = newLease(s)
	s.rejoin.s, s.lineage.s, s.forks = s, s, newForks(s)
	s.transfers.suspected = make(chan struct{}, 1)
	s.survivors.s = s
	s.bootstrapper, s.autopilot, s.comparer = newBootstrapper(s), newAutopilot(s), newComparer(s)
	return s, nil
}

// State returns the replicated state, for reading.
func (s *Store) State() *state.State { return s.state }

// Failed returns a channel that delivers the first fatal error, such as an unsupported log entry or
// disk corruption. The receiver must then close the store; writes fail in the meantime.
func (s *Store) Failed() <-chan error { return s.failed }

func (s *Store) fail(err error) {
	select {
	case s.failed <- err:
	default: // keep only the first error
	}
}

// Bootstrapper returns the component that forms a new cluster with the other servers.
func (s *Store) Bootstrapper() *Bootstrapper { return s.bootstrapper }

// Forks returns the component that notices and ends a second history of the data.
func (s *Store) Forks() *Forks { return s.forks }

// Members returns a handle for inspecting and changing raft membership.
func (s *Store) Members() Members { return Members{s} }

// Autopilot returns the component that promotes new servers and removes dead ones.
func (s *Store) Autopilot() *Autopilot { return s.autopilot }

// Open replays the data on disk and starts raft. When it returns, State reflects every entry that
// this server knows to be committed; Ready waits for the rest. If the data is corrupt and there are
// other servers, Open returns without starting raft, and the server repairs itself in the
// background. On a full disk it also returns without raft, which starts when there is space.
func (s *Store) Open(ctx context.Context) (err error) {
	defer func() {
		if err != nil {
			err = errors.Join(err, s.Close())
		}
	}()
	rc := s.cfg.raft()
	rc.Logger = &sparingLog{Logger: logx.HCLog(s.logger.Named("raft"))}
	d := newGuard(s)
	s.tasks.Go(s.watchTransfers)
	s.tasks.Go(s.watchInstalls)
	s.tasks.Go(s.forks.run)
	if s.cfg.DataDir == "" {
		mem := disklog.Memory{InmemStore: raft.NewInmemStore(), NonCommands: s.nonCommands}
		f := raftDeps{rc: rc, logs: mem, stable: mem, snaps: raft.NewInmemSnapshotStore(), transport: d}
		return s.start(f, replayResult{})
	}
	s.disk = &disk{
		dir: filepath.Join(s.cfg.DataDir, "raft"), nodeID: rc.LocalID, segmentSize: s.cfg.segmentSize, fsm: s.fsm, state: s.state,
		logger: s.logger, gate: s.gate, run: s.tasks.Go, closing: s.ctx.Done(),
		faults: s.cfg.DiskFaults, metrics: s.deps.Metrics, truncated: s.onTruncated, emptied: s.noteEmptied,
	}
	journal := s.openHealthJournal()
	known, err := s.disk.open(ctx)
	if err == nil {
		err = s.bootstrapper.load(s.disk.dir)
	}
	f := raftDeps{disk: s.disk, rc: rc, transport: d}
	s.tasks.Go(s.saveRemovals)
	if err == nil || disklog.IsDamage(err) { // otherwise another process may own the directory
		s.tasks.Go(func() { s.keepSaved("the latest changes of health", journal.path, journal.log.Changed(), journal.save) })
	}
	if err == nil {
		s.loadRemovals()
		return s.startUnlessRecovering(ctx, f.withDisk(s.disk), known)
	}
	if err := s.repair(f, err); err != nil {
		return err
	}
	s.tasks.Go(s.afterStart)
	return nil
}

// afterStart waits for any rejoin after a long downtime to finish, then keeps lastSeen up to date until the store closes. It runs
// only for on-disk stores.
func (s *Store) afterStart() {
	s.rejoin.run()
	s.saveLastSeen() // only after the rejoin, so that a restart during the rejoin still sees the long downtime
}

// newGuard wraps Deps.Transport in the guarded transport that raft uses.
func newGuard(s *Store) *transport.Guard {
	return transport.NewGuard(transport.Config{
		Transport: s.deps.Transport, Gate: s.gate, Address: s.forks.address,
		Votes: s.handleVote, Run: s.tasks.Go, Elections: s.lease,
		Redial: s.awaitsFollower, CheckVote: s.checkVote, Committed: s.noteCommitted, Matched: s.matched,
		Clock: s.deps.Clock, Outdated: s.isOutdated, Histories: s.forks,
	})
}

func (s *Store) checkVote(lastTerm uint64) error {
	return errors.Join(s.rejoin.checkVote(lastTerm), s.forks.checkFloor(lastTerm))
}

func (s *Store) handleVote(call raft.RPC, hand func(raft.RPC)) {
	s.forks.holdVote(call, func() { s.bootstrapper.handleVote(call, hand) })
}

// start starts raft from the replayed data.
func (s *Store) start(f raftDeps, known replayResult) (err error) {
	d := f.transport.(*transport.Guard)
	if s.disk != nil {
		s.nonCommands = s.disk.log.NonCommands()
		if known, err = s.recoverPeers(f, known); err != nil {
			return err
		}
		if err := s.disk.checkMember(known, d.LocalAddr()); err != nil {
			return err
		}
		if err := s.rejoin.open(known.config); err != nil {
			return err
		}
		s.forks.loadDropped()
	}
	if err := s.forks.stop.load(); err != nil {
		return err
	}
	s.lineage.reset(known)
	if s.disk != nil && known.last == 0 {
		if m, found := readSavedMembers(s.disk.dir); (found && m.others(s.cfg.NodeID) > 0) || s.forks.dropped.Load() != nil {
			// The data were deleted, but this server belongs to a cluster, so it must not bootstrap one.
			s.cfg.Bootstrap, s.cfg.Expect = false, 0
		}
	}
	archive, err := s.openSeed(known.last)
	if err != nil {
		return err
	}
	if s.cfg.Expect > 1 {
		s.bootstrapper.seed.Store(archive)
	}
	if err := s.openUnusedMark(known.last == 0, archive != nil); err != nil {
		return err
	}
	traced := f
	traced.logs = tracedLog{f.logs, &s.lineage} // a bootstrap writes the first entry
	id, err := traced.initCluster(s.state.Cluster().ID, s.cfg.Bootstrap, archive != nil, known.last)
	if err != nil {
		return err
	}
	if id == "" && known.last > 0 {
		id = s.bootstrapper.ClusterID() // bootstrapped, but stopped before the ID was in the log
	}
	s.leadership.setClusterID(id)
	s.bootstrapper.startedEmpty.Store(known.last == 0)
	if s.disk != nil {
		if err := s.disk.log.Start(s.ctx.Done(), s.fail, s.fsm.Applied); err != nil {
			return err
		}
	}
	if known.last > 0 {
		s.lease.extendPromise() // this server may have acknowledged a heartbeat just before it stopped
	}
	s.forks.askBeforeVoting(voterIDs(known.config.Servers))
	n, err := s.newNode(f, known.resumeAt)
	if err != nil {
		return err
	}
	if archive != nil && s.cfg.Bootstrap {
		if err := s.installSeed(n, archive, id, f.alone()); err != nil {
			return err
		}
	}
	s.runNode(n, known.resumeAt)
	if n.LastIndex() == 0 { // also without bootstrap_expect, because the coordinator may choose this server as a founder
		s.tasks.Go(func() { s.survivors.run(n) })
	}
	if s.cfg.Expect > 1 {
		s.tasks.Go(func() { s.bootstrapper.run(f) })
	}
	return nil
}

// newNode creates the store's raft instance. The instance receives no messages until runNode is called.
func (s *Store) newNode(f raftDeps, at resumePoint) (*node, error) {
	d := f.transport.(*transport.Guard)
	cached, err := raft.NewLogCache(cachedEntries, d.Watch(s.withWallClock(tracedLog{f.logs, &s.lineage})))
	if err != nil {
		return nil, err
	}
	notify := make(chan bool, 16) // large enough that leadership changes never block raft
	f.rc = new(*f.rc)
	f.rc.NotifyCh = notify
	logs, snaps := at.resume(f.rc, cached, f.snaps)
	ordered := newOrderedFSM(s.fsm)
	rc := *f.rc
	rc.Logger = orderedLog{rc.Logger, ordered}
	r, err := raft.NewRaft(&rc, ordered, logs, f.stable, snaps, d)
	if err != nil {
		return nil, fmt.Errorf("could not start raft: %w", err)
	}
	n := &node{
		Raft: r, fsm: ordered, logs: cached, stable: f.stable, snapshots: f.snaps, transport: d, deps: f,
		notify: notify, gone: make(chan struct{}), watched: make(chan struct{}),
	}
	s.node.Store(n)
	return n, nil
}

// runNode lets n receive messages, and starts the background tasks that run for n's lifetime.
func (s *Store) runNode(n *node, at resumePoint) {
	n.transport.Open()
	observations := make(chan raft.Observation, 16) // leader changes; a lost one would only cost a log line
	observer := raft.NewObserver(observations, false, func(o *raft.Observation) bool {
		_, ok := o.Data.(raft.LeaderObservation)
		return ok
	})
	n.RegisterObserver(observer)
	watching := s.tasks.Go(func() {
		defer close(n.watched)
		defer n.DeregisterObserver(observer)
		s.leadership.watch(n.notify, observations, n.gone)
	})
	if !watching {
		close(n.watched)
	}
	if !s.cfg.slowElection {
		s.tasks.Go(func() { electSingle(n, n.deps.rc.LocalID, s.logger) })
	}
	s.tasks.Go(func() { s.expediteElection(n, n.deps.rc.HeartbeatTimeout) })
	if s.disk != nil {
		s.tasks.Go(func() { s.takeSnapshots(n, at.snap.Index) })
		mark := s.disk.mark
		s.tasks.Go(func() { s.markCommits(n, mark) })
		s.tasks.Go(func() { s.saveMembers(n) })
	}
}

// Close stops raft and closes all files. It may be called more than once.
func (s *Store) Close() error {
	var errs []error
	s.closeOnce.Do(func() {
		s.cancel()
		s.tasks.Stop() // refuse new tasks first: a repair may have just started raft
		n := s.node.Load()
		if n != nil {
			errs = append(errs, n.stop()) // also closes the transport
		}
		if c, ok := s.deps.Transport.(raft.WithClose); ok && (n == nil || n.transport.KeepsTransport()) {
			errs = append(errs, c.Close())
		}
		close(s.stopped)
		s.tasks.Wait()
		errs = append(errs, s.disk.close())
	})
	return errors.Join(errs...)
}

// running returns the raft node, or a fault.NoLeader error if raft is not running.
func (s *Store) running() (*node, error) {
	if n := s.node.Load(); n != nil {
		return n, nil
	}
	return nil, fault.Newf(fault.NoLeader, "No cluster leader")
}

// Snapshot takes a snapshot and truncates the log.
func (s *Store) Snapshot(ctx context.Context) error {
	n, err := s.running()
	if err != nil {
		return err
	}
	if err = s.await(ctx, n, n.Snapshot()); errors.Is(err, raft.ErrNothingNewToSnapshot) {
		return nil
	}
	return err
}

// await waits for a future of n to complete. It returns a fault.Unknown error if, before that, ctx is done, n stops, or the disk
// stops accepting writes.
func (s *Store) await(ctx context.Context, n *node, f raft.Future) error {
	done := make(chan error, 1)
	// Nothing waits for this goroutine, because it may never return: raft does not complete futures
	// that are still queued at shutdown. See node.stop.
	n.futures.Add(1)
	go func() {
		defer n.futures.Add(-1)
		done <- f.Error()
	}()
	select {
	case err := <-done:
		return err
	case <-s.stopped:
		return fault.Newf(fault.Unknown,
			"this server is shutting down before raft has confirmed the operation; check its result on another server")
	case <-n.gone:
		return fault.Newf(fault.Unknown,
			"this server restarted its raft before the operation was confirmed; check its result before repeating it")
	case <-s.gate.Shutting():
		return fault.With(fault.Unknown, disklog.ErrGateShut)
	case <-ctx.Done():
		return fault.Newf(fault.Unknown,
			"raft did not answer in time, so the result of the operation is unknown; check the servers with \"consul doctor\": %w", context.Cause(ctx))
	}
}
