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

	"consul.internal/checks"
	"consul.internal/model/catalog"
	"consul.internal/model/definition"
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
	Definition string // fingerprint from definitionSum
	Status     catalog.Status
	Output     string
	Unchecked  bool `json:",omitempty"` // the check had no result yet
}

func (f *files) resultsPath() string { return filepath.Join(f.dir, "check-results.json") }

// definitionSum returns a fingerprint of what a check does. A new token does not change it.
func definitionSum(def definition.Check) string {
	def.Token = ""
	data, _ := json.Marshal(def) // a Definition always marshals
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:])
}

// saveResults persists the results of all checks except TTL checks, which have their own files.
func (r *registrar) saveResults() error {
	saved := savedResults{Format: fileFormat, Saved: time.Now(), Results: map[string]savedResult{}}
	for id, e := range r.state.allChecks() {
		if e.def != nil && e.def.Kind() != definition.TTLCheck {
			saved.Results[id] = savedResult{definitionSum(*e.def), e.check.Status, e.check.Output, e.unchecked}
		}
	}
	if len(saved.Results) == 0 && len(r.state.allServices()) == 0 {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return errors.Join(r.files.write(r.files.resultsPath(), saved), r.files.queue.flush())
}

// takeResults adds the initial state of each non-TTL check to states. The checks in all[:persisted] came from the HTTP API or from
// containers.
//
// After a quick restart, a check with an unchanged definition starts from its saved result. After a crash or a long stop, every
// check starts without a result (unchecked), because the services may have stopped too.
func (r *registrar) takeResults(states map[string]savedState, all []*checkPlan, persisted int) error {
	results, recent := r.readResults()
	for i, p := range all {
		if p.def == nil || p.def.Kind() == definition.TTLCheck {
			continue
		}
		switch last := results[p.id]; {
		case last.Unchecked, !recent && i < persisted:
			states[p.id] = savedState{ID: p.id, Status: catalog.Critical, unchecked: true}
		case !recent: // this may be the first start, where the definition's status applies; see compareChecks
			states[p.id] = savedState{ID: p.id, Status: p.check.Status, unchecked: true}
		case last.Status.Valid() && last.Definition == definitionSum(*p.def):
			states[p.id] = savedState{ID: p.id, Status: last.Status, Output: checks.Clean(last.Output, r.cfg.CheckOutputMaxSize)}
		}
	}
	return r.files.remove(r.files.resultsPath()) // outdated as soon as the checks run
}

// readResults returns the saved results by check ID, if they are at most resultLife old.
func (r *registrar) readResults() (results map[string]savedResult, recent bool) {
	if r.files.dir == "" {
		return nil, false
	}
	path := r.files.resultsPath()
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, false
	}
	var saved savedResults
	if err == nil {
		err = readSaved(data, &saved)
	}
	if err != nil {
		r.log.Warn("Could not read the last results of checks; they are critical until their first run",
			zap.String("file", path), zap.Error(err))
		return nil, false
	}
	if time.Since(saved.Saved).Abs() > resultLife {
		return nil, false
	}
	return saved.Results, true
}
