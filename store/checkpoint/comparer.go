package checkpoint

import (
	"context"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/fault"
	"consul.internal/internal/version"
	"consul.internal/rpc"
	"consul.internal/store/fsm"
	"consul.internal/store/state"
)

// Deps holds the operations that a Comparer needs from its server.
type Deps struct {
	Self   string // node ID
	Logger *zap.Logger
	// Context is cancelled when the server closes.
	Context context.Context
	// Run starts a function in a goroutine that the server waits for on close. Once the server is
	// closing, Run returns false without starting the function.
	Run func(func()) bool
	// Sum computes the checksum of a state.
	Sum func(ctx context.Context, index uint64, snap *state.Snapshot) (fsm.Sum, error)
	// Propose writes a checkpoint to the log. It works only on the leader.
	Propose func(context.Context, fsm.Checkpoint) (index uint64, err error)
	// Servers returns the servers of the raft cluster.
	Servers func(context.Context) ([]*rpc.RaftServer, error)
	// Ask returns another server's checksum.
	Ask func(ctx context.Context, id string, in *rpc.RaftSumRequest) (*rpc.RaftSumReply, error)
	// Transfer hands leadership to another server.
	Transfer func(ctx context.Context, id string) error
	// Repair demotes this server to a non-voter, discards its state and refetches it from the other
	// servers. It returns once the transfer has begun. The new state is hidden from the feed until
	// it reaches index.
	Repair func(index uint64) error
}

// Comparer detects and repairs state divergence between servers.
type Comparer struct {
	deps Deps
	sem  chan struct{} // held during a comparison

	mu        sync.Mutex
	sums      []fsm.Sum     // checksums of recent checkpoints, newest last
	changed   chan struct{} // closed and replaced with each new checksum
	pending   *snapshotAt   // next snapshot to checksum
	summing   bool          // computeSums is running
	repairing bool
	repaired  time.Time // when this server last discarded its state
	diverged  int       // number of differing servers in this server's last comparison
}

// snapshotAt is the state at a checkpoint.
type snapshotAt struct {
	index uint64
	snap  *state.Snapshot
}

const (
	// compareInterval is the time between comparisons. Memory errors are rare, and at this rate the
	// cost is negligible: checksumming 30,000 instances takes a third of a CPU second.
	compareInterval = 5 * time.Minute
	// firstCompare is the delay before a new leader's first comparison. It gives the other servers
	// time to catch up after the election.
	firstCompare = 30 * time.Second
	// compareTimeout bounds one comparison. It allows for a large state and a lagging server. A
	// server without a checksum by then is left out.
	compareTimeout = 10 * time.Second
	// sumWait is how long a server waits for its own checksum before it answers the leader.
	sumWait = 500 * time.Millisecond
	// askRetry is the pause between requests to a server that does not answer.
	askRetry = 100 * time.Millisecond
	// keepSums is the number of checksums that are kept: the current one, and some older ones
	// for late requests.
	keepSums = 4
	// repairInterval is the minimum time between repairs. If a server diverges again sooner,
	// refetching the state is not helping, so the server logs an error and keeps running.
	repairInterval = time.Hour
)

// New returns a Comparer. The FSM must call OnCheckpoint, and the leader must call Run.
func New(deps Deps) *Comparer {
	return &Comparer{deps: deps, sem: make(chan struct{}, 1), changed: make(chan struct{})}
}

// Diverged returns the number of servers whose state differed in this server's last comparison.
func (c *Comparer) Diverged() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.diverged
}

// Run compares the servers' states periodically until ctx is done. It must run only on the leader.
func (c *Comparer) Run(ctx context.Context) {
	for wait := firstCompare; ; wait = compareInterval {
		select {
		case <-time.After(wait):
		case <-ctx.Done():
			return
		}
		servers, err := c.deps.Servers(ctx)
		if err == nil && len(servers) > 1 {
			_, err = c.Compare(ctx)
		}
		if err != nil && ctx.Err() == nil {
			c.deps.Logger.Warn("could not compare the states of the servers; retrying later", zap.Error(err))
		}
	}
}

// OnCheckpoint handles a checkpoint entry; the FSM must call it for each one. If cp.Sum is empty, it starts checksumming snap. If
// cp.Sum is set, it is the majority's checksum, and OnCheckpoint compares it with the local checksum.
func (c *Comparer) OnCheckpoint(index uint64, cp fsm.Checkpoint, snap *state.Snapshot) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if cp.Sum != "" {
		c.onVerdict(index, cp)
		return
	}
	c.pending = &snapshotAt{index, snap}
	if !c.summing {
		c.summing = c.deps.Run(c.computeSums)
	}
}

