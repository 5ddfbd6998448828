package store

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/hashicorp/raft"

	"consul.internal/internal/durable"
	"consul.internal/internal/untrusted"
	"consul.internal/model/lineage"
	"consul.internal/store/disklog"
)

// Recovery writes peers.json for a stopped server. It only reads the log, so that running it as
// root cannot leave behind files that the server is unable to read.
type Recovery struct {
	// Self is the node ID of the stopped server.
	Self string
	// Servers are the members of the cluster as the server last saved them.
	Servers []Peer

	dir  string
	lock *os.File
}

// OpenRecovery locks a server's data directory and reads the saved members. The server cannot start
// until Close is called.
func OpenRecovery(dataDir string) (*Recovery, error) {
	dir := filepath.Join(dataDir, "raft")
	// durable.LockDir would create a missing lock file. Without O_NONBLOCK, the agent's user could hang root with a pipe.
	lock, err := os.OpenFile(filepath.Join(dir, "lock"), os.O_RDONLY|syscall.O_NONBLOCK|syscall.O_NOFOLLOW, 0)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("%s has no raft data: specify the data_dir of a server", dataDir)
	case err != nil:
		return nil, fmt.Errorf("%w: specify the data_dir of a server, as root or as the agent's user", err)
	}
	r := &Recovery{dir: dir, lock: lock}
	if err = syscall.Flock(int(lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); errors.Is(err, syscall.EWOULDBLOCK) {
		err = fmt.Errorf("the server that uses %s is running: stop it first", dataDir)
	}
	if err == nil {
		err = r.readMembers()
	}
	if err != nil {
		return nil, errors.Join(err, r.Close())
	}
	return r, nil
}

func (r *Recovery) readMembers() error {
	var m savedMembers
	if err := disklog.ReadSealed(filepath.Join(r.dir, membersFile), membersMagic, &m); err != nil {
		return fmt.Errorf(
			"could not read the list of servers: %w. "+
				"If this server still has its raft log, start and stop it once, which writes the list again. "+
				"A server whose data_dir was emptied has nothing to recover", err)
	}
	if r.Self = m.Self; r.Self == "" { // written by a release without this field
		id, err := untrusted.ReadFile(filepath.Join(filepath.Dir(r.dir), "node-id"), 1<<10)
		if err != nil {
			return err
		}
		r.Self = strings.TrimSpace(string(id))
	}
	for _, sv := range m.Servers {
		r.Servers = append(r.Servers, Peer{
			ID: string(sv.ID), Name: m.Names[sv.ID], Address: string(sv.Address), NonVoter: sv.Suffrage != raft.Voter,
		})
	}
	return nil
}

// End returns the last entry that the server has stored, which shows an operator which survivor has the newest data.
func (r *Recovery) End() (disklog.End, error) {
	return disklog.ReadEnd(filepath.Join(r.dir, logDir), filepath.Join(r.dir, snapshotDir))
}

// Path returns the path of peers.json.
func (r *Recovery) Path() string { return filepath.Join(r.dir, peersFile) }

// Write saves servers to peers.json. They become the cluster's members when the server next starts.
func (r *Recovery) Write(servers []Peer) error {
	raw, err := json.MarshalIndent(servers, "", "  ")
	if err != nil {
		return err
	}
	if _, err := parsePeers(raw, raft.Configuration{}, raft.Server{ID: raft.ServerID(r.Self)}); err != nil {
		return err
	}
	info, err := r.lock.Stat()
	if err != nil {
		return err
	}
	tmp, err := os.CreateTemp(r.dir, peersFile+".*.tmp") // mode 0600
	if err != nil {
		return err
	}
	_, err = tmp.Write(append(raw, '\n'))
	if owner := info.Sys().(*syscall.Stat_t); err == nil && int(owner.Uid) != os.Geteuid() {
		err = tmp.Chown(int(owner.Uid), int(owner.Gid))
	}
	if err = errors.Join(err, tmp.Sync(), tmp.Close()); err != nil {
		return errors.Join(err, os.Remove(tmp.Name()))
	}
	if err := durable.Rename(tmp.Name(), r.Path()); err != nil {
		return err
	}
	return durable.Remove(filepath.Join(r.dir, lineage.RefusedPeersFile)) // the next start looks for a leader again
}

// Close unlocks the data directory, so that the server can start again.
func (r *Recovery) Close() error { return r.lock.Close() }
