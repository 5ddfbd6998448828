package store

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync/atomic"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"consul.internal/internal/durable"
	"consul.internal/internal/metrics"
	"consul.internal/store/disklog"
	"consul.internal/store/fsm"
	"consul.internal/store/state"
)

// The directories of the log and of the snapshots, in raft's directory.
const logDir, snapshotDir = "wal", "snapshots"

// disk opens, verifies and replays the files of a store.
type disk struct {
	recovered atomic.Bool // the server has started from peers.json; see Store.JumpDue

	dir         string
	nodeID      raft.ServerID
	segmentSize int
	fsm         *fsm.FSM
	state       *state.State
	logger      *zap.Logger
	gate        *disklog.Gate
	run         func(func()) bool
	closing     <-chan struct{}
	faults      func(op string) error
	metrics     *metrics.Registry
	truncated   func(first, last uint64)
	emptied     func()

	lock  *durable.Lock
	mark  *disklog.Mark // closed with the log
	log   *disklog.Log
	snaps *disklog.Snapshots
}

// open locks the directory, then verifies the files and replays them into the state.
func (d *disk) open(ctx context.Context) (r replayResult, err error) {
	if err := durable.MkdirAll(filepath.Dir(d.dir)); err != nil {
		return r, fmt.Errorf("could not create the data directory %s: %w", filepath.Dir(d.dir), err)
	}
	if d.lock == nil { // already locked during a repair
		if d.lock, err = durable.LockDir(d.dir); err != nil {
			return r, err
		}
	}
	if err := disklog.RemoveLeftovers(d.dir); err != nil {
		return r, err
	}
	m, known, err := disklog.OpenMark(filepath.Join(d.dir, "mark"))
	if err != nil {
		return r, err
	}
	d.mark = m
	if d.log, err = disklog.OpenLog(disklog.Config{
		Dir: filepath.Join(d.dir, logDir), SegmentSize: d.segmentSize, Mark: m, Gate: d.gate,
		Logger: d.logger, Run: d.run, Faults: d.faults, Metrics: d.metrics, Truncated: d.truncated, Emptied: d.emptied,
	}); err != nil {
		d.log = nil
		return r, errors.Join(err, m.Close())
	}
	if d.snaps, err = disklog.OpenSnapshots(filepath.Join(d.dir, snapshotDir), d.logger.Named("snapshot")); err != nil {
		return r, err
	}
	d.state.HoldFeed() // there are no readers yet, and one batch at the end is much faster
	if r, err = d.replay(ctx, known); err != nil {
		return r, err // Store.refetch decides whether the views get what could be read
	}
	d.state.ReleaseFeed()
	r.lineage, r.assumed = d.joinLineage(r.lineage, r.resumeAt.snap)
	return r, nil
}

// close closes all files. It does nothing on a nil disk.
func (d *disk) close() error {
	if d == nil {
		return nil
	}
	return errors.Join(d.closeLog(), d.lock.Unlock())
}

func (d *disk) closeLog() error {
	if d.log == nil {
		return nil
	}
	log := d.log
	d.log = nil
	return log.Close()
}

// checkMember rejects a data directory from a single-server cluster with a different node ID, because this server would wait for a
// leader forever. The log of a server that has left or was removed can look the same, listing just one other server. That case is
// accepted, and the leader adds the server back.
func (d *disk) checkMember(r replayResult, own raft.ServerAddress) error {
	if len(r.config.Servers) == 0 || slices.ContainsFunc(r.config.Servers, func(sv raft.Server) bool { return sv.ID == d.nodeID }) {
		return nil
	}
	m, _ := readSavedMembers(d.dir)
	only := r.config.Servers[0]
	another := m.Self != "" && m.Self != string(d.nodeID)
	if m.Self == "" { // written by a release without this field
		another = only.Address == own
	}
	if len(r.config.Servers) == 1 && another {
		return fmt.Errorf(
			"the raft log in %s belongs to server %s, but this server is %s: "+
				"give the node its old ID back (node-id file or node_id), or move the raft directory away",
			d.dir, only.ID, d.nodeID)
	}
	d.logger.Info("this server has left its cluster or was removed from it; it waits until the leader adds it again",
		zap.Any("servers", r.config.Servers))
	return nil
}
