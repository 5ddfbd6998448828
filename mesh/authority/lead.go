package authority

import (
	"context"
	"errors"
	"sync"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/logx"
	"consul.internal/internal/sleep"
	"consul.internal/model/ca"
)

const (
	// upkeepInterval is how often the leader checks for due renewals. The shortest-lived
	// intermediate has a renewal window of 90 minutes.
	upkeepInterval = 20 * time.Minute
	// rootsPause is the minimum interval between requests for the primary's roots.
	rootsPause = 200 * time.Millisecond
	// retryMin and retryMax bound the backoff after a background task fails.
	retryMin, retryMax = time.Second, 30 * time.Second
	// warnInterval is the minimum interval between warnings about a failing task.
	warnInterval = 10 * time.Minute
	// failureMemory is how long a failure is reported. It is shorter than the alert's pending
	// period, so a single failure does not fire the alert.
	failureMemory = 5 * time.Minute
	// rootReserve is how long before expiry a generated root is rotated automatically.
	rootReserve = 30 * 24 * time.Hour
)

// Names of the tasks whose last error is recorded in Authority.failures.
const (
	taskUpkeep    = "upkeep"
	taskSecondary = "following the primary datacenter"
	taskSign      = "signing"
)

// errUnused makes a task retry without logging a warning, since the mesh is not in use.
var errUnused = errors.New("this datacenter has no certificate authority")

// Lead runs the leader's CA maintenance until ctx is done.
func (a *Authority) Lead(ctx context.Context) {
	if a.cfg.Disabled {
		return
	}
	a.warnOfFile()
	var wg sync.WaitGroup
	defer wg.Wait()
	if !a.isPrimary() {
		f := &secondary{Authority: a}
		wg.Go(func() {
			a.repeat(ctx, taskSecondary, func(ctx context.Context) (time.Duration, error) { return rootsPause, f.step(ctx) })
		})
	}
	a.repeat(ctx, taskUpkeep, a.upkeep)
}

// repeat calls run in a loop. Between calls it waits for a state change or for the delay that
// run returned; a zero delay means no timeout.
func (a *Authority) repeat(ctx context.Context, task string, run func(context.Context) (time.Duration, error)) {
	defer a.setFailure(task, nil)
	var warning logx.Throttle
	for failures := 0; ; {
		seen := a.deps.Store.CA()
		pause, err := run(ctx)
		if ctx.Err() != nil {
			return
		}
		failures++
		if err == nil {
			failures = 0
		} else {
			pause = sleep.Backoff(failures, retryMin, retryMax)
		}
		if errors.Is(err, errUnused) {
			err = nil
		}
		a.setFailure(task, err)
		if err != nil && warning.Allow(warnInterval) {
			a.deps.Log.Warn("a task of the mesh's certificate authority failed; retrying. If it persists, run \"consul doctor\"",
				zap.String("duty", task), zap.Error(err))
		}
		wait, cancel := ctx, func() {}
		if pause > 0 {
			wait, cancel = context.WithTimeout(ctx, pause)
		}
		a.deps.Store.WaitCA(wait, seen)
		cancel()
	}
}

// upkeep performs any due renewals and returns the delay until the next check.
func (a *Authority) upkeep(ctx context.Context) (time.Duration, error) {
	s := a.deps.Store.CA()
	if s == nil {
		if a.cfg.File == nil {
			return 0, nil
		}
		return 0, a.create(ctx)
	}
	p, _, err := a.open(s.Config)
	if err != nil {
		return 0, err
	}
	pause, err := p.KeepAccess(ctx)
	if pause == 0 || pause > upkeepInterval {
		pause = upkeepInterval
	}
	if !a.isPrimary() {
		return pause, err
	}
	for _, r := range s.Roots.Roots {
		if left := time.Until(r.RetireAt); left > 0 {
			pause = min(pause, left)
		}
	}
	return pause, errors.Join(err, a.change(ctx, func(next *ca.State) error { return a.renew(ctx, next) }))
}

// renew replaces the primary datacenter's intermediate halfway through its lifetime, and rotates
// a generated root shortly before it expires.
func (a *Authority) renew(ctx context.Context, next *ca.State) error {
	settings, err := next.Config.Settings()
	root := next.Roots.Active()
	if err != nil || root == nil {
		return err
	}
	reserve := min(max(rootReserve, 3*settings.LeafCertTTL), root.NotAfter.Sub(root.NotBefore)/2)
	switch {
	case lacksRootKey(next):
		return a.takeOver(ctx, next)
	case next.RootKey != "" && settings.RootCert == "" && time.Until(root.NotAfter) < reserve:
		if err := a.rotate(ctx, next.Clone(), next, false); err != nil {
			return err
		}
		return a.configure(ctx, next, next.Config)
	case intermediateDue(next, time.Now()):
		if err := a.renewIntermediate(ctx, next); err != nil {
			return err
		}
		return a.trySigning(ctx, next)
	}
	return nil
}

// warnOfFile warns that the config files' CA settings are ignored if they differ from the stored ones.
func (a *Authority) warnOfFile() {
	s := a.deps.Store.CA()
	if s == nil || a.cfg.File == nil {
		return
	}
	stored, _ := s.Config.Settings() // zero if invalid
	file, _ := a.cfg.File.Settings()
	if stored != file || s.Config.Provider != a.cfg.File.Provider {
		a.deps.Log.Warn("connect.ca_provider and connect.ca_config differ from the stored CA configuration, and are ignored: " +
			"they only create the authority; change it with \"consul connect ca set-config\"")
	}
}

// outcome is the result of a task's most recent run.
type outcome struct {
	err error
	at  time.Time
}

// setFailure records a task's result and reports whether the task has just started failing.
func (a *Authority) setFailure(task string, err error) (began bool) {
	began = err != nil && a.failure(task) == nil
	a.mu.Lock()
	defer a.mu.Unlock()
	a.failures[task] = outcome{err, time.Now()}
	return began
}

// failure returns the error from a task's last attempt. Errors expire after failureMemory, because the next signing request, which
// would clear the error, may be days away.
func (a *Authority) failure(task string) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if last := a.failures[task]; time.Since(last.at) < failureMemory {
		return last.err
	}
	return nil
}
