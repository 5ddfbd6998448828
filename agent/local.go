package agent

import (
	"context"
	"errors"
	"sync"
	"time"

	"go.uber.org/zap"

	"consul.internal/checks"
	"consul.internal/internal/durable"
)

// Local manages the services and checks of this node. It is safe for concurrent use.
// Methods that only read never wait for the disk.
type Local struct {
	cfg    Config
	deps   Deps
	state  *state
	reg    *registrar
	syncer *Syncer
	ttl    *ttlStates

	mu       sync.Mutex // guards cancel and stopSync
	cancel   context.CancelFunc
	stopSync context.CancelFunc // nil unless the syncer is running
	wg       sync.WaitGroup
}

// New validates cfg and creates a Local. Call Open to start it.
func New(cfg Config, deps Deps) (*Local, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg, deps = cfg.withDefaults(), deps.withDefaults()
	l := &Local{cfg: cfg, deps: deps, syncer: newSyncer(cfg, deps), cancel: func() {}}
	l.state = l.syncer.state
	l.state.own = cfg.Server
	disk := &files{dir: cfg.DataDir, log: deps.Logger, queue: newFileQueue()}
	l.reg = &registrar{cfg: &l.cfg, log: deps.Logger, state: l.state, files: disk}
	l.reg.ports = &ports{files: l.reg.files, state: l.state}
	l.ttl = newTTLStates(l.reg)
	aliases := &aliasReader{node: cfg.NodeName, state: l.state, caller: deps.Caller, target: l.syncer.target}
	runner, err := checks.New(checks.Config{OutputMaxSize: cfg.CheckOutputMaxSize, Systemd: cfg.Systemd},
		checks.Deps{Sink: l.ttl, Aliased: aliases.read, TLS: deps.CheckTLS, Dial: deps.CheckDial, Logger: deps.Logger, Rand: deps.Rand})
	if err != nil {
		return nil, err
	}
	l.reg.runner = runner
	return l, nil
}

// UseProxy sets the proxy that runs the sidecars. It must be called before Open.
func (l *Local) UseProxy(p Proxy) { l.reg.proxy = p }

// Open loads the persisted registrations and starts the checks and the syncer. It does not wait
// for a server. Everything stops when ctx is done or Close is called.
func (l *Local) Open(ctx context.Context) error {
	l.reg.ports.load()
	plan, err := l.cfg.plan(&l.cfg.Set, l.reg.ports)
	if err != nil {
		return err
	}
	if err := l.reg.files.open(); err != nil {
		return err
	}
	l.reg.mu.Lock()
	defer l.reg.mu.Unlock()
	err = l.reg.load(plan, &l.cfg.Set)
	unsaved := l.reg.files.queue.flush()
	if durable.IsFull(unsaved) {
		l.deps.Logger.Warn("Could not update the saved registrations, so the ports of new sidecars may change at the next start. "+
			"Free some space on the disk of data_dir", zap.Error(unsaved))
		unsaved = nil
	}
	if err := errors.Join(err, unsaved); err != nil {
		return err
	}
	l.reg.ports.release()
	ctx, cancel := context.WithCancel(ctx)
	l.mu.Lock()
	l.cancel = cancel
	l.mu.Unlock()
	syncing, stop := context.WithCancel(ctx)
	l.mu.Lock()
	l.stopSync = stop
	l.mu.Unlock()
	l.wg.Go(func() { l.syncer.run(syncing) })
	l.wg.Go(func() { l.syncer.watchNode(syncing) })
	l.wg.Go(func() { l.syncer.repair(syncing) })
	l.wg.Go(func() { l.reap(ctx) })
	l.wg.Go(func() { l.ttl.run(ctx) })
	l.wg.Go(func() { l.reg.keepRetrying(ctx) })
	return nil
}

// Close stops the checks and the syncer. In preparation for a restart, it leaves the
// registrations in the catalog and saves the check results to disk.
func (l *Local) Close() error {
	l.mu.Lock()
	cancel, registered := l.cancel, l.stopSync != nil
	l.stopSync = nil
	l.mu.Unlock()
	l.reg.mu.Lock()
	l.reg.closing = true
	l.reg.mu.Unlock()
	cancel()
	err := l.reg.runner.Close()
	l.state.close()
	l.wg.Wait()
	if registered {
		if err := l.reg.saveResults(); err != nil {
			l.deps.Logger.Warn(
				"Could not save the results of checks; after a restart they are critical until their first run. "+
					"Check the disk of data_dir", zap.Error(err))
		}
	}
	l.reg.mu.Lock()
	defer l.reg.mu.Unlock()
	l.reg.files.queue.close()
	return err
}

// StopSync stops the syncer but leaves the checks running. An agent calls it when leaving the
// cluster, so that its deregistered services are not registered again.
func (l *Local) StopSync() {
	l.mu.Lock()
	stop := l.stopSync
	l.stopSync = nil
	l.mu.Unlock()
	if stop != nil {
		stop()
	}
}

// SyncNow triggers a full synchronisation with the catalog, without waiting for it.
func (l *Local) SyncNow() { l.syncer.Now() }

// reap deregisters services with a check that has been critical for longer than its
// definition allows.
func (l *Local) reap(ctx context.Context) {
	tick := time.NewTicker(reapInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		for service, check := range l.state.overdue(time.Now()) {
			l.reapService(service, check)
		}
	}
}

// reapService deregisters a service and its sidecar, unless the overdue check has been registered again in the meantime.
func (l *Local) reapService(id, check string) {
	var overdue bool
	saved, err := l.reg.locked(func() (err error) {
		e, _ := l.state.check(check)
		if overdue = e.overdue(time.Now()); !overdue {
			return nil
		}
		if car, ok := l.sidecarOf(id); ok {
			err = l.deregisterService(car)
		}
		return errors.Join(err, l.deregisterService(id))
	})
	if !overdue {
		return
	}
	if err := errors.Join(err, saved.waitInEffect()); err != nil {
		l.deps.Logger.Warn("Could not deregister a service that has been critical for too long; retrying",
			zap.String("service", id), zap.String("check", check), zap.Error(err))
		return
	}
	l.deps.Logger.Info("Check has been critical for too long, deregistered its service",
		zap.String("service", id), zap.String("check", check))
}
