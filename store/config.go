package store

import (
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"consul.internal/catalog"
)

// Config configures a Store.
type Config struct {
	// NodeID identifies this server permanently, whatever its address.
	NodeID string
	// DataDir is the agent's data directory; "" keeps everything in memory.
	DataDir string
	// Bootstrap lets this server bootstrap a cluster of its own.
	Bootstrap bool
	// Expect is the number of servers that bootstrap the cluster together (bootstrap_expect).
	// With 0 this server waits until a leader adds it, unless Bootstrap is set.
	Expect int
	// Restore is the path of an archive. A cluster that this server bootstraps begins with its
	// state (see seed.go); optional.
	Restore string
	// Multiplier scales raft's timeouts (performance.raft_multiplier); 1 allows for round trips
	// of up to 200 ms between servers.
	Multiplier int
	// SnapshotThreshold is the number of log entries after which a snapshot is due
	// (raft_snapshot_threshold).
	SnapshotThreshold uint64
	// SnapshotInterval is how often raft checks the threshold (raft_snapshot_interval).
	SnapshotInterval time.Duration
	// TrailingLogs is the number of entries that are kept before a snapshot, for followers that
	// lag (raft_trailing_logs).
	TrailingLogs uint64
	// Autopilot applies while the replicated state has no configuration of autopilot.
	Autopilot catalog.Autopilot

	slowElection bool                  // for tests: a single server waits for its election timeout
	segmentSize  int                   // of the log's files; small in tests
	faults       func(op string) error // for tests: called before each write with its kind, and may return an error
}

const (
	// Timeouts at multiplier 1: a lost leader is replaced in about 1.2 s, and with a round trip
	// of 200 ms between servers three heartbeats still fit into the timeout.
	heartbeatTimeout = 750 * time.Millisecond
	// leaseTimeout is how long a leader stays leader without an answer from a majority. No read
	// relies on it. It is longer than the 600 ms for which TCP is silent when a segment is lost
	// twice, so that packet loss replaces fewer leaders. It must be below the heartbeat
	// timeout, as raft and checkContact require.
	leaseTimeout = 700 * time.Millisecond
	// commitTimeout is how soon followers learn that an entry is committed if no other entry
	// follows; raft takes up to twice as long. Their views, and so their DNS answers, wait for
	// it. Sending an empty message to each follower at this rate costs the leader a few
	// hundredths of a core.
	commitTimeout = 6 * time.Millisecond
	// foreignTimeout bounds the request that asks a new server for its cluster. It allows for a
	// WAN round trip and a busy machine.
	foreignTimeout = time.Second
	// maxMultiplier is Consul's upper bound of performance.raft_multiplier.
	maxMultiplier = 10
	// maxAppendEntries is the number of entries that raft sends and applies at once.
	maxAppendEntries = 64
	// segmentSize is the preallocated size of the log's files, raft-wal's own default.
	segmentSize = 64 << 20
	// cachedEntries is the number of newest log entries that stay in memory for followers and
	// for the FSM.
	cachedEntries = 512
)

// DefaultConfig returns the defaults of all settings that do not depend on the machine.
func DefaultConfig() Config {
	return Config{Autopilot: defaultAutopilot(), Multiplier: 1, SnapshotThreshold: 16384, SnapshotInterval: 30 * time.Second, TrailingLogs: 10240}
}

// Validate returns all errors of the configuration, joined.
func (c Config) Validate() error {
	var errs []error
	if c.NodeID == "" {
		errs = append(errs, errors.New("bug: store: Config.NodeID is required"))
	}
	if c.Expect < 0 || c.Expect > maxBootstrapServers {
		errs = append(errs, fmt.Errorf("bootstrap_expect is %d: must be 0 to %d", c.Expect, maxBootstrapServers))
	}
	if c.Bootstrap && c.Expect > 0 {
		errs = append(errs, errors.New("bootstrap and bootstrap_expect exclude each other: remove one of them"))
	}
	if c.Multiplier < 1 || c.Multiplier > maxMultiplier {
		errs = append(errs, fmt.Errorf("performance.raft_multiplier is %d: must be 1 to %d", c.Multiplier, maxMultiplier))
	}
	if c.SnapshotInterval < 5*time.Millisecond { // raft's own lower bound
		errs = append(errs, fmt.Errorf("raft_snapshot_interval is %s: must be at least 5ms", c.SnapshotInterval))
	}
	if c.SnapshotThreshold == 0 {
		errs = append(errs, errors.New("raft_snapshot_threshold must be above 0"))
	}
	return errors.Join(errs...)
}

// minVoters returns the number of voters below which autopilot removes none.
func (c Config) minVoters() int {
	if c.Bootstrap {
		return 1
	}
	return c.Expect
}

func (c Config) raft() *raft.Config {
	rc := raft.DefaultConfig()
	m := time.Duration(c.Multiplier)
	rc.LocalID = raft.ServerID(c.NodeID)
	rc.HeartbeatTimeout = m * heartbeatTimeout
	rc.ElectionTimeout = m * heartbeatTimeout
	rc.LeaderLeaseTimeout = m * leaseTimeout
	rc.CommitTimeout = commitTimeout
	rc.MaxAppendEntries = maxAppendEntries
	// raft writes waiting entries to disk together in either case. With a buffered
	// channel it would drop those in the buffer when it shuts down.
	rc.BatchApplyCh = false
	rc.SnapshotThreshold = c.SnapshotThreshold
	rc.SnapshotInterval = c.SnapshotInterval
	rc.TrailingLogs = c.TrailingLogs
	// A removed leader continues as a follower, because it may be added again.
	rc.ShutdownOnRemove = false
	rc.NoLegacyTelemetry = true
	// disk.replay verifies and restores the snapshot and the committed entries before
	// raft starts, so raft must not do it again.
	rc.NoSnapshotRestoreOnStart = true
	return rc
}
