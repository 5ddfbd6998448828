package disklog

import (
	"errors"
	"sync"
	"time"

	"consul.internal/internal/notify"
	"go.uber.org/zap"
)

// ErrGateShut is returned to raft while the disk accepts no writes.
var ErrGateShut = errors.New("this server's disk accepts no writes, so it takes no part in the cluster: free space or repair the disk")

// hungAfter is how long a log write may take before this server is considered down. It is far longer
// than a busy disk needs, yet keeps failover, including the election, well under 10 s.
const hungAfter = 2 * time.Second

// Gate isolates a server whose disk is not accepting writes. A blocked write stalls raft's main loop:
// a leader then neither commits nor steps down, yet its heartbeats continue and prevent an election.
// While the gate is shut, the transport rejects all messages, so the other servers treat this one as
// dead until the write returns.
type Gate struct {
	logger *zap.Logger

	mu      sync.Mutex
	holds   int           // number of active holds, for hung writes or a full disk
	shut    chan struct{} // closed while shut
	changed chan struct{} // buffered; receives a value when the gate opens or shuts
}

// NewGate returns an open gate.
func NewGate(logger *zap.Logger) *Gate {
	return &Gate{logger: logger, shut: make(chan struct{}), changed: make(chan struct{}, 1)}
}

// Hold shuts the gate until release is called.
func (g *Gate) Hold(why string) (release func()) {
	g.mu.Lock()
	g.holds++
	if g.holds == 1 {
		close(g.shut)
	}
	g.mu.Unlock()
	g.notify()
	g.logger.Error("this server takes no part in the cluster until its disk works again; "+
		"free space or repair the disk of data_dir", zap.String("reason", why))
	return sync.OnceFunc(func() {
		g.mu.Lock()
		g.holds--
		open := g.holds == 0
		if open {
			g.shut = make(chan struct{})
		}
		g.mu.Unlock()
		g.notify()
		if open {
			g.logger.Info("the disk works again; this server takes part in the cluster")
		}
	})
}

func (g *Gate) notify() {
	notify.Signal(g.changed)
}

// Shutting returns a channel that is closed while the gate is shut.
func (g *Gate) Shutting() <-chan struct{} {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.shut
}

// IsShut reports whether the gate is shut now.
func (g *Gate) IsShut() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.holds > 0
}

// Changed returns a channel that receives a value when the gate opens or shuts.
func (g *Gate) Changed() <-chan struct{} { return g.changed }

// Watch calls write. If the call takes longer than hungAfter, the gate is shut until it returns.
func (g *Gate) Watch(write func() error) error {
	var (
		mu      sync.Mutex
		release func()
		done    bool
	)
	t := time.AfterFunc(hungAfter, func() {
		mu.Lock()
		defer mu.Unlock()
		if !done {
			release = g.Hold("a write to the log has not returned for " + hungAfter.String())
		}
	})
	err := write()
	if t.Stop() {
		return err
	}
	mu.Lock()
	defer mu.Unlock()
	done = true
	if release != nil {
		release()
	}
	return err
}
