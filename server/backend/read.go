package backend

import (
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"consul.internal/internal/cpu"
	"consul.internal/internal/fault"
	"consul.internal/rpc"
	"consul.internal/server/authz"
	"consul.internal/store/state"
	"github.com/hashicorp/go-memdb"
)

// Read is like Watch, but also gives the callback a Filter for the request's token. A blocking query returns early if the token's
// permissions change, because its result may then differ.
func (s *Backend) Read(ctx context.Context, opts *rpc.ReadOptions, meta *rpc.ReadMeta,
	run func(ws memdb.WatchSet, v *authz.Filter) (uint64, error)) error {
	return s.Scan(ctx, opts, meta, nil, run)
}

// Scan is like Read for a callback that may go through many rows. rows estimates their number before each run, and may be nil. A
// long run waits for a turn, so the callback must only compute; see cpu.Run. It reports its progress to v.Turn.
func (s *Backend) Scan(ctx context.Context, opts *rpc.ReadOptions, meta *rpc.ReadMeta, rows func(state.Rows) int,
	run func(ws memdb.WatchSet, v *authz.Filter) (uint64, error)) error {
	var rights *string    // fingerprint of the token's rules when the read began
	var changed uint64    // state index at which a change to the rules was observed
	var index uint64      // of the last run
	var ran *authz.Filter // the filter of the last run
	var read lastRead
	return s.Watch(ctx, opts, meta, func(ws memdb.WatchSet) (uint64, error) {
		s.WatchRights(ws, opts.Token)
		restored := s.Store.State().Restored()
		if ws == nil || read.outdated(restored) {
			ran = nil
		}
		for {
			at := s.Store.State().Index()
			v, err := s.Filter(ctx, opts.Target)
			if err != nil {
				return 0, err
			}
			if ran != nil && ran.Rules == v.Rules && ran.DefaultAllow() == v.DefaultAllow() {
				break
			}
			if rights == nil {
				rights = &v.Rules
			} else if *rights != v.Rules {
				changed = at
			}
			size := 0
			if rows != nil {
				size = cpu.Rows(rows(s.CatalogState().Rows()), opts.Filter)
			}
			var data memdb.WatchSet
			if ws != nil {
				data = memdb.NewWatchSet()
			}
			waited := size >= cpu.Long
			index, err = cpu.Scan(ctx, size, func(t *cpu.Turn) (uint64, error) {
				if rows != nil {
					v.Turn = t
					defer func() { v.Turn, waited = nil, waited || t.Taken() }()
				}
				return run(data, v)
			})
			if err != nil {
				return 0, err
			}
			read = lastRead{slices.AppendSeq(read.channels[:0], maps.Keys(data)), restored}
			// After a wait for a turn, the run may have read what was written after the token lost its rights.
			if ran = v; !waited {
				break
			}
		}
		for _, ch := range read.channels {
			ws.Add(ch)
		}
		meta.Filtered = ran.Removed && !ran.HidesRemovals()
		return max(index, changed), nil
	})
}

// lastRead describes what a run has read. While that is unchanged, a change of ACLs reruns a blocking query only if its token's rules differ.
type lastRead struct {
	channels []<-chan struct{}
	restored uint64 // state.State.Restored before the run
}

func (r lastRead) outdated(restored uint64) bool {
	return restored != r.restored || slices.ContainsFunc(r.channels, func(ch <-chan struct{}) bool {
		select {
		case <-ch:
			return true
		default:
			return false
		}
	})
}

