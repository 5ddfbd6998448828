package replication

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"consul.internal/internal/durable"
	"consul.internal/internal/shell"
	"consul.internal/model/condition"
	"consul.internal/model/promotion"
	"consul.internal/server/backend"
)

// unreplicatedFile is the file to which this leader adds each kind's unreplicated changes. Each change of the primary begins a new one.
type unreplicatedFile struct {
	writing backend.Lock
	// awaited holds, for each reported file of copies, the changes that have not come back. The lock writing guards it.
	awaited map[promotion.SavedChanges][]awaitedChange

	mu      sync.Mutex
	path    string
	changes []unreplicatedChange
	failure error // error of the last write, or nil
}

// begin makes the next changes go to a new file.
func (f *unreplicatedFile) begin() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.path, f.changes, f.failure = "", nil, nil
}

// writeUnreplicated adds the changes of one kind to the file of unreplicated changes, which only its owner may read. The caller
// holds s.unreplicated.writing.
func (s *Replicator) writeUnreplicated(changes []unreplicatedChange, asPrimary bool) (promotion.SavedChanges, error) {
	f, now := &s.unreplicated, time.Now().UTC()
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.path == "" {
		f.path = s.newUnreplicatedPath(now)
	}
	others := slices.DeleteFunc(slices.Clone(f.changes), func(c unreplicatedChange) bool { return c.Kind == changes[0].Kind })
	all := append(others, changes...)
	slices.SortFunc(all, func(a, b unreplicatedChange) int { return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.ID, b.ID)) })
	saved := promotion.SavedChanges{Node: s.Config.Node, File: f.path, Changes: len(all), Copies: !asPrimary}
	for _, c := range all {
		if c.Change == deleted {
			saved.Deletions++
		}
	}
	text, err := json.MarshalIndent(struct {
		Datacenter, Primary string
		Saved               time.Time
		Changes             []unreplicatedChange
	}{s.Config.Datacenter, s.Primary(), now.Truncate(time.Second), all}, "", "  ")
	if err == nil {
		err = durable.WriteFile(f.path, append(text, '\n'))
	}
	if f.failure = err; err == nil {
		f.changes = all
	}
	return saved, err
}

// unreplicatedFileProblem returns a message for operators if the last write of the file failed, and "" otherwise.
func (s *Replicator) unreplicatedFileProblem() string {
	f := &s.unreplicated
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.failure == nil {
		return ""
	}
	return fmt.Sprintf("replication waits, also that of revocations, because server %s cannot save the objects that the primary lacks: "+
		"%v; make its data_dir writable", s.Config.Node, f.failure)
}

// newUnreplicatedPath returns the path of a file that does not exist.
func (s *Replicator) newUnreplicatedPath(now time.Time) string {
	for ; ; now = now.Add(time.Second) {
		name := fmt.Sprintf("uncopied-changes-%s-%d-%s.json",
			s.Config.Datacenter, s.PromotionRecord().Last().Generation, now.Format("20060102T150405Z"))
		path := filepath.Join(cmp.Or(s.Config.DataDir, os.TempDir()), name)
		if _, err := os.Lstat(path); err != nil {
			return path
		}
	}
}

// savedFiles returns the files of unreplicated changes that no operator has dismissed yet. It includes the file named in the
// promotion record, which a former primary fills in for compatibility with release 0.3.0.
func (s *Replicator) savedFiles() []promotion.SavedChanges {
	all := s.replica().Saved
	if r := s.PromotionRecord(); r != nil && r.Saved != nil && !slices.ContainsFunc(all, r.Saved.SameFile) {
		return slices.Concat(all, []promotion.SavedChanges{*r.Saved})
	}
	return all
}

func (s *Replicator) savedProblem(saved promotion.SavedChanges) condition.FederationProblem {
	text := fmt.Sprintf("changes of the former primary %s were never copied and are undone (%d, of which %d are deletions or revocations)",
		s.Config.Datacenter, saved.Changes, saved.Deletions)
	advice := "repeat those that you need"
	if saved.Copies {
		advice = "first start the primary's servers that are down, which may bring them back; otherwise " + advice
		text = fmt.Sprintf("%s has replaced or deleted copies that differed from its new or rebuilt primary (%d, which may be newer or older)",
			s.Config.Datacenter, saved.Changes)
	}
	return condition.FederationProblem{
		Code: condition.ChangesSaved.Code, Value: s.Primary(), Datacenter: s.Primary(),
		Text: fmt.Sprintf("%s; server %s has them in %s, where those marked Inherited may be outdated", text, saved.Node, saved.File),
	}.Advising("; %s, then run in %s: consul federation accept %s", advice, s.Config.Datacenter, shell.Args(s.Primary()))
}

// dismissSaved stops reporting the files of unreplicated changes as problems. It does not delete them.
func (s *Replicator) dismissSaved(ctx context.Context) error {
	done, err := s.unreplicated.writing.Acquire(ctx)
	if err != nil {
		return err
	}
	defer done()
	s.unreplicated.begin() // use a new file next time, since the operator may delete this one
	s.unreplicated.awaited = nil
	if err := s.editReplica(ctx, func(r *promotion.Replica) { r.Saved = nil }); err != nil {
		return err
	}
	if r := s.PromotionRecord(); r == nil || r.Saved == nil {
		return nil
	}
	return s.editPromotionRecord(ctx, func(r *promotion.Record) string {
		r.Saved = nil
		return ""
	})
}
