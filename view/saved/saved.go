package saved

import (
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
	"golang.org/x/time/rate"

	"consul.internal/internal/durable"
	"consul.internal/internal/fault"
	"consul.internal/internal/notify"
	"consul.internal/view"
)

// Config sets the cache file's path and limits.
type Config struct {
	Path    string
	Delay   time.Duration // how long changes are batched before being written
	Retry   time.Duration // pause after a failed write
	Records int           // maximum number of names in the file
	Rate    rate.Limit    // sustained limit on appended bytes per second; 0 means no limit
	Owner   string        // identifies the agent's ACL token; names saved under a different owner are deleted
}

// DefaultConfig returns the default settings for a cache file at path.
func DefaultConfig(path string) Config {
	return Config{
		Path:    path,
		Delay:   500 * time.Millisecond, // a new name is on disk within a second
		Retry:   5 * time.Second,        // a full disk is unlikely to recover sooner
		Records: 12000,                  // a full view.Budget, plus headroom for datacenters not currently mirrored
	}
}

// FullConfig returns the settings for the file that stores full copies of the catalog. memory is the copies' memory budget in
// bytes. Writes are rate-limited, because a full copy changes even if nobody uses its names.
func FullConfig(path string, memory int) Config {
	const smallestName = 512 // minimum size that view.FullBudget charges for a name
	c := DefaultConfig(path)
	c.Records += memory / smallestName
	c.Rate = 64 << 10
	return c
}

const (
	// burst is how many bytes may be appended at once beyond Config.Rate.
	burst = 32 << 20
	// maxDelay is the longest that Config.Rate delays a change.
	maxDelay = time.Minute
)

// Store is a file-backed view.Storage. Only Open, Sync and Close block on disk I/O. Unwritten changes
// take little memory, because they share their content with the mirrors. Each batch is synced, so a power
// failure loses only the changes that still wait for theirs.
type Store struct {
	cfg    Config
	log    *zap.Logger
	codec  codec
	open   func(path string, flag int) (file, error) // tests replace it to simulate a disk that hangs
	wg     sync.WaitGroup
	wake   chan struct{} // signals that there is something to write; capacity 1
	urgent chan struct{} // signals that the write must not be delayed; capacity 1
	stop   chan struct{}
	done   chan struct{} // closed when run returns

	mu      sync.Mutex // never held during I/O
	owner   string
	current map[key]*entry
	pending map[key]*entry // changes not yet merged into s.current; a nil value is a removal
	rewrite bool           // the file must be replaced
	leaving bool           // the agent is leaving, so Drop keeps mesh policies; see KeepPolicies
	state   int            // 0: new, 1: open, 2: closed

	changes, synced atomic.Uint64 // how many changes there have been, and how many of them are durable

	// Accessed only by the run goroutine.
	out     file
	filed   map[key]*filed
	size    int64 // file size in bytes
	unused  int64 // bytes of patches, and of replaced and removed records
	failing bool
	credit  *rate.Limiter // enforces Config.Rate; one token is one byte
}

type file interface {
	io.WriteCloser
	Sync() error
}

type key struct {
	datacenter string
	subject    view.Subject
}

// entry is a name that is or will be on disk.
type entry struct {
	view.Record
	owner string
}

// New validates cfg and returns an empty Store. The file is not read until Open is called.
func New(cfg Config, log *zap.Logger) (*Store, error) {
	if cfg.Path == "" || cfg.Delay <= 0 || cfg.Retry <= 0 || cfg.Records <= 0 || log == nil {
		return nil, fault.Newf(fault.Invalid, "bug: the DNS cache file needs a path, positive limits and a logger: %+v", cfg)
	}
	codec, err := newCodec()
	if err != nil {
		return nil, err
	}
	return &Store{
		cfg: cfg, log: log, codec: codec, owner: cfg.Owner, credit: rate.NewLimiter(cfg.Rate, burst),
		open: func(path string, flag int) (file, error) { return os.OpenFile(path, flag, durable.FileMode) },
		wake: make(chan struct{}, 1), urgent: make(chan struct{}, 1), stop: make(chan struct{}), done: make(chan struct{}),
		current: map[key]*entry{}, pending: map[key]*entry{}, filed: map[key]*filed{},
	}, nil
}

// Open loads the file and starts the background writer. Unreadable data is logged and skipped,
// so that it never prevents the agent from starting.
func (s *Store) Open(context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.state != 0 {
		return fault.Newf(fault.Invalid, "bug: the DNS cache file %s is already open", s.cfg.Path)
	}
	if err := durable.MkdirAll(filepath.Dir(s.cfg.Path)); err != nil {
		return fmt.Errorf("could not create the directory of the DNS cache file: %w", err)
	}
	s.state = 1
	s.read()
	s.wg.Go(s.run)
	return nil
}

// Load returns all saved records for a datacenter.
func (s *Store) Load(datacenter string) []view.Record {
	s.mu.Lock()
	defer s.mu.Unlock()
	var out []view.Record
	for k, e := range s.current {
		if k.datacenter == datacenter {
			out = append(out, e.Record)
		}
	}
	return out
}

