package store

import (
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"consul.internal/model/catalog"
)

type Config struct {
	// NodeID identifies this server permanently, whatever its address.
	NodeID string
	// Datacenter and PrimaryDatacenter come from the configuration files. They are needed because a restore raises DNS zone serials
	// only in the primary. An empty PrimaryDatacenter means Datacenter.
	Datacenter, PrimaryDatacenter string
	// DataDir is the agent's data directory; "" keeps everything in memory.
	DataDir string
	// Bootstrap lets this server start a new cluster by itself.
	Bootstrap bool
	// MarkUnused marks the data of that cluster until somebody uses them; see unused.go.
	MarkUnused bool
	// Expect is the number of servers that bootstrap the cluster together (bootstrap_expect). If it
	// is 0 and Bootstrap is false, this server waits for a leader to add it.
	Expect int
	// Enrolled is set on an enrolled server. Expect then says nothing about the size of the cluster; see clusterSize.
	Enrolled bool
	// Restore is the optional path of an archive that provides the initial state if this server
	// bootstraps a cluster; see seed.go.
	Restore string
	// Multiplier scales raft's timeouts (performance.raft_multiplier); 1 allows for round trips
	// of up to 200 ms between servers.
	Multiplier int
	// SnapshotThreshold is the number of log entries after which a snapshot is due
	// (raft_snapshot_threshold).
	SnapshotThreshold uint64
	// SnapshotInterval is how often raft checks the threshold (raft_snapshot_interval).
	SnapshotInterval time.Duration
	// TrailingLogs is the number of log entries retained after taking a snapshot, so that lagging
	// followers can catch up (raft_trailing_logs).
	TrailingLogs uint64
	// RejoinAgeMax is the downtime after which this server's data count as old
	// (server_rejoin_age_max); see downtime.go.
	RejoinAgeMax time.Duration
	// RefuseOldData makes Open fail if the data are older than RejoinAgeMax and the raft configuration has other voters.
	RefuseOldData bool
	// Autopilot is used until the replicated state contains an autopilot configuration.
	Autopilot catalog.Autopilot
	// ReconnectTimeout is how long a server that autopilot has removed is remembered.
	ReconnectTimeout time.Duration

	slowElection bool // for tests: a single server waits for its election timeout
	segmentSize  int  // size of a log segment file; tests use a small value
	// DiskFaults is for tests. It is called before each write to the raft log, and may hang or return an error.
	DiskFaults func(op string) error
}

const (
	// heartbeatTimeout applies at multiplier 1. A lost leader is replaced in about 1.2 s, and three
	// heartbeats fit in the timeout even with a 200 ms round trip between servers.
	heartbeatTimeout = 750 * time.Millisecond
	// leaseTimeout is how long a leader keeps its role without hearing from a majority. Reads do not
	// rely on it. It exceeds the 600 ms that TCP stalls when a segment is lost twice, so that packet
	// loss causes fewer elections. raft and checkContact require it to be below heartbeatTimeout.
	leaseTimeout = 700 * time.Millisecond
	// commitTimeout is how soon followers learn that the last entry is committed; raft takes up to twice this long. It is short
	// because the followers' DNS answers lag by this much. raft sends an empty message at this interval, which the transport
	// suppresses if it carries nothing new.
	commitTimeout = 6 * time.Millisecond
	// foreignTimeout bounds the request for a new server's cluster ID. It allows for a WAN round
	// trip and a busy machine.
	foreignTimeout = time.Second
	// maxMultiplier is Consul's upper bound of performance.raft_multiplier.
	maxMultiplier = 10
	// maxAppendEntries is the number of entries that raft sends and applies at once.
	maxAppendEntries = 64
	// segmentSize is the preallocated size of a log segment file. It matches raft-wal's default.
	segmentSize = 64 << 20
	// cachedEntries is the number of recent log entries cached in memory for followers and the FSM.
	cachedEntries = 512
)

// DefaultConfig returns the defaults of all settings that do not depend on the machine.
func DefaultConfig() Config {
	return Config{
		Autopilot: defaultAutopilot(), Multiplier: 1, RejoinAgeMax: 168 * time.Hour, ReconnectTimeout: 72 * time.Hour,
		SnapshotThreshold: 16384, SnapshotInterval: 30 * time.Second, TrailingLogs: 10240,
	}
}

// Validate checks the configuration and returns all problems as one joined error.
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

// founders returns the number of servers that bootstrap the cluster.
func (c Config) founders() int {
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
	// BatchApplyCh would drop the entries that are still in its buffer at shutdown. raft batches disk writes even without it.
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