// computeSums computes the checksums of pending states. If they arrive too fast, it skips all
// but the newest.
func (c *Comparer) computeSums() {
	for {
		c.mu.Lock()
		t := c.pending
		c.pending = nil
		c.summing = t != nil
		c.mu.Unlock()
		if t == nil {
			return
		}
		sum, err := c.deps.Sum(c.deps.Context, t.index, t.snap)
		if err != nil {
			if c.deps.Context.Err() == nil {
				c.deps.Logger.Error("could not compute the checksum of the state; the next comparison of the servers tries again",
					zap.Error(err))
			}
			continue
		}
		c.mu.Lock()
		c.sums = append(c.sums, sum)
		c.sums = slices.Clone(c.sums[max(0, len(c.sums)-keepSums):])
		close(c.changed)
		c.changed = make(chan struct{})
		c.mu.Unlock()
	}
}

// sumAt returns the checksum at a checkpoint. c.mu must be held.
func (c *Comparer) sumAt(index uint64) (fsm.Sum, bool) {
	i := slices.IndexFunc(c.sums, func(s fsm.Sum) bool { return s.Index == index })
	if i < 0 {
		return fsm.Sum{}, false
	}
	return c.sums[i], true
}

// await blocks until the checksum for the checkpoint at index is available or ctx is done.
func (c *Comparer) await(ctx context.Context, index uint64) (fsm.Sum, bool) {
	for {
		c.mu.Lock()
		sum, ok := c.sumAt(index)
		changed := c.changed
		c.mu.Unlock()
		if ok {
			return sum, true
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return sum, false
		case <-c.deps.Context.Done():
			return sum, false
		}
	}
}

// Answer handles the leader's request for this server's checksum at a checkpoint.
func (c *Comparer) Answer(ctx context.Context, in *rpc.RaftSumRequest) (*rpc.RaftSumReply, error) {
	ctx, cancel := context.WithTimeout(ctx, sumWait)
	defer cancel()
	out := &rpc.RaftSumReply{Version: version.Build()}
	if sum, ok := c.await(ctx, in.Index); ok {
		out.Known, out.Sum, out.Tables = true, sum.Whole, sum.Tables
	}
	return out, nil
}

// Compare compares the current states of all servers, and makes those in the minority repair
// themselves. It works only on the leader.
func (c *Comparer) Compare(ctx context.Context) (*rpc.RaftCompareReply, error) {
	ctx, cancel := context.WithTimeout(ctx, compareTimeout)
	defer cancel()
	select {
	case c.sem <- struct{}{}:
		defer func() { <-c.sem }()
	case <-ctx.Done():
		return nil, fault.Newf(fault.Unavailable, "another comparison of the servers' states is in progress; try again when it has ended")
	}
	index, err := c.deps.Propose(ctx, fsm.Checkpoint{})
	if err != nil {
		return nil, err
	}
	servers, err := c.deps.Servers(ctx)
	if err != nil {
		return nil, err
	}
	out := &rpc.RaftCompareReply{Index: index, Servers: make([]rpc.RaftState, len(servers))}
	var wg sync.WaitGroup
	for i, sv := range servers {
		wg.Go(func() {
			out.Servers[i] = rpc.RaftState{
				ID: sv.ID, Node: sv.Node, Voter: sv.Voter, Leader: sv.ID == c.deps.Self, RaftSumReply: c.ask(ctx, sv.ID, index),
			}
		})
	}
	wg.Wait()
	out.Agreed, out.Version = agreed(out.Servers)
	out.Same = out.Agreed != ""
	for _, sv := range out.Servers {
		out.Same = out.Same && sv.Sum == out.Agreed
	}
	if err := c.handleResult(ctx, out); err != nil {
		c.deps.Logger.Warn(
			"could not start the repair of the servers whose state differs from that of the others; retrying later", zap.Error(err))
	}
	return out, nil
}

// ask polls one server until it returns its checksum or ctx is done.
func (c *Comparer) ask(ctx context.Context, id string, index uint64) rpc.RaftSumReply {
	in := &rpc.RaftSumRequest{Index: index}
	for {
		ask := c.deps.Ask
		if id == c.deps.Self {
			ask = func(ctx context.Context, _ string, in *rpc.RaftSumRequest) (*rpc.RaftSumReply, error) {
				return c.Answer(ctx, in)
			}
		}
		try, cancel := context.WithTimeout(ctx, 2*sumWait)
		out, err := ask(try, id, in)
		cancel()
		if err == nil && out.Known {
			return *out
		}
		select {
		case <-time.After(askRetry):
		case <-ctx.Done():
			return rpc.RaftSumReply{}
		}
	}
}

// agreed returns the checksum and program version shared by a majority of voters, or empty strings
// if there is no majority. Voters that did not respond count towards the total.
func agreed(servers []rpc.RaftState) (sum, version string) {
	type side struct{ sum, version string }
	voters, votes := 0, map[side]int{}
	for _, sv := range servers {
		if sv.Voter {
			voters++
			votes[side{sv.Sum, sv.Version}]++
		}
	}
	for of, n := range votes {
		if of.sum != "" && n > voters/2 {
			return of.sum, of.version
		}
	}
	return "", ""
}

