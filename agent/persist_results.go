package agent

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"go.uber.org/zap"

	"consul.internal/checks"
	"consul.internal/internal/redact"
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
	Definition string // fingerprint from definitionSum; releases up to 0.4.0 need it after a downgrade
	Status     catalog.Status
	Output     string
	Unchecked  bool   `json:",omitempty"` // the check had no result yet
	Pending    bool   `json:",omitempty"` // the check had no result yet, and did not count
	Traits     traits `json:",omitzero"`
}

func (f *files) resultsPath() string { return filepath.Join(f.dir, "check-results.json") }

// results returns the results of all checks except TTL checks, which have their own files. It returns nil if nothing is registered.
func (s *state) results() map[string]savedResult {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if len(s.checks) == 0 && len(s.services) == 0 {
		return nil
	}
	out := make(map[string]savedResult)
	for id, e := range s.checks {
		if e.def != nil && !e.isTTL() {
			out[id] = savedResult{
				Definition: definitionSum(*e.def), Status: e.check.Status, Output: e.check.Output,
				Unchecked: e.staysUnchecked(), Pending: !s.counts(e), Traits: traitsOf(e.def),
			}
		}
	}
	return out
}

// saveResults persists the results for the next start.
func (r *registrar) saveResults() error {
	saved := savedResults{Format: fileFormat, Saved: time.Now(), Results: r.state.results()}
	if saved.Results == nil {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return errors.Join(r.files.write(r.files.resultsPath(), saved), r.files.queue.flush())
}

// takeResults returns the state that each check starts with, by check ID. ttls are the saved states of TTL checks.
// The checks in persisted came from the HTTP API or from containers, and those in defined are in the configuration files.
//
// A check starts from the saved result of its predecessor. After a crash or a long stop, only TTL checks have a saved result.
// Every other check then starts without a result (unchecked), because the services may have stopped too.
func (r *registrar) takeResults(ttls map[string]savedState, persisted, defined []*checkPlan) (map[string]savedState, error) {
	results, recent := r.readResults()
	last, former := maps.Clone(ttls), make(map[string]formerCheck)
	for id, s := range ttls {
		former[id] = formerCheck{traits: s.Traits, status: s.Status}
	}
	for id, s := range results {
		former[id] = formerCheck{traits: s.Traits, status: s.Status}
		delete(last, id)
		if s.Status.Valid() && !s.Pending {
			last[id] = savedState{Status: s.Status, Output: s.Output, Unchecked: s.Unchecked}
		}
	}
	failing := failures{}
	for id, s := range last {
		if f := former[id]; recent && f.Kind != "" { // releases up to 0.4.0 saved no traits
			failing.add(f.ServiceID, s.Status)
		}
	}
	inFiles := idsOf(defined)
	persisted = slices.DeleteFunc(slices.Clone(persisted), func(p *checkPlan) bool { return inFiles[p.id] })
	for _, p := range persisted {
		delete(former, p.id) // it keeps its definition, so no other check continues it
	}
	pairs := renamed(former, defined)
	moved := movedIDs(pairs)

	states := make(map[string]savedState)
	for _, p := range slices.Concat(persisted, defined) {
		if p.def == nil {
			continue
		}
		s, ok := last[pairs[p.id]]
		if !ok {
			s, ok = last[p.id]
			isNew := !ok || moved[p.id] || pairs[p.id] != ""
			unchanged := results[p.id].Definition == definitionSum(*p.def) // it did not count before the restart either
			if status := failing.inherited(p, fromFile, s.Status); status != "" && isNew && !unchanged && inFiles[p.id] {
				s, ok = savedState{Status: status, Unchecked: status == catalog.Critical, Expires: s.Expires}, true
			}
		}
		isTTL := p.def.Kind() == definition.TTLCheck
		switch {
		case ok && (recent || isTTL):
			s.Output = redact.URLIn(p.def.HTTP, s.Output)               // releases up to 0.4.0 saved the query
			s.Output = checks.Clean(s.Output, r.cfg.CheckOutputMaxSize) // the limit may have been lowered
			if s.Unchecked {
				s.Status = catalog.Critical
			}
			states[p.id] = s
		case recent: // the check is new
		case isTTL:
			if inFiles[p.id] && p.check.Status == catalog.Critical { // it may replace a check of another kind, which has sessions
				states[p.id] = savedState{Status: catalog.Critical, Unchecked: true}
			}
		case inFiles[p.id]: // this may be the first start, where the definition's status applies; see compareChecks
			states[p.id] = savedState{Status: p.check.Status, Unchecked: true}
		default:
			states[p.id] = savedState{Status: catalog.Critical, Unchecked: true}
		}
	}
	return states, r.files.remove(r.files.resultsPath()) // outdated as soon as the checks run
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
