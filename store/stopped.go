package store

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/durable"
	"consul.internal/internal/fault"
	"consul.internal/internal/logx"
	"consul.internal/internal/notify"
	"consul.internal/model/lineage"
	"consul.internal/store/disklog"
)

const (
	stoppedFile, stoppedMagic     = "stopped", "consul-stopped 1"
	dismissedFile, dismissedMagic = "dismissed", "consul-dismissed 1"
	// pausedFile is empty, and exists during a pause. A server that starts with it has not met its rivals yet, so it pauses for rivalSilence.
	pausedFile = "paused"
)

// stopState says whether this server has stopped because of another history. A stopped server acts as without a leader, while its
// raft goes on. Only the holder of Forks.deciding, or the start of raft, changes the state.
type stopState struct {
	s       *Store
	stopped atomic.Bool
	copied  atomic.Bool   // the server has stopped, and may be a copy
	changed chan struct{} // signals a change of stopped; capacity 1

	mu        sync.Mutex
	needs     serverNames // see lineage.Verdict.Needs; saved in stoppedFile
	dismissed serverNames // the rivals that no longer count; saved in dismissedFile

	paused      bool      // pausedFile exists
	pausedUntil time.Time // the end of the pause after a start
	unsaved     bool      // a file differs from memory
	warning     logx.Throttle
}

// serverNames maps node IDs to node names.
type serverNames map[string]string

func (n serverNames) ids() []string { return slices.Sorted(maps.Keys(n)) }

func (st *stopState) isStopped() bool { return st.stopped.Load() }

// waitsFor returns the voters whose majority must support this history before the server goes on, or nil.
func (st *stopState) waitsFor() []string {
	st.mu.Lock()
	defer st.mu.Unlock()
	return st.needs.ids()
}

func (st *stopState) dismissedIDs() []string {
	st.mu.Lock()
	defer st.mu.Unlock()
	return st.dismissed.ids()
}

func (st *stopState) nameOf(id string) string {
	st.mu.Lock()
	defer st.mu.Unlock()
	return st.needs[id]
}

// load reads the files. After a recovery or a wipe they are gone.
func (st *stopState) load() error {
	var needs, dismissed serverNames
	if d := st.s.disk; d != nil {
		err := disklog.ReadSealed(filepath.Join(d.dir, stoppedFile), stoppedMagic, &needs)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fault.Newf(fault.Invalid, "this server has stopped because of another history, and cannot read why; "+
				"start the other servers, and then delete the file: %v", err)
		}
		_ = disklog.ReadSealed(filepath.Join(d.dir, dismissedFile), dismissedMagic, &dismissed) // without it, those rivals count again
	}
	st.mu.Lock()
	st.needs, st.dismissed = needs, dismissed
	st.mu.Unlock()
	st.copied.Store(false)
	st.paused, st.pausedUntil = st.s.raftFile(pausedFile) != "", time.Time{}
	if st.paused {
		st.pausedUntil = time.Now().Add(rivalSilence)
	}
	if st.set(len(needs) > 0 || st.paused) {
		notify.Signal(st.s.forks.wake)
	}
	return nil
}

// replace changes the lists, and saves them. If the disk fails, they hold until the server's next start.
func (st *stopState) replace(needs, dismissed serverNames) {
	st.mu.Lock()
	st.unsaved = st.unsaved || !maps.Equal(st.needs, needs) || !maps.Equal(st.dismissed, dismissed)
	st.needs, st.dismissed = needs, dismissed
	st.mu.Unlock()
	d := st.s.disk
	if !st.unsaved || d == nil {
		return
	}
	save := func(file, magic string, names serverNames) error {
		if len(names) == 0 {
			return durable.Remove(filepath.Join(d.dir, file))
		}
		return disklog.WriteSealed(filepath.Join(d.dir, file), magic, names)
	}
	err := errors.Join(save(stoppedFile, stoppedMagic, needs), save(dismissedFile, dismissedMagic, dismissed))
	st.unsaved = err != nil
	if err != nil && st.warning.Allow(demoteWarnInterval) {
		st.s.logger.Warn("could not save whether this server has stopped because of another history; retrying. Check the disk of data_dir",
			zap.String("directory", d.dir), zap.Error(err))
	}
}

// lists returns copies of both lists, which are never nil.
func (st *stopState) lists() (needs, dismissed serverNames) {
	st.mu.Lock()
	defer st.mu.Unlock()
	needs, dismissed = serverNames{}, serverNames{}
	maps.Copy(needs, st.needs)
	maps.Copy(dismissed, st.dismissed)
	return needs, dismissed
}

