package reconcile

import (
	"maps"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"
)

// MaxProblems is how many problems a Status lists.
const MaxProblems = 20

// Status is the state of a Loop, as shown by "consul doctor" and the metrics.
type Status struct {
	Compared time.Time // when the last successful comparison ended; zero before the first
	Error    string    // why the last comparison failed, or ""
	Entries  int       // how many entries the source wanted
	Troubled int       // how many objects have a problem
	Problems []Problem // the first MaxProblems problems, sorted by object name

	Written, Removed, Failures uint64 // totals of entries written, entries removed and failed comparisons
}

// Problem says why some or all of an object's entries are missing from the target.
type Problem struct{ Object, Error string }

// outcome is the result of a comparison that could read both the source and the target.
type outcome struct {
	entries          int
	written, removed uint64
	invalid, refused map[string]error // errors by object, from the source and from the target respectively
	outdated         bool             // part of the source's list was stale
}

// report keeps the Status, and logs each problem once for as long as it lasts.
type report struct {
	logger  *zap.Logger
	mu      sync.Mutex
	current Status
	last    outcome
}

func (r *report) status() Status {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.current
}

func (r *report) failed(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.current.Error == "" {
		r.logger.Warn("cannot compare a source with its entries; only the changes that it has reported are applied, and the comparison is repeated", zap.Error(err))
	}
	r.current.Error = err.Error()
	r.current.Failures++
}

// applied counts the changes that were made from events alone, without the source's list.
func (r *report) applied(o outcome) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.current.Written += o.written
	r.current.Removed += o.removed
}

func (r *report) compared(o outcome) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.current.Error != "" && !o.outdated {
		r.logger.Info("a source is compared with its entries again")
	}
	texts := map[string]string{}
	for object, err := range o.refused {
		texts[object] = err.Error()
		if r.last.refused[object] == nil { // log only the first error: its text can differ with each attempt
			r.logger.Warn("a change failed and is being retried; other objects are not affected", zap.String("object", object), zap.Error(err))
		}
	}
	for object, err := range o.invalid {
		texts[object] = err.Error()
		if was := r.last.invalid[object]; was == nil || was.Error() != err.Error() {
			r.logger.Warn("an object cannot be used as it is; other objects are not affected", zap.String("object", object), zap.Error(err))
		}
	}
	r.last = o
	s := &r.current
	if !o.outdated {
		s.Compared, s.Error = time.Now(), ""
	}
	s.Entries, s.Troubled, s.Problems = o.entries, len(texts), nil
	s.Written += o.written
	s.Removed += o.removed
	for _, object := range slices.Sorted(maps.Keys(texts))[:min(len(texts), MaxProblems)] {
		s.Problems = append(s.Problems, Problem{object, texts[object]})
	}
}
