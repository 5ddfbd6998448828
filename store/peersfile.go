package store

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"consul.internal/internal/durable"
	"consul.internal/internal/hclconf"
	"consul.internal/model/lineage"
	"consul.internal/store/disklog"
)

const (
	peersFile = lineage.PeersFile
	peersInfo = "peers.info"
	// recoveryTerms is the number of terms that a recovery skips, to avoid the terms that lost servers may use if they come back
	// and hold their own elections. raft assumes that entries with the same index and term are identical.
	recoveryTerms = 1000
	termKey       = "CurrentTerm" // in raft's stable store
)

// peersText is the content of peers.info, the instructions for peers.json.
const peersText = `How to recover a cluster that has permanently lost the majority of its servers

If a majority of the servers can be started again, start them. Nothing else is
needed, even if their addresses have changed.

If a majority is lost: stop all remaining servers, run "consul operator raft
recover" on each of them, and start them. The command writes the file peers.json
into this directory. It can also be written by hand, with the same content on
each server. It lists the remaining servers, with one object for each:

[
  {"id": "<node ID of the server>", "address": "<IP>:<server port>", "non_voter": false}
]

The node ID of a server is in the file node-id in its data directory. The
servers then use this list as the members of the cluster, and delete the file.
A server that finds a leader within 5 seconds of its start cancels the recovery.
Writes that only lost servers had are lost, and some writes that were not
acknowledged may appear.
`

// operatorPeers is a valid peers.json.
type operatorPeers struct {
	path    string
	config  raft.Configuration
	written time.Time
}

// readPeers returns the content of peers.json, or nil if there is no such file. own is this server's address.
func (d *disk) readPeers(known replayResult, own raft.ServerAddress) (*operatorPeers, error) {
	path := filepath.Join(d.dir, peersFile)
	raw, err := hclconf.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err == nil {
		err = hclconf.CheckJSON(path, raw)
	}
	if err != nil {
		return nil, err
	}
	config, err := parsePeers(raw, known.config, raft.Server{ID: d.nodeID, Address: own})
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	if known.last == 0 {
		return nil, fmt.Errorf("%s: this server has no data to recover: delete the file, and the server joins the others", path)
	}
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	return &operatorPeers{path, config, info.ModTime()}, nil
}

// recoverPeers replaces the servers of the cluster with those that an operator has written to peers.json, and deletes the file.
// peers_look.go has checked that the cluster needs it.
func (s *Store) recoverPeers(f raftDeps, known replayResult) (replayResult, error) {
	d := s.disk
	if err := writeOnce(filepath.Join(d.dir, peersInfo), []byte(peersText)); err != nil {
		return known, err
	}
	file, err := d.readPeers(known, f.transport.LocalAddr())
	if file == nil {
		return known, err
	}
	d.logger.Warn("found peers.json, recovering the raft configuration from it",
		zap.String("file", file.path), zap.Any("servers", file.config.Servers))
	term := currentTerm(f.stable)
	known.assumed = assumedCommits{Known: s.lineage.replayed(known, term).Committed, Applied: known.last}
	if voters := voterIDs(file.config.Servers); !slices.Equal(voters, voterIDs(known.config.Servers)) {
		known.lineage.Recovery = lineage.Recovery{
			Index: known.last, Time: cmp.Or(file.written.UnixNano(), 1), Voters: lineage.HashVoters(voters), Size: len(voters),
		}
	}
	if err := d.saveLineage(known.lineage, known.assumed); err != nil {
		return known, err
	}
	if err := raft.RecoverCluster(f.rc, replayedFSM{d.fsm}, f.logs, f.stable, f.snaps, f.transport, file.config); err != nil {
		return known, fmt.Errorf("could not recover the raft configuration from %s: %w", file.path, err)
	}
	if d.fsm.Stopped() != nil {
		return known, d.fsm.Stopped()
	}
	if err := f.stable.SetUint64([]byte(termKey), term+recoveryTerms); err != nil {
		return known, err
	}
	ended := []string{filepath.Join(d.dir, stoppedFile), filepath.Join(d.dir, pausedFile), filepath.Join(d.dir, dismissedFile), file.path}
	if err := durable.Remove(ended...); err != nil {
		return known, err
	}
	d.recovered.Store(true)
	d.logger.Info("recovered the raft configuration and deleted peers.json")
	known.config, known.resumeAt = file.config, resumePoint{} // raft reads its new snapshot
	return known, nil
}

// replayedFSM keeps raft.RecoverCluster from reading the snapshot again. The state has it already, and DNS answers from that state.
type replayedFSM struct{ raft.FSM }

func (replayedFSM) Restore(io.ReadCloser) error { return nil }

// currentTerm returns the term that raft has stored, or 0.
func currentTerm(stable raft.StableStore) uint64 {
	term, _ := stable.GetUint64([]byte(termKey)) // raft reads it again, and reports a failure
	return term
}

// writeOnce writes a file unless it already has this content.
func writeOnce(path string, content []byte) error {
	if old, err := os.ReadFile(path); err == nil && bytes.Equal(old, content) {
		return nil
	}
	return durable.WriteFile(path, content)
}

// Peer is a server in peers.json.
type Peer struct {
	Name     string `json:"-"` // "" if unknown
	ID       string `json:"id"`
	Address  string `json:"address"`
	NonVoter bool   `json:"non_voter"`
}

