package agent

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"go.uber.org/zap"

	"consul.internal/catalog"
	"consul.internal/checks"
)

// resultLife is how long check results saved at shutdown remain usable: long enough for a restart,
// but no longer than a typical check interval.
const resultLife = 30 * time.Second

// savedResults is the on-disk form of the latest check results. A restarted agent starts from
// these results, so that its services do not turn critical.
type savedResults struct {
	Format  int
	Saved   time.Time
	Results map[string]savedResult // by check ID
}

type savedResult struct {
	Definition string // see definitionSum
	Status     catalog.Status
	Output     string
}

func (f *files) resultsPath() string { return filepath.Join(f.dir, "check-results.json") }

// definitionSum returns a fingerprint of what a check does. A new token does not change it.
func definitionSum(def checks.Definition) string {
	def.Token = ""
	data, _ := json.Marshal(def) // a Definition always marshals
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:])
}

// saveResults persists the results of all checks except TTL checks, which have their own files.
func (r *registrar) saveResults() error {
	saved := savedResults{Format: fileFormat, Saved: time.Now(), Results: map[string]savedResult{}}
	for id, e := range r.state.allChecks() {
		if e.def != nil && e.def.Kind() != checks.KindTTL {
			saved.Results[id] = savedResult{definitionSum(*e.def), e.check.Status, e.check.Output}
		}
	}
	if len(saved.Results) == 0 {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return errors.Join(r.files.write(r.files.resultsPath(), saved), r.files.queue.flush())
}

// takeResults copies recently saved results into states, for checks whose definitions have not
// changed. It then deletes the results file, which is outdated as soon as the checks run.
func (r *registrar) takeResults(states map[string]savedState, all []*checkPlan) error {
	if r.files.dir == "" {
		return nil
	}
	path := r.files.resultsPath()
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var saved savedResults
	if err == nil {
		err = readSaved(data, &saved)
	}
	if err != nil {
		r.log.Warn("Could not read the last results of checks; they are critical until their first run", zap.String("file", path), zap.Error(err))
	} else if time.Since(saved.Saved).Abs() <= resultLife {
		for _, p := range all {
			if last := saved.Results[p.id]; p.def != nil && last.Status.Valid() && last.Definition == definitionSum(*p.def) {
				states[p.id] = savedState{ID: p.id, Status: last.Status, Output: checks.Clean(last.Output, r.cfg.CheckOutputMaxSize)}
			}
		}
	}
	return r.files.remove(path)
}
