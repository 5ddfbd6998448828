package proxyprocess

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"syscall"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/sleep"
	"consul.internal/mesh/proxy"
)

// A handover moves the listeners from an old proxy process to a new one:
//
//  1. The old process sends a snapshot, then the file descriptors of its listeners and of the handover socket.
//  2. The new process starts accepting and sends a confirmation.
//  3. The old process confirms in turn and stops accepting.
//
// The listeners stay open throughout, so no connection is refused. If either side gets no reply, the old process keeps running and
// the new process exits.

// snapshot is the state that a proxy process passes to its successor.
type snapshot struct {
	Settings  *Settings // nil if no settings were ever received from the agent
	Answers   []*answer
	Queries   []proxy.QueryResult
	Listeners []string
	Parent    int // PID of the sender's parent process, or 0 if the parent has exited
}

// succeed takes over from the process that listens on the handover socket. If no process listens, succeed only creates the socket.
func (p *Process) succeed() (err error) {
	c, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: p.cfg.Handover})
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ECONNREFUSED) {
		p.successor, err = listenPrivate(p.cfg.Handover)
		return err
	} else if err != nil {
		return err
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(patience))
	old := &framer{Conn: c, codec: p.codec}
	var known snapshot
	if err := old.receive(&known); err != nil {
		return err
	}
	if known.Parent != 0 && known.Parent != p.parent {
		// Refuse to take over from a proxy with a different parent process. That parent would not take the listeners back when this
		// process exits.
		return fmt.Errorf("the proxy is running already, as process %d; send that SIGHUP to upgrade it", known.Parent)
	}
	p.inherited = map[string]net.Listener{}
	for _, name := range known.Listeners {
		l, err := receiveListener(c)
		if err != nil {
			return err
		}
		p.inherited[name] = l
	}
	if p.successor, err = receiveListener(c); err != nil {
		return err
	}
	p.memory.restore(known.Answers)
	if known.Settings != nil {
		err = p.apply(known.Settings)
		p.proxy.Load().Remember(known.Queries)
	}
	if err == nil {
		err = old.send(true)
	}
	if err == nil {
		err = old.receive(new(bool))
	}
	if running := p.proxy.Load(); err != nil && running != nil {
		running.Retire() // Close would remove the socket files that the old process still uses
	} else if err == nil {
		p.deps.Log.Info("took over from the previous process", zap.Int("listeners", len(known.Listeners)))
	}
	return err
}

// awaitSuccessor accepts new processes until one completes a handover. It then waits for the open connections to end, and closes
// p.done.
func (p *Process) awaitSuccessor() {
	for !p.retired.Load() {
		c, err := p.successor.Accept()
		if err == nil {
			err = p.handOver(c.(*net.UnixConn))
		}
		if p.life.Err() != nil {
			return
		}
		if err != nil {
			p.deps.Log.Error("a new process did not take over, so this one keeps running; see that process's log", zap.Error(err))
			sleep.For(p.life, redialTime)
		}
	}
	_ = p.successor.Close()
	p.deps.Log.Info("handed over to a new process; this one ends with its last connection", zap.Int("connections", p.status().Connections))
	for running := p.proxy.Load(); sleep.For(p.life, beat); {
		if running == nil || !running.Busy() {
			// Wait before the final report: the metrics registry refreshes its counters at most once per beat interval.
			if agent := p.memory.session(); agent != nil && sleep.For(p.life, beat) {
				p.report(agent, false)
			}
			close(p.done)
			return
		}
	}
}

func (p *Process) handOver(c *net.UnixConn) error {
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(patience))
	p.mu.Lock()
	defer p.mu.Unlock()
	known, running := snapshot{Settings: p.settings.Load(), Answers: p.memory.answers()}, p.proxy.Load()
	if os.Getppid() == p.parent {
		known.Parent = p.parent
	}
	var files []syscall.Conn
	if running != nil {
		known.Queries = running.QueryResults()
		for name, l := range running.Listeners() {
			known.Listeners, files = append(known.Listeners, name), append(files, l)
		}
	}
	next := &framer{Conn: c, codec: p.codec}
	err := next.send(known)
	for _, f := range append(files, p.successor.(syscall.Conn)) {
		if err == nil {
			err = sendFile(c, f)
		}
	}
	if err == nil {
		err = next.receive(new(bool))
	}
	if err == nil {
		err = next.send(true)
	}
	if err != nil {
		return err
	}
	if p.retired.Store(true); running != nil {
		running.Retire()
	}
	return nil
}
