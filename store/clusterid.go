package store

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/hashicorp/go-uuid"
	"github.com/hashicorp/raft"

	"consul.internal/store/disklog"
)

// clusterFile persists a new cluster's ID until the ID is part of the replicated state.
type clusterFile struct{ ID string }

const clusterMagic = "consul-cluster 1"

// readClusterFile returns the cluster ID stored at path, or "" if the file does not exist.
func readClusterFile(path string) (string, error) {
	var c clusterFile
	err := disklog.ReadSealed(path, clusterMagic, &c)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return "", nil
	case err == nil && c.ID == "":
		return "", &disklog.Damage{Path: path, What: "it is empty"}
	}
	return c.ID, err
}

// raftDeps holds everything needed to start raft, or to restart it after a reset.
type raftDeps struct {
	disk      *disk // nil for an in-memory store
	rc        *raft.Config
	logs      raft.LogStore
	stable    raft.StableStore
	snaps     raft.SnapshotStore
	transport raft.Transport
	// hideUntil is set when a running server is reset. The change feed keeps serving the old state until the new state reaches this
	// index. It is 0 on the initial start.
	hideUntil uint64
}

// withDisk returns f with the log and snapshots of d.
func (f raftDeps) withDisk(d *disk) raftDeps {
	f.logs, f.stable, f.snaps = d.log, d.log, d.snaps
	return f
}

// initCluster returns the cluster's ID, or "" if it is not known yet. inState is the ID in the replicated state, or "". If mint is
// set and the log is empty (last is 0), initCluster creates an ID and bootstraps raft with only this server. seeded means that the
// cluster starts from an archive, in which case installSeed does the bootstrap.
//
// The next start can resume an interrupted call, because the ID is on disk before raft is bootstrapped. An interrupted bootstrap
// leaves a stored term without a log entry or a vote.
func (f raftDeps) initCluster(inState string, mint, seeded bool, last uint64) (string, error) {
	id, err := f.resolveClusterID(inState, mint)
	if err != nil || !mint || last > 0 {
		return id, err
	}
	vote, err := f.stable.GetUint64([]byte("LastVoteTerm")) // key used by raft
	if err != nil {
		return "", fmt.Errorf("could not read this server's last vote from the raft log: %w", err)
	}
	if vote > 0 {
		return "", &disklog.Damage{Path: f.disk.dir, What: fmt.Sprintf("this server has voted in term %d, but its log is empty", vote)}
	}
	if seeded {
		return id, nil
	}
	if err := f.stable.SetUint64([]byte("CurrentTerm"), 0); err != nil {
		return "", err
	}
	err = raft.BootstrapCluster(f.rc, f.logs, f.stable, f.snaps, f.transport, f.alone())
	if err != nil {
		return "", fmt.Errorf("could not bootstrap the cluster: %w", err)
	}
	return id, nil
}

// alone returns a raft configuration that contains only this server.
func (f raftDeps) alone() raft.Configuration {
	return raft.Configuration{Servers: []raft.Server{{Suffrage: raft.Voter, ID: f.rc.LocalID, Address: f.transport.LocalAddr()}}}
}

// resolveClusterID returns the ID from the state or the cluster file, writing the file if it is
// missing. If neither has an ID and mint is set, it generates one.
func (f raftDeps) resolveClusterID(id string, mint bool) (string, error) {
	if f.disk == nil {
		if id == "" && mint {
			return uuid.GenerateUUID()
		}
		return id, nil
	}
	path := filepath.Join(f.disk.dir, "cluster")
	kept, err := readClusterFile(path)
	switch {
	case err != nil && id == "":
		return "", err
	case id == "" && kept != "":
		return kept, nil
	case id == "" && !mint, id != "" && kept == id:
		return id, nil
	case err == nil && id != "" && kept != "":
		return "", &disklog.Damage{Path: path, What: fmt.Sprintf("it names cluster %s, but the log belongs to cluster %s", kept, id)}
	case id == "":
		if id, err = uuid.GenerateUUID(); err != nil {
			return "", err
		}
	}
	return id, disklog.WriteSealed(path, clusterMagic, clusterFile{ID: id}) // a new ID, or the file was lost or damaged
}

// DataClusterID is like ClusterID, but also knows the ID of data that are not committed yet, or that await their repair. An
// interrupted bootstrap of several servers is no data, because the others may have founded another cluster; see watchOrphan.
func (s *Store) DataClusterID() string {
	n := s.node.Load()
	if n != nil && n.LastIndex() == 1 && len(n.servers()) > 1 {
		return s.ClusterID()
	}
	id := cmp.Or(s.ClusterID(), s.leadership.getClusterID())
	if id == "" && n == nil {
		return SavedClusterID(s.cfg.DataDir)
	}
	return id
}

// SavedClusterID returns the ID of the cluster whose data are in a data directory, or "". The store need not be open.
func SavedClusterID(dataDir string) string {
	if dataDir == "" {
		return ""
	}
	dir := filepath.Join(dataDir, "raft")
	id, _ := readClusterFile(filepath.Join(dir, "cluster")) // Open reports a damaged file
	members, _ := readSavedMembers(dir)
	return cmp.Or(id, members.ClusterID)
}
