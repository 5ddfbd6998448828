package sidecars

import (
	"os"
	"os/exec"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"
	"go.uber.org/zap"
)

// The protocol between the supervisor and its workers. The supervisor carries no traffic. It only starts workers, so that the
// service keeps its PID across upgrades. An old supervisor thus runs newer workers, and these values must never change.
const (
	workerVariable = "CONSUL_PROXY_WORKER" // set in a worker's environment
	supervisorFile = 3                     // file descriptor to which a worker writes the messages below

	sayReady   = 'r' // the worker has taken over the listeners
	sayReplace = 'n' // the worker asks for a successor
	sayDone    = 'd' // the worker has a successor, and has finished its connections
)

const (
	// restartPause is the delay before a worker that has failed is replaced.
	restartPause = 100 * time.Millisecond
	// startTime is how long a worker may take to become ready. It exceeds the time that a handover may take.
	startTime = 15 * time.Second
)

// event reports a one-byte message from a worker, or the worker's exit.
type event struct {
	worker *exec.Cmd
	said   byte
	ended  bool
	err    error
}

type supervisor struct {
	log      *zap.Logger
	binary   string
	events   chan event
	workers  map[*exec.Cmd]bool
	watchers sync.WaitGroup
	current  *exec.Cmd        // the worker that has the listeners, or nil
	starting *exec.Cmd        // the worker that is taking over, or nil
	overdue  <-chan time.Time // fires startTime after the starting worker was launched
	again    bool             // start another worker once the starting worker is ready or has failed
	stopping bool
	status   int
}

// supervise runs workers until the last one has ended, and returns the exit status.
func supervise(log *zap.Logger) int {
	s := &supervisor{log: log, events: make(chan event), workers: map[*exec.Cmd]bool{}}
	var err error
	// Prefer LookPath, because os.Executable resolves symbolic links, and an upgrade may point the link at a new binary.
	if s.binary, err = exec.LookPath(os.Args[0]); err != nil {
		s.binary, _ = os.Executable()
	}
	signals := make(chan os.Signal, 4)
	signal.Notify(signals, syscall.SIGHUP, syscall.SIGTERM, os.Interrupt)
	defer signal.Stop(signals)
	var restart <-chan time.Time
	for s.start(); len(s.workers) > 0 || restart != nil; {
		select {
		case sig := <-signals:
			if sig == syscall.SIGHUP {
				s.start()
			} else {
				s.stop()
			}
		case <-restart:
			restart = nil
			s.start()
		case <-s.overdue:
			if s.starting != nil {
				log.Error("the new proxy hangs, and is ended; check its binary", zap.String("binary", s.binary), zap.Duration("after", startTime))
				_ = s.starting.Process.Kill()
			}
		case e := <-s.events:
			if s.handle(e) {
				restart = time.After(restartPause)
			}
		}
	}
	s.watchers.Wait()
	return s.status
}

// handle processes an event from a worker. It reports whether the current worker has exited unexpectedly and must be restarted.
func (s *supervisor) handle(e event) (failed bool) {
	switch {
	case e.said == sayReady:
		s.current, s.starting = e.worker, nil
		_, _ = daemon.SdNotify(false, daemon.SdNotifyReady)
	case e.said == sayReplace:
		s.again = true
	case e.said == sayDone && e.worker == s.current: // The successor belongs to another supervisor, or has not sent sayReady yet.
		s.current = nil
	case e.ended:
		delete(s.workers, e.worker)
		switch e.worker {
		case s.starting:
			s.starting = nil
			s.startFailed(e.err)
		case s.current:
			if s.current, failed = nil, !s.stopping; failed {
				s.log.Error("the proxy has ended, and its connections are lost; starting it again", zap.Error(e.err))
			}
		}
	}
	if s.again && s.starting == nil {
		s.start()
	}
	return failed
}

func (s *supervisor) start() {
	if s.again = s.starting != nil; s.again || s.stopping {
		return
	}
	said, write, err := os.Pipe()
	if err != nil {
		s.startFailed(err)
		return
	}
	defer write.Close()
	w := exec.Command(s.binary, os.Args[1:]...)
	w.Env, w.ExtraFiles = append(os.Environ(), workerVariable+"=1"), []*os.File{write}
	w.Stdout, w.Stderr = os.Stdout, os.Stderr
	if err := w.Start(); err != nil {
		_ = said.Close()
		s.startFailed(err)
		return
	}
	s.workers[w], s.starting, s.overdue = true, w, time.After(startTime)
	s.watchers.Go(func() {
		defer said.Close()
		for b := make([]byte, 1); ; s.events <- (event{worker: w, said: b[0]}) {
			if _, err := said.Read(b); err != nil {
				s.events <- event{worker: w, ended: true, err: w.Wait()}
				return
			}
		}
	})
}

func (s *supervisor) startFailed(err error) {
	switch {
	case s.stopping:
	case s.again:
		s.log.Error("the new proxy did not start, and another one is tried; see the lines above", zap.Error(err))
	case s.current != nil:
		s.log.Error("the new proxy did not start, so the old one goes on; see the lines above", zap.String("binary", s.binary), zap.Error(err))
	default:
		s.log.Error("the proxy did not start; see the lines above", zap.String("binary", s.binary), zap.Error(err))
		s.status = 1
		s.stop()
	}
}

func (s *supervisor) stop() {
	s.stopping = true
	for w := range s.workers {
		_ = w.Process.Signal(syscall.SIGTERM)
	}
}
