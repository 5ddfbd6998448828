package main

import (
	"context"
	"errors"
	"os"
	"sync"
	"syscall"
	"time"

	"go.uber.org/zap"

	"consul.internal/daemon"
)

// process is the part of a running agent that the agent command controls.
type process struct {
	retrySaves func(context.Context) // repeats the writes that have failed in open; may be nil

	open            func(context.Context) error // returns when the agent is ready
	reload          func(context.Context) error // reads the configuration again
	leave           func(context.Context) error // leaves the cluster
	announceRestart func(context.Context)
	close           func() error
	done            <-chan struct{} // closed when the agent must stop: after a leave or a fatal error
	err             func() error    // returns the fatal error once done is closed; nil after a leave
	notify          func(state string)
	// changed signals that a configuration file has changed. A nil channel disables automatic reloads.
	changed <-chan struct{}
	// asked delivers requests for a reload. Each is a channel with room for the result.
	asked <-chan chan<- error
	log   *zap.Logger

	leaveOnInterrupt, leaveOnTerminate bool
}

// restartSignal stops the agent for an immediate restart, without leaving the cluster. SIGTERM cannot serve this purpose, because
// it makes a client agent leave.
const restartSignal = syscall.SIGUSR2

// errForced is returned when a second signal interrupts the shutdown.
var errForced = errors.New("the agent was ended by a second signal before it had shut down")

// closeLimit is how long an agent that has left may take to close its files.
const closeLimit = 30 * time.Second

var errStuck = errors.New("the agent has left the cluster, but could not close its files; check the disk of data_dir")

// supervise starts the agent, handles signals until it stops, and returns the exit code. The error is non-nil if the agent failed
// to start or a second signal forced it to exit. A *daemon.Move error tells the caller to rebuild the agent at a new address.
func (p *process) supervise(signals <-chan os.Signal) (int, error) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	var wg sync.WaitGroup
	code, err := p.handleEvents(ctx, cancel, &wg, signals)
	if !errors.Is(err, errForced) && !errors.Is(err, errStuck) { // a forced exit does not wait for goroutines
		cancel()
		wg.Wait()
	}
	return code, err
}

func (p *process) handleEvents(ctx context.Context, cancel context.CancelFunc, wg *sync.WaitGroup, signals <-chan os.Signal) (int, error) {
	opened := make(chan error, 1)
	wg.Go(func() {
		err := p.open(ctx)
		opened <- err
		if err == nil && p.retrySaves != nil {
			p.retrySaves(ctx)
		}
	})
	var reloaded chan error // not nil while a reload runs
	var again bool          // another reload was requested meanwhile
	var done <-chan struct{}
	startReload := func(askers ...chan<- error) {
		reloaded = make(chan error, 1)
		results := append(askers, reloaded)
		wg.Go(func() {
			err := p.reload(ctx)
			for _, ch := range results {
				ch <- err
			}
		})
	}
	for {
		asked := p.asked
		if opened != nil || reloaded != nil { // a start or reload in progress may have missed the change
			asked = nil
		}
		select {
		case result := <-asked:
			startReload(result)
		case err := <-opened:
			if err != nil {
				return 1, errors.Join(err, p.shut(signals, nil))
			}
			opened, done = nil, p.done
			p.notify(stateReady)
			if again {
				again = false
				startReload()
			}
		case <-done:
			if move, ok := errors.AsType[*daemon.Move](p.err()); ok { // pending signals stay queued for the rebuilt agent
				if err := p.close(); err != nil {
					p.log.Warn("The agent did not close cleanly before its move, and moves anyway", zap.Error(err))
				}
				return 0, move
			}
			p.notify(stateStopping)
			var limit <-chan time.Time
			if p.err() == nil { // the leave has ended all drains
				limit = time.After(closeLimit)
			}
			err := errors.Join(p.err(), p.shut(signals, limit))
			if errors.Is(err, errStuck) {
				return 1, err
			}
			return exitCode(err, p.log), nil
		case err := <-reloaded:
			reloaded = nil
			p.reloadEnded(err)
			if again {
				again = false
				startReload()
			}
		case <-p.changed:
			switch {
			case opened != nil, reloaded != nil: // a start or reload in progress may have missed the change
				again = true
			default:
				p.log.Info("A configuration file has changed, reloading all of them (auto_reload_config)")
				startReload()
			}
		case sig := <-signals:
			p.log.Info("Caught", zap.Stringer("signal", sig))
			switch {
			case sig == syscall.SIGHUP && (opened != nil || reloaded != nil):
				again = true
			case sig == syscall.SIGHUP:
				startReload()
			default:
				return p.end(ctx, cancel, sig, signals, opened, reloaded)
			}
		}
	}
}

func (p *process) reloadEnded(err error) {
	if err != nil {
		p.log.Error("Reload failed; the agent keeps its previous configuration, unless the error says otherwise", zap.Error(err))
	}
}

// end stops the agent in response to sig. After SIGINT, an agent that does not leave the cluster
// exits with 1, which scripts rely on. After SIGTERM it exits with 0, so that the service manager
// records no failure.
func (p *process) end(ctx context.Context, cancel context.CancelFunc, sig os.Signal,
	signals <-chan os.Signal, opened, reloaded <-chan error) (int, error) {
	p.notify(stateStopping)
	graceful := (sig == os.Interrupt && p.leaveOnInterrupt) || (sig == syscall.SIGTERM && p.leaveOnTerminate)
	ended := make(chan error, 1)
	var wg sync.WaitGroup
	wg.Go(func() {
		if reloaded != nil { // let a reload in progress finish first
			p.reloadEnded(<-reloaded)
		}
		var err error
		switch {
		case opened != nil: // still starting, so there is no cluster to leave
			cancel()
			<-opened // ignore the cancellation error
		case sig == restartSignal:
			p.log.Info("Stopping for a restart; services stay registered") // the package's after-install.sh looks for this text
			p.announceRestart(ctx)
		case graceful:
			p.log.Info("Gracefully shutting down agent...")
			err = p.leave(ctx)
		}
		ended <- errors.Join(err, p.close())
	})
	for {
		select {
		case err := <-ended:
			wg.Wait()
			code := exitCode(err, p.log)
			if sig == os.Interrupt && !graceful {
				code = 1
			}
			return code, nil
		case second := <-signals:
			if second == syscall.SIGHUP {
				continue
			}
			p.log.Warn("Caught a second signal, exiting at once", zap.Stringer("signal", second))
			return 1, errForced // remaining goroutines die with the process
		}
	}
}

// shut closes an agent that is stopping for a reason other than a signal. If a signal other than
// SIGHUP arrives meanwhile, it returns errForced immediately. limit may be nil.
func (p *process) shut(signals <-chan os.Signal, limit <-chan time.Time) error {
	closed := make(chan error, 1)
	var wg sync.WaitGroup
	wg.Go(func() { closed <- p.close() })
	for {
		select {
		case err := <-closed:
			wg.Wait()
			return err
		case <-limit:
			return errStuck
		case sig := <-signals:
			if sig == syscall.SIGHUP {
				continue
			}
			p.log.Warn("Caught a signal while closing, exiting at once", zap.Stringer("signal", sig))
			return errForced // remaining goroutines die with the process
		}
	}
}

func exitCode(err error, log *zap.Logger) int {
	if err != nil {
		log.Error("The agent did not shut down cleanly", zap.Error(err))
		return 1
	}
	log.Info("Exit code", zap.Int("code", 0))
	return 0
}
