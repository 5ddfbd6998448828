package wan

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"sync"
	"time"

	"consul.internal/internal/fault"
)

// mark records a datacenter's most recent removal or readmission.
type mark struct {
	Gone bool
	At   int64 // time of the change in Unix nanoseconds; the latest mark wins
}

// removedDatacenters tracks and persists which datacenters have been removed. It also remembers
// readmissions, so that a delayed message cannot remove a datacenter again.
type removedDatacenters struct {
	path string

	mu      sync.Mutex
	marks   map[string]mark
	unsaved bool            // the last write has failed
	joins   int             // number of operator-initiated joins in progress
	met     map[string]bool // removed datacenters encountered during operator-initiated joins
}

func newRemovedDatacenters(path string) *removedDatacenters {
	return &removedDatacenters{path: path, marks: map[string]mark{}, met: map[string]bool{}}
}

func (f *removedDatacenters) load() error {
	if f.path == "" {
		return nil
	}
	data, err := os.ReadFile(f.path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if err == nil {
		err = json.Unmarshal(data, &f.marks)
	}
	if err != nil {
		return fmt.Errorf("could not read the list of removed datacenters: %w; delete %s if no datacenter was removed", err, f.path)
	}
	if f.marks == nil {
		f.marks = map[string]mark{}
	}
	return nil
}

// save writes the file. The caller holds f.mu.
func (f *removedDatacenters) save() error {
	if f.path == "" {
		return nil
	}
	err := writeJSON(f.path, f.marks)
	f.unsaved = err != nil
	return err
}

// retrySave repeats a failed write.
func (f *removedDatacenters) retrySave() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.unsaved {
		return nil
	}
	return f.save()
}

// admits reports whether servers of a datacenter may be members.
func (f *removedDatacenters) admits(dc string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.marks[dc].Gone {
		return true
	}
	if f.joins > 0 {
		f.met[dc] = true
		return true
	}
	return false
}

// has reports whether a datacenter was removed.
func (f *removedDatacenters) has(dc string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.marks[dc].Gone
}

func (f *removedDatacenters) any() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.marks) > 0
}

func (f *removedDatacenters) all() map[string]mark {
	f.mu.Lock()
	defer f.mu.Unlock()
	return maps.Clone(f.marks)
}

func (f *removedDatacenters) set(dc string, gone bool) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.marks) >= maxRemoved && f.marks[dc] == (mark{}) {
		return fault.Newf(fault.RateLimited,
			"cannot remove another datacenter: the limit of %d removed datacenters is reached", len(f.marks))
	}
	f.marks[dc] = mark{gone, max(time.Now().UnixNano(), f.marks[dc].At+1)}
	return f.save()
}

// merge adopts newer removals and readmissions from another server, and returns the newly removed datacenters. Entries for the
// local datacenter are ignored.
func (f *removedDatacenters) merge(marks map[string]mark, own string) (fresh []string, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	changed := false
	for dc, m := range marks {
		old := f.marks[dc]
		noRoom := len(f.marks) >= maxRemoved && old == (mark{})
		if dc == own || dc == "" || m.At <= old.At || noRoom {
			continue
		}
		f.marks[dc], changed = m, true
		if m.Gone {
			fresh = append(fresh, dc)
		}
	}
	if changed {
		err = f.save()
	}
	slices.Sort(fresh)
	return fresh, err
}

// beginJoin temporarily admits removed datacenters to the pool. The matching endJoin call returns the datacenters that joined in
// the meantime, and readmits them permanently.
func (f *removedDatacenters) beginJoin() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.joins++
}

func (f *removedDatacenters) endJoin() (back []string, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.joins--
	for dc := range f.met {
		if f.marks[dc].Gone {
			f.marks[dc] = mark{false, max(time.Now().UnixNano(), f.marks[dc].At+1)}
			back = append(back, dc)
		}
	}
	clear(f.met)
	if len(back) > 0 {
		err = f.save()
	}
	return back, err
}
