package store

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"consul.internal/internal/durable"
	"consul.internal/model/catalog"
	"consul.internal/model/generic"
	"consul.internal/model/kv"
	"consul.internal/store/disklog"
	"consul.internal/store/fsm"
)

// A machine that starts once with the package's file founds a cluster, which would later keep it out of the cluster that it was
// meant for. The file disklog.UnusedFile marks such data, so that SetAsideUnused may move them away.
//
// The invariant is that marked data contain nothing that the agent would not write again by itself. The mark is therefore written
// before the first log entry, and removed before any other write enters the log. It never returns.

// unusedMark is the mark of a running store.
type unusedMark struct {
	mu   sync.Mutex // held until the removal is durable
	set  atomic.Bool
	path string
}

// openUnusedMark reads the mark. If the log is empty, it decides anew whether the data will be marked.
func (s *Store) openUnusedMark(empty, seeded bool) error {
	if s.disk == nil {
		return nil
	}
	m := &s.unused
	m.mu.Lock()
	defer m.mu.Unlock()
	m.path = filepath.Join(s.disk.dir, disklog.UnusedFile)
	var err error
	switch {
	case empty && s.cfg.MarkUnused && s.cfg.Bootstrap && !seeded:
		err = durable.WriteFile(m.path, nil)
	case empty:
		err = durable.Remove(m.path)
	}
	m.set.Store(IsUnused(s.cfg.DataDir))
	return err
}

// IsUnused reports whether the data of this server may still be set aside.
func (s *Store) IsUnused() bool { return s.unused.set.Load() }

// NoteUse removes the mark of unused data, if there is one.
func (s *Store) NoteUse() error {
	m := &s.unused
	if !m.set.Load() {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := durable.Remove(m.path); err != nil {
		return fmt.Errorf("could not record that this server's data are in use; check the disk of data_dir: %w", err)
	}
	m.set.Store(false)
	return nil
}

// noteWrite calls NoteUse, unless the command is the leader's bookkeeping or concerns only this server's own node.
func (s *Store) noteWrite(t fsm.Type, body any) error {
	if !s.IsUnused() || t == fsm.TypeCluster || t == fsm.TypeCoordinates || t == fsm.TypeCheckpoint {
		return nil
	}
	own := false
	switch c := body.(type) {
	case *catalog.Registration:
		own = c.Node != nil && (s.HasID(c.Node.ID) || s.isOwnNode(c.Node.Name))
	case *catalog.Deregistration:
		own = true // the catalog has no other node
	case *fsm.ChangeObject:
		own = c.Object.Kind == generic.KindOrder
	case *fsm.Transaction:
		own = !slices.ContainsFunc(c.Ops, func(op kv.Op) bool { return !s.changesOwnNode(op) })
	}
	if own {
		return nil
	}
	return s.NoteUse()
}

func (s *Store) isOwnNode(name string) bool {
	n, found := s.state.Node(name)
	return found && s.HasID(n.ID)
}

func (s *Store) changesOwnNode(op kv.Op) bool {
	switch {
	case op.KV != nil:
		return false
	case op.Node != nil:
		return s.isOwnNode(op.Node.Node.Name)
	case op.Service != nil:
		return s.isOwnNode(op.Service.Node)
	}
	return op.Check != nil && s.isOwnNode(op.Check.Check.Node)
}

// IsUnused reports whether dataDir contains raft data that are marked as unused.
func IsUnused(dataDir string) bool {
	_, err := os.Lstat(filepath.Join(dataDir, "raft", disklog.UnusedFile))
	return err == nil
}

// HasUsedData reports whether dataDir contains unmarked raft data, or cannot be read.
func HasUsedData(dataDir string) bool {
	return !IsUnused(dataDir) && slices.ContainsFunc([]string{logDir, snapshotDir, membersFile}, func(name string) bool {
		_, err := os.Lstat(filepath.Join(dataDir, "raft", name))
		return !errors.Is(err, fs.ErrNotExist)
	})
}

// SetAsideUnused moves unused raft data into a new subdirectory of dataDir, and returns its path. It returns "" if there are no such
// data. others are further entries of dataDir that belong to the cluster.
//
// raft's directory moves last, and takes the mark along. After a crash, the next call thus moves what is left.
func SetAsideUnused(dataDir string, others ...string) (to string, err error) {
	if !IsUnused(dataDir) {
		return "", nil
	}
	lock, err := durable.LockDir(filepath.Join(dataDir, "raft"))
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, lock.Unlock()) }()
	if !IsUnused(dataDir) { // another process had the lock
		return "", nil
	}
	to = filepath.Join(dataDir, "former-"+time.Now().UTC().Format("20060102-150405.000"))
	if err := durable.MkdirAll(to); err != nil {
		return "", err
	}
	files := removalFiles{}
	for _, name := range slices.Concat(others, []string{lastSeenFile, files.path(), files.journalPath(), "raft"}) {
		if err := durable.Rename(filepath.Join(dataDir, name), filepath.Join(to, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return "", err
		}
	}
	return to, nil
}