// Watch executes a read with the consistency that opts requests. The run callback must add what it reads to ws and return its
// result's index. For a blocking query, Watch reruns the callback on every change to that data, until the index exceeds
// opts.MinIndex or the wait time elapses. A callback that resolves a token must first call WatchRights.
//
// A default-consistency read is valid if the leader still holds its lease afterwards. Without a lease, a quorum must confirm
// leadership before the read.
func (s *Backend) Watch(ctx context.Context, opts *rpc.ReadOptions, meta *rpc.ReadMeta, run func(ws memdb.WatchSet) (uint64, error)) error {
	if err := s.CheckDatacenter(opts.Target); err != nil {
		return err
	}
	if s.Store.AwaitsData() {
		return fault.Newf(fault.NoLeader, "No cluster leader")
	}
	anyServer := opts.Cached || s.Followed != nil || s.mayReadStale(opts)
	confirmed := anyServer
	if !anyServer && (opts.Consistency == rpc.Consistent || !s.Store.HasLease()) {
		if err := s.VerifyLeader(ctx); err != nil {
			return err
		}
		confirmed = true
	}
	wait := waiter{max: s.maxWait(opts)}
	defer wait.stop()
	policy := s.DefaultChanged()
	for {
		var ws memdb.WatchSet // a nil set records nothing
		if opts.MinIndex > 0 {
			ws = memdb.NewWatchSet()
		}
		otherPolicy := policy != s.DefaultChanged() // a new default policy can change the result without changing the index
		if s.Config.ACL.Enabled {
			ws.Add(policy)
		}
		restored := s.Store.State().Restored()
		if err := s.guard.CheckData(opts.Target); err != nil { // a snapshot restore during the wait may have changed the data ID
			return err
		}
		index, err := run(ws)
		if restored != s.Store.State().Restored() {
			continue // run may have read the state from before the restore
		}
		if !confirmed && !s.Store.HasLease() { // the lease was lost during the read
			if err := s.VerifyLeader(ctx); err != nil {
				return err
			}
			confirmed = true
			continue
		}
		if err != nil {
			return err
		}
		confirmed = anyServer
		meta.Index = max(index, restored, 1)
		// Answer a secondary datacenter at once if its index is meaningless here: the index comes from another cluster, or this
		// cluster's disks were rolled back to an earlier state.
		setBack := opts.DataID != "" && !anyServer && s.isForeignIndex(opts, meta.Index)
		if opts.MinIndex == 0 || meta.Index > opts.MinIndex || otherPolicy || setBack {
			break
		}
		changed := wait.wait(ctx, ws)
		cpu.Pace(ctx) // blocking queries wake in crowds
		if changed {
			continue
		}
		if ctx.Err() != nil {
			return fault.With(fault.Unavailable, context.Cause(ctx))
		}
		meta.NotModified = true
		break
	}
	meta.Consistency, meta.DataChecked = opts.Consistency, opts.DataID != ""
	if meta.DataChecked {
		meta.DataCluster = s.Store.State().Cluster().ID
	}
	if meta.DataChecked && !anyServer {
		meta.DataSince, meta.DataReign = s.Store.LeadsSince()
		meta.DataIndex = s.Store.Index()
	}
	meta.KnownLeader = s.Store.LeaderAddr() != ""
	meta.LastContact = s.Store.Age()
	if s.Followed != nil {
		meta.Consistency, meta.LastContact = rpc.Stale, s.Followed.Silence()
		meta.KnownLeader = meta.LastContact == 0
	}
	return nil
}

// mayReadStale reports whether opts allows a stale read, and this server's state is recent enough for it.
func (s *Backend) mayReadStale(opts *rpc.ReadOptions) bool {
	return opts.Consistency == rpc.Stale && (opts.MaxStale == 0 || s.Store.Age() <= opts.MaxStale)
}

// isForeignIndex reports whether opts.MinIndex is ahead of both the store and the result's index, or comes from another cluster.
func (s *Backend) isForeignIndex(opts *rpc.ReadOptions, index uint64) bool {
	if opts.MinIndex > max(s.Store.Index(), index) {
		return true
	}
	return opts.IndexOf != "" && opts.IndexOf != s.Store.State().Cluster().ID
}

func (s *Backend) maxWait(opts *rpc.ReadOptions) time.Duration {
	if opts.MinIndex == 0 {
		return s.Config.MaxQueryTime // not a blocking query; unused
	}
	wait := opts.MaxWait
	if wait <= 0 {
		wait = s.Config.DefaultQueryTime
	}
	wait = min(wait, s.Config.MaxQueryTime)
	return wait + rand.N(wait/jitterFraction+1)
}

// FollowedCatalog is this server's replica of an external Consul datacenter's catalog.
type FollowedCatalog struct {
	Datacenter string
	State      *state.State
	Loaded     func() bool
	// Silence returns how stale the replica is, or 0 if it is up to date.
	Silence func() time.Duration
}

// CatalogState returns the state to use for catalog reads: the followed replica or the local store.
func (s *Backend) CatalogState() *state.State {
	if s.Followed != nil {
		return s.Followed.State
	}
	return s.Store.State()
}