// diverging returns the servers whose checksum differs from the majority's. Without a majority
// it returns all servers that differ from another one.
func diverging(r *rpc.RaftCompareReply) (out []rpc.RaftState) {
	known := slices.DeleteFunc(slices.Clone(r.Servers), func(sv rpc.RaftState) bool { return !sv.Known })
	for _, sv := range known {
		other := func(o rpc.RaftState) bool { return o.Version == sv.Version && o.Sum != sv.Sum }
		differs := sv.Version == r.Version && sv.Sum != r.Agreed
		if r.Agreed == "" {
			differs = slices.ContainsFunc(known, other)
		}
		if differs {
			out = append(out, sv)
		}
	}
	return out
}

// handleResult logs the differences, and starts the repair.
func (c *Comparer) handleResult(ctx context.Context, r *rpc.RaftCompareReply) error {
	odd := diverging(r)
	c.mu.Lock()
	c.diverged = len(odd)
	c.mu.Unlock()
	self, next := false, "" // whether this server diverged; ID of a server that could take over as leader
	for _, sv := range r.Servers {
		if sv.Voter && sv.Sum == r.Agreed {
			next = sv.ID
		}
	}
	for _, sv := range odd {
		self = self || sv.ID == c.deps.Self
		c.deps.Logger.Error(
			"the state of a server differs from that of the others; if a majority agrees, that server repairs itself",
			zap.String("id", sv.ID), zap.String("node", sv.Node),
			zap.Uint64("index", r.Index), zap.Strings("tables", differingTables(sv, r)), zap.Bool("majority", r.Agreed != ""))
	}
	switch {
	case len(odd) == 0:
		return nil
	case r.Agreed == "":
		c.deps.Logger.Error(
			"the states of the servers differ, and no majority agrees, so none is repaired. " +
				"Save a snapshot of the server whose answers are right (consul snapshot save -stale, on that server), and restore it")
		return nil
	case self:
		c.deps.Logger.Error(
			"the state of this leader differs from that of the majority; handing leadership over, so that it can repair itself",
			zap.String("to", next))
		return c.deps.Transfer(ctx, next)
	}
	_, err := c.deps.Propose(ctx, fsm.Checkpoint{At: r.Index, Sum: r.Agreed, Version: r.Version})
	return err
}

// differingTables returns the tables in which sv differs from the majority or, if there is no
// majority, from the first server that disagrees with it.
func differingTables(sv rpc.RaftState, r *rpc.RaftCompareReply) (tables []string) {
	i := slices.IndexFunc(r.Servers, func(o rpc.RaftState) bool {
		disagrees := o.Known && o.Version == sv.Version && o.Sum != sv.Sum
		return disagrees && (r.Agreed == "" || o.Sum == r.Agreed)
	})
	if i < 0 {
		return nil
	}
	theirs := r.Servers[i].Tables
	for table := range theirs {
		if sv.Tables[table] != theirs[table] {
			tables = append(tables, table)
		}
	}
	for table := range sv.Tables {
		if _, ok := theirs[table]; !ok {
			tables = append(tables, table)
		}
	}
	slices.Sort(tables)
	return tables
}

// onVerdict compares this server's checksum with the majority's, which the leader wrote to the log,
// and starts a repair if they differ. c.mu must be held.
func (c *Comparer) onVerdict(index uint64, v fsm.Checkpoint) {
	own, known := c.sumAt(v.At)
	if !known || v.Version != version.Build() || own.Whole == v.Sum || c.repairing {
		return
	}
	log := c.deps.Logger.With(zap.Uint64("index", v.At))
	if !c.repaired.IsZero() && time.Since(c.repaired) < repairInterval {
		log.Error("the state of this server differs from that of the others again, " +
			"although it has copied theirs within the last hour. Test the memory of this machine; " +
			"if it is good, report a bug with the tables that the leader has logged")
		return
	}
	log.Error("the state of this server differs from that of the majority. " +
		"It gives up its vote and copies the state from the others; if this recurs, check its disk and memory")
	c.repairing = c.deps.Run(func() { c.repair(index) })
}

// Discard starts a repair. Call it when the local state is known to be wrong from index onwards.
func (c *Comparer) Discard(index uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.repairing {
		c.repairing = c.deps.Run(func() { c.repair(index) })
	}
}

// repair discards this server's state and refetches it from the other servers.
func (c *Comparer) repair(index uint64) {
	err := c.deps.Repair(index)
	if err != nil && c.deps.Context.Err() == nil {
		c.deps.Logger.Error(
			"the state of this server differs from that of the others, and could not be replaced; "+
				"stop it, empty its data directory and start it again", zap.Error(err))
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.repairing, c.repaired, c.sums = false, time.Now(), nil
}
