package store

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"consul.internal/internal/snapfile"
	"consul.internal/store/fsm"
	"consul.internal/store/state"
)

// This file bootstraps a cluster from an archive (Config.Restore). Instead of raft's first log entry,
// the bootstrapping server writes a snapshot containing the archive's state and the server list. A
// single rename commits it, so the cluster never exists without its data. The other servers receive
// the snapshot from the leader. The cluster gets a new ID, so that it never mixes with surviving
// servers of the original cluster.

// seed is a verified archive from which a cluster can be bootstrapped.
type seed struct {
	state *state.State
	index uint64
	meta  snapfile.Meta
	sum   string // SHA-256 of the file
}

// readSeed reads and verifies an archive. It writes nothing.
func readSeed(path string) (_ *seed, err error) {
	defer func() {
		if errors.Is(err, snapfile.ErrConsul) {
			err = fmt.Errorf("restore: the archive %s cannot be used: %w", path, err)
		} else if err != nil {
			err = fmt.Errorf("restore: the archive %s cannot be used: %w. Name an intact archive that user %d may read", path, err, os.Getuid())
		}
	}()
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }() // read-only, so a close error is harmless
	s, sum := &seed{state: state.New(nil)}, sha256.New()
	machine, err := fsm.New(s.state, func(error) {})
	if err != nil {
		return nil, err
	}
	meta, err := snapfile.Stream(io.TeeReader(f, sum), func(r io.Reader) (err error) {
		s.index, err = machine.ReadImage(r, s.state)
		return err
	})
	s.index, s.meta, s.sum = max(s.index, meta.Index), meta, hex.EncodeToString(sum.Sum(nil))
	return s, err
}

// CheckRestore verifies the archive named by c.Restore, without writing anything. It skips the check if the server has run before,
// because Open then decides whether the archive is needed.
func (c Config) CheckRestore() error {
	if c.Restore == "" {
		return nil
	}
	if _, err := os.Stat(filepath.Join(c.DataDir, "raft")); c.DataDir != "" && !errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	_, err := readSeed(c.Restore)
	return err
}

// AwaitsData reports whether this server is empty but expects to receive data: either a server in the gossip pool has an archive to
// restore, or another server already belongs to a cluster. Meanwhile this server must not serve reads, even stale ones, and must
// not reject a token as unknown.
func (s *Store) AwaitsData() bool {
	return s.Index() == 0 && slices.ContainsFunc(s.deps.Pool(), func(c Candidate) bool {
		return c.Restore || (c.ClusterID != "" && c.ID != s.cfg.NodeID)
	})
}

// openSeed returns the archive to bootstrap from, or nil if this server needs none. last is the
// index of its last entry or snapshot.
func (s *Store) openSeed(last uint64) (*seed, error) {
	switch {
	case s.cfg.Restore == "":
	case last > 0:
		s.ignoreSeed("this server has data already")
	case !s.cfg.Bootstrap && s.cfg.Expect == 0:
		s.ignoreSeed("this server bootstraps no cluster: it belongs to one, or has no bootstrap_expect")
	default:
		return readSeed(s.cfg.Restore)
	}
	return nil, nil
}

func (s *Store) ignoreSeed(reason string) {
	s.logger.Warn("the archive of -restore is not used; remove the setting. To replace the data of a cluster, use consul snapshot restore",
		zap.String("file", s.cfg.Restore), zap.String("reason", reason))
}

// installSeed bootstraps an unused raft node from an archive, by delivering it a synthetic
// InstallSnapshot request that names no leader.
func (s *Store) installSeed(n *node, from *seed, clusterID string, servers raft.Configuration) error {
	index := jumpedIndex(from.index, from.meta)
	image, size, err := s.writeImage(from.state, state.Cluster{ID: clusterID, Expect: s.cfg.founders()}, index, s.state.ZoneMarks())
	if err != nil {
		return fmt.Errorf("could not restore %s: %w", s.cfg.Restore, err)
	}
	defer func() { _ = image.Close() }() // temporary; errors do not matter
	answer := make(chan raft.RPCResponse, 1)
	n.transport.Deliver(raft.RPC{RespChan: answer, Reader: image, Command: &raft.InstallSnapshotRequest{
		RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}, SnapshotVersion: raft.SnapshotVersionMax,
		Term: max(n.CurrentTerm(), 1), LastLogIndex: index, LastLogTerm: 1, Size: size,
		Configuration: raft.EncodeConfiguration(servers), ConfigurationIndex: index,
	}})
	select {
	case a := <-answer:
		if err = a.Error; err == nil && !a.Response.(*raft.InstallSnapshotResponse).Success {
			err = errors.New("a running cluster contacted this server during -restore: " +
				"remove the setting, and use \"consul snapshot restore\" to replace that cluster's data")
		}
	case <-s.stopped:
		err = raft.ErrRaftShutdown
	}
	if err != nil {
		return fmt.Errorf("could not restore %s: %w", s.cfg.Restore, err)
	}
	s.logger.Info("restored the archive into a new cluster", zap.String("file", s.cfg.Restore),
		zap.Uint64("index", from.index), zap.String("cluster", clusterID))
	return nil
}