// set stops the server or lets it go on, and returns its argument.
func (st *stopState) set(stopped bool) bool {
	switch was := st.stopped.Swap(stopped); {
	case was == stopped:
		return stopped
	case stopped:
		st.s.logger.Warn("this server has stopped because of another history of the data. It keeps its data and answers DNS, " +
			`but takes no writes; "consul status" says what to do`)
	default:
		st.s.logger.Info("no other history of the data stops this server any more")
	}
	notify.Signal(st.changed)
	return stopped
}

// update applies the verdict of a round.
func (st *stopState) update(m *meeting, leaderStopped bool) {
	needs, dismissed := st.lists()
	if m.verdict.Needs != nil {
		needs = serverNames{}
		for _, id := range m.verdict.Needs {
			needs[id] = st.s.forks.nameIn(m, id)
		}
	}
	refuted := m.verdict.Doubts && m.verdict.Keeper != nil && m.verdict.Needs == nil // the first round may have missed a twin
	if len(needs) > 0 && (refuted || st.s.forks.hasOnly(dismissed) || lineage.Supported(m.self, m.others, needs.ids())) {
		needs = nil
	}
	st.replace(needs, dismissed)
	if st.s.forks.hasOnly(dismissed) {
		st.pausedUntil = time.Time{}
	}
	pauses := m.verdict.Pauses || time.Now().Before(st.pausedUntil)
	stopped := st.set(len(needs) > 0 || pauses || m.verdict.GivesWay || leaderStopped)
	st.notePause(pauses)
	st.copied.Store(stopped && m.verdict.Copy)
}

// notePause creates or removes pausedFile. After a failure, the next round tries again.
func (st *stopState) notePause(pauses bool) {
	if st.s.disk == nil || pauses == st.paused {
		return
	}
	path := filepath.Join(st.s.disk.dir, pausedFile)
	if (pauses && durable.WriteFile(path, nil) == nil) || (!pauses && durable.Remove(path) == nil) {
		st.paused = pauses
	}
}

// shareDismissals adopts the dismissals of this side's other servers, and ends those of servers that are no rivals any more. It
// returns the dismissed IDs.
func (st *stopState) shareDismissals(m *meeting) []string {
	needs, dismissed := st.lists()
	isRival := func(id string) bool {
		return slices.ContainsFunc(m.others, func(s lineage.Server) bool { return s.ID == id && m.self.Refuses(s) })
	}
	for _, r := range m.answers {
		if m.self.Refuses(r.Server) || r.Server.Waiting {
			continue
		}
		if !isRival(r.Server.ID) {
			delete(dismissed, r.Server.ID)
		}
		for _, id := range r.Dismissed {
			if isRival(id) {
				dismissed[id] = st.s.forks.nameIn(m, id)
			}
		}
	}
	st.replace(needs, dismissed)
	return dismissed.ids()
}

// hasOnly reports whether this server has met rivals since its start, and all of them are dismissed.
func (f *Forks) hasOnly(dismissed serverNames) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	for m := range f.rivals {
		if dismissed[m.ID] == "" {
			return false
		}
	}
	return len(f.rivals) > 0
}

// rivalsNamed returns the rivals with a node name. Only a server that has answered as a rival is found, so the removal of a server
// that is merely off never lets a stopped server go on.
func (f *Forks) rivalsNamed(node string) serverNames {
	f.mu.Lock()
	defer f.mu.Unlock()
	found := serverNames{}
	for m, r := range f.rivals {
		if r.answer != nil && strings.EqualFold(cmp.Or(r.answer.Names[m.ID], r.answer.Report.Node), node) {
			found[m.ID] = node
		}
	}
	return found
}

// HasRival reports whether the server with a node name holds another history.
func (f *Forks) HasRival(node string) bool { return len(f.rivalsNamed(node)) > 0 }

// Dismiss makes the rival with a node name count no longer, at all servers of this history. An operator's revocation or removal calls
// it, so that a stale or stolen machine cannot hold the cluster up. It does nothing for other names.
func (f *Forks) Dismiss(ctx context.Context, node string) error {
	found := f.rivalsNamed(node)
	if len(found) == 0 {
		return nil
	}
	if err := f.lock(ctx); err != nil {
		return fault.Newf(fault.Unavailable, "this server is busy with the history of server %s; try again: %w", node, err)
	}
	defer f.unlock()
	needs, dismissed := f.stop.lists()
	for id, name := range found {
		if dismissed[id] == "" {
			f.s.logger.Info("a server with another history no longer counts, because an operator has removed it", zap.String("server", name))
		}
		dismissed[id] = name
	}
	f.stop.replace(needs, dismissed)
	notify.Signal(f.wake)
	return nil
}

// MayBeCopy reports whether this server stays out of its cluster, and may be a copy of a server that runs. It must then leave its
// name and its catalog entry to that server.
func (f *Forks) MayBeCopy() bool {
	look := f.look.Load()
	return f.stop.copied.Load() || (look != nil && look.moved)
}