// parsePeers parses peers.json. It is a list of objects or, in the old format, of addresses,
// whose IDs are looked up in the known configuration.
func parsePeers(raw []byte, known raft.Configuration, self raft.Server) (raft.Configuration, error) {
	var c raft.Configuration
	var addresses []string
	var peers []Peer
	if err := json.Unmarshal(raw, &addresses); err == nil {
		for _, a := range addresses {
			id := ""
			for _, sv := range append([]raft.Server{self}, known.Servers...) {
				if string(sv.Address) == a {
					id = string(sv.ID)
					break
				}
			}
			if id == "" {
				return c, fmt.Errorf(
					`the ID of the server with address %s is unknown: replace the address by {"id": ..., "address": %q}`, a, a)
			}
			peers = append(peers, Peer{ID: id, Address: a})
		}
	} else {
		dec := json.NewDecoder(bytes.NewReader(raw))
		dec.DisallowUnknownFields()
		if err := dec.Decode(&peers); err != nil {
			return c, fmt.Errorf("peers.json is not a list of servers: %w", err)
		}
		if _, err := dec.Token(); !errors.Is(err, io.EOF) {
			return c, errors.New("unexpected data after the list of servers in peers.json: remove it")
		}
	}
	ids, addrs, voters := map[string]bool{}, map[string]bool{}, 0
	for i, p := range peers {
		switch {
		case p.ID == "" || p.Address == "":
			return c, fmt.Errorf("server %d in peers.json has no id or no address: give both", i+1)
		case ids[p.ID] || addrs[p.Address]:
			return c, fmt.Errorf("server %s at %s: its id or address is listed twice in peers.json; keep one", p.ID, p.Address)
		}
		ids[p.ID], addrs[p.Address] = true, true
		sv := raft.Server{Suffrage: raft.Voter, ID: raft.ServerID(p.ID), Address: raft.ServerAddress(p.Address)}
		if p.NonVoter {
			sv.Suffrage = raft.Nonvoter
		} else {
			voters++
		}
		c.Servers = append(c.Servers, sv)
	}
	if voters == 0 {
		return c, errors.New("at least one server in peers.json must be a voter, without \"non_voter\": true")
	}
	if !ids[string(self.ID)] {
		return c, fmt.Errorf("this server, %s, is not in the list of servers in peers.json: add it", self.ID)
	}
	return c, nil
}

// savedMembers is a copy of the cluster's membership outside the log. It is needed when the log
// is damaged.
type savedMembers struct {
	// Self is the node ID of the server that wrote the file; "" in files of older releases.
	Self      string `json:",omitempty"`
	ClusterID string
	Servers   []raft.Server
	// Names maps each server to its last known node name, for use by Recovery.
	Names map[raft.ServerID]string `json:",omitempty"`
}

const (
	membersFile  = "members"
	membersMagic = "consul-members 1"
	// membersInterval is how often the members file is refreshed. Membership changes are rare,
	// because they result from operator action.
	membersInterval = 5 * time.Second
	// firstMembersInterval replaces membersInterval until the file is first written.
	firstMembersInterval = 500 * time.Millisecond
)

// readSavedMembers returns the saved members; found is false if the file is missing or damaged.
func readSavedMembers(dir string) (m savedMembers, found bool) {
	err := disklog.ReadSealed(filepath.Join(dir, membersFile), membersMagic, &m)
	return m, err == nil
}

// saveMembers keeps the members file up to date until the store closes or raft is replaced.
func (s *Store) saveMembers(n *node) {
	last, _ := readSavedMembers(s.disk.dir)
	for {
		last = s.updateMembers(n, last)
		pause := membersInterval
		if len(last.Servers) == 0 {
			pause = firstMembersInterval
		}
		select {
		case <-time.After(pause):
		case <-n.gone:
			return
		case <-s.ctx.Done():
			s.updateMembers(n, last) // save once more at shutdown, so that Recovery sees the latest members
			return
		}
	}
}

// updateMembers writes the file if the members differ from last, and returns its content.
func (s *Store) updateMembers(n *node, last savedMembers) savedMembers {
	f := n.GetConfiguration() // never blocks
	if f.Error() != nil || len(f.Configuration().Servers) == 0 {
		return last
	}
	names := map[raft.ServerID]string{}
	for _, c := range s.deps.Pool() {
		names[raft.ServerID(c.ID)] = c.Name
	}
	now := savedMembers{
		Self: s.cfg.NodeID, ClusterID: cmp.Or(s.ClusterID(), last.ClusterID),
		Servers: f.Configuration().Servers, Names: map[raft.ServerID]string{},
	}
	for _, sv := range now.Servers {
		now.Names[sv.ID] = cmp.Or(names[sv.ID], last.Names[sv.ID])
	}
	if reflect.DeepEqual(now, last) {
		return last
	}
	if err := disklog.WriteSealed(filepath.Join(s.disk.dir, membersFile), membersMagic, now); err != nil {
		s.logger.Warn("could not save the list of servers needed for a recovery from lost quorum; retrying. Check the disk of data_dir",
			zap.String("directory", s.disk.dir), zap.Error(err))
		return last
	}
	return now
}