// Datacenters returns the sorted names of all datacenters that have saved records.
func (s *Store) Datacenters() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	set := map[string]bool{}
	for k := range s.current {
		set[k.datacenter] = true
	}
	return slices.Sorted(maps.Keys(set))
}

// Put stores the last known answer for a name. It does not wait for the disk. Intentions skip the batching delay, so that a crash
// does not lose a new deny rule.
func (s *Store) Put(r view.Record) {
	s.queue(key{r.Datacenter, r.Subject}, &entry{Record: r}, false)
	if r.Subject.Kind == view.KindPolicy {
		notify.Signal(s.urgent)
	}
}

// SetOwner sets the owner of future records. If the owner changes, the existing records are
// deleted and the file is rewritten immediately.
func (s *Store) SetOwner(owner string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if owner == s.owner || s.state != 1 {
		return
	}
	s.owner, s.rewrite = owner, true
	s.changes.Add(1)
	s.applyPending()
	maps.DeleteFunc(s.current, func(k key, _ *entry) bool { return !k.outlastsOwner() })
	notify.Signal(s.wake)
	notify.Signal(s.urgent)
}

// Drop removes a name. If scrub is set, the file is rewritten immediately to erase its data.
func (s *Store) Drop(datacenter string, subject view.Subject, scrub bool) {
	s.queue(key{datacenter, subject}, nil, scrub)
}

// KeepPolicies makes later Drop calls leave mesh policies on disk; only a Drop with scrub still removes them. Call it when the
// agent leaves. Leaving deregisters the agent's services and so drops their policies, but the sidecars need those policies if the
// agent restarts while the servers are unreachable.
func (s *Store) KeepPolicies() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.leaving = true
}

func (s *Store) queue(k key, e *entry, scrub bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	dropsPolicy := e == nil && !scrub && k.subject.Kind == view.KindPolicy
	if s.state != 1 || (s.leaving && dropsPolicy) {
		return
	}
	if e != nil {
		e.owner = s.owner
	}
	s.pending[k] = e
	s.changes.Add(1)
	s.rewrite = s.rewrite || scrub
	if len(s.pending) > 2*s.cfg.Records { // the disk is stalled; bound the backlog and rewrite the whole file later
		s.rewrite = true
		s.applyPending()
	}
	notify.Signal(s.wake)
	if scrub {
		notify.Signal(s.urgent)
	}
}

// applyPending merges s.pending into s.current and returns the merged changes. The caller holds
// s.mu.
func (s *Store) applyPending() map[key]*entry {
	changes := s.pending
	s.pending = map[key]*entry{}
	for k, e := range changes {
		if e == nil {
			delete(s.current, k)
		} else {
			s.current[k] = e
		}
	}
	return changes
}

// Close writes the remaining changes. It gives up after two seconds.
func (s *Store) Close() error {
	s.mu.Lock()
	was := s.state
	s.state = 2
	s.mu.Unlock()
	if was == 1 {
		close(s.stop)
	}
	if was == 0 {
		return nil
	}
	const limit = 2 * time.Second // an agent must stop even if its disk hangs
	select {
	case <-s.done:
		return nil
	case <-time.After(limit):
		return fault.Newf(fault.Unavailable,
			"timed out writing the DNS cache file %s: check its disk; the next start fetches the missing answers from the servers", s.cfg.Path)
	}
}

// run writes changes until Close.
func (s *Store) run() {
	defer close(s.done)
	last := false
	for !last {
		select {
		case <-s.wake:
			last = s.pause(s.delay())
		case <-s.stop:
			last = true
		}
		err := s.flushAndSync()
		if err != nil {
			if !s.failing {
				s.log.Warn("could not save answers in the DNS cache file; after a restart they are missing until a server answers", zap.String("file", s.cfg.Path), zap.Error(err))
			}
			s.mu.Lock()
			s.rewrite = true
			s.mu.Unlock()
			notify.Signal(s.wake)
			last = last || s.pause(s.cfg.Retry)
		}
		s.failing = err != nil
	}
	if s.out != nil {
		if err := s.out.Close(); err != nil {
			s.log.Warn("could not close the DNS cache file; the next start fetches any missing answers from the servers",
				zap.String("file", s.cfg.Path), zap.Error(err))
		}
	}
}

// delay returns how long changes are batched. It grows while more is written than Config.Rate permits, so that a name which
// keeps changing is written less often.
func (s *Store) delay() time.Duration {
	if s.cfg.Rate == 0 {
		return s.cfg.Delay
	}
	debt := -s.credit.Tokens() / float64(s.cfg.Rate)
	return max(s.cfg.Delay, min(time.Duration(debt*float64(time.Second)), maxDelay))
}

// pause waits for d, an urgent write, or Close. It reports whether Close was called.
func (s *Store) pause(d time.Duration) (stopped bool) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-s.urgent:
	case <-s.stop:
		return true
	}
	return false
}
