package archiver

import (
	"cmp"
	"context"
	"errors"
	"io"
	"strconv"
	"sync"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/metrics"
	"consul.internal/internal/sleep"
)

const (
	// maxLag is how far a server's state may be behind the leader's for a backup.
	maxLag = 10 * time.Second
	// firstRetry and lastRetry are the minimum and maximum backoff after a failed backup.
	firstRetry, lastRetry = time.Second, 5 * time.Minute
)

type Config struct {
	Interval time.Duration // 0 turns backups off
	Retain   int           // number of newest archives to keep
	Path     string        // absolute path of the directory
	Args     []string      // command that copies an archive; optional
}

// Store is the part of store.Store that an Archiver uses.
type Store interface {
	Save(ctx context.Context, begin func(index uint64) (io.Writer, error)) error
	ClusterID() string
	CaughtUp() bool
	AwaitsData() bool
	Age() time.Duration
}

type Deps struct {
	Store            Store
	Datacenter, Node string
	DataDir          string // empty if raft keeps nothing on disk
	Log              *zap.Logger
	// AwaitLedger waits until the state contains the enrolment ledger. It is nil unless the server is enrolled.
	AwaitLedger func(context.Context)
}

// Archiver saves, verifies, copies and deletes one server's archives.
type Archiver struct {
	cfg       Config
	deps      Deps
	free      func(dir string) (int64, error)
	started   time.Time
	copyLimit time.Duration // timeout for the copy command

	scanning chan struct{}      // guards verdicts; a channel, so that waiting can be cancelled
	verdicts map[string]verdict // cached verification results, by file name

	mu       sync.Mutex
	newest   time.Time // time of the newest intact archive of this node and cluster; zero if there is none
	saveErr  error     // error of the latest attempt to save an archive
	laterErr error     // error from pruning or copying after the latest archive was saved
}

// New returns an Archiver. Run starts the backups.
func New(cfg Config, deps Deps) *Archiver {
	return &Archiver{
		cfg: cfg, deps: deps, free: freeSpace, started: time.Now(), scanning: make(chan struct{}, 1),
		copyLimit: min(max(cfg.Interval, minCopyTime), maxCopyTime),
	}
}

// errBehind means that a backup was skipped because this server's state is empty or outdated. Saving it would displace better
// archives.
var errBehind = errors.New("no backup is saved while this server has no leader, is behind the leader, or awaits a restore")

// Run makes backups until ctx is done.
func (a *Archiver) Run(ctx context.Context) {
	if a.cfg.Interval == 0 {
		return
	}
	a.deps.Log.Info("Automatic backups are on", zap.String("path", a.cfg.Path), zap.Stringer("interval", a.cfg.Interval))
	failures := 0
	for pause := time.Duration(0); sleep.For(ctx, pause) && ctx.Err() == nil; {
		err := a.backUpIfDue(ctx)
		switch {
		case ctx.Err() != nil:
		case err == nil:
			failures, pause = 0, min(a.untilDue(), a.cfg.Interval)
		case errors.Is(err, errBehind):
			a.setSaveErr(err)
			pause = 0
			for sleep.For(ctx, firstRetry) {
				if a.current() {
					break
				}
			}
		default:
			failures++
			pause = sleep.Doubled(failures, firstRetry, min(lastRetry, a.cfg.Interval))
			a.setSaveErr(err)
			a.deps.Log.Error("could not save a backup; the older archives are kept", zap.Error(err), zap.Stringer("retry_in", pause))
		}
	}
}

// backUpIfDue makes a backup if there is no recent archive. The check keeps frequent restarts from displacing older archives.
// backUpIfDue returns nil once an archive is saved, even if the copy command fails.
func (a *Archiver) backUpIfDue(ctx context.Context) error {
	if a.cluster() == "" {
		return errBehind
	}
	if _, err := a.scanOwn(ctx); err != nil {
		return err
	}
	if a.untilDue() > 0 {
		a.setSaveErr(nil)
		return nil
	}
	if !a.current() {
		return errBehind
	}
	if a.deps.AwaitLedger != nil {
		a.deps.AwaitLedger(ctx)
	}
	saved, err := a.save(ctx)
	if err != nil {
		return err
	}
	a.deps.Log.Info("Saved and verified a backup", zap.String("file", saved.File), zap.Uint64("index", saved.Index))
	a.noteArchive(saved.Time)
	a.setSaveErr(nil)
	err = a.prune(ctx)
	if err != nil && ctx.Err() == nil {
		a.deps.Log.Error("could not delete old archives", zap.Error(err))
	}
	err = errors.Join(err, a.copy(ctx, saved.File))
	a.mu.Lock()
	defer a.mu.Unlock()
	a.laterErr = err
	return nil
}

// current reports whether this server has the cluster's current state.
func (a *Archiver) current() bool {
	s := a.deps.Store
	return s.ClusterID() != "" && s.CaughtUp() && !s.AwaitsData() && s.Age() <= maxLag
}

// noteArchive advances a.newest to t, the time of an intact archive. It also overwrites an a.newest that a wrong clock has put in
// the future.
func (a *Archiver) noteArchive(t time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if t.After(a.newest) || a.newest.After(time.Now()) {
		a.newest = t
	}
}

func (a *Archiver) setSaveErr(err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.saveErr = err
}

func (a *Archiver) untilDue() time.Duration {
	s := a.Status()
	if s.Newest.IsZero() || s.Age < 0 {
		return 0
	}
	return max(a.cfg.Interval-s.Age, 0)
}

// Status is the state of a server's backups.
type Status struct {
	Newest  time.Time     // zero if this node has no archive of this cluster
	Age     time.Duration // time since Newest or, without an archive, since startup
	Problem string        // why the latest backup was not saved or not copied
}

// Status returns the state of the backups. It does not touch the disk, which may hang.
func (a *Archiver) Status() Status {
	a.mu.Lock()
	defer a.mu.Unlock()
	s := Status{Newest: a.newest, Age: time.Since(a.started)}
	if !a.newest.IsZero() {
		s.Age = time.Since(a.newest)
	}
	if err := cmp.Or(a.saveErr, a.laterErr); err != nil {
		s.Problem = err.Error()
	}
	return s
}

// Stats returns the section "snapshots" of consul info, which consul doctor reads.
func (a *Archiver) Stats() map[string]string {
	s := a.Status()
	return map[string]string{
		"interval": a.cfg.Interval.String(), "path": a.cfg.Path, "problem": s.Problem,
		"saved": strconv.FormatBool(!s.Newest.IsZero()), "age": s.Age.Round(time.Second).String(),
	}
}

// PublishMetrics registers the gauges of the backups, if they are on.
func (a *Archiver) PublishMetrics(r *metrics.Registry) {
	if a.cfg.Interval == 0 {
		return
	}
	r.OnCollect(func() {
		s, failing := a.Status(), 0.0
		if s.Problem != "" {
			failing = 1
		}
		r.Gauge(metrics.SnapshotsAge).Set(s.Age.Seconds())
		r.Gauge(metrics.SnapshotsFailing).Set(failing)
		r.Gauge(metrics.SnapshotsInterval).Set(a.cfg.Interval.Seconds())
	})
}
