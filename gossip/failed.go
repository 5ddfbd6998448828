package gossip

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"sync"

	"consul.internal/internal/durable"
	"go.uber.org/zap"
)

// This file saves failed members across restarts, because serf's snapshot drops a member when it fails. An agent that is cut off
// from all members, for example because its machine lost its address, would otherwise restart with nobody to rejoin. If its address
// has also changed, the other members could not find it either.

// failedFile stores the failed members while no other member is alive. It uses the format of serf's snapshot.
type failedFile struct {
	due chan struct{} // signals that another member's state has changed

	mu    sync.Mutex
	path  string // empty if the file is disabled, and after a leave
	saved []byte
}

// load returns the addresses in the file.
func (f *failedFile) load() (addrs []netip.AddrPort, err error) {
	if f.path == "" {
		return nil, nil
	}
	f.saved, err = os.ReadFile(f.path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return readSnapshot(bytes.NewReader(f.saved), false)
}

// save replaces the content of the file. If data is empty, save removes the file.
func (f *failedFile) save(data []byte) (err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case f.path == "" || bytes.Equal(data, f.saved):
		return nil
	case len(data) == 0:
		err = durable.Remove(f.path)
	default:
		err = durable.WriteFile(f.path, data)
	}
	if err == nil {
		f.saved = data
	}
	return err
}

// keepFailed saves the failed members whenever another member's state changes, until the pool closes.
func (p *Pool) keepFailed() {
	for failing := false; ; {
		select {
		case <-p.failed.due:
		case <-durable.RetryTimer(failing):
		case <-p.ctx.Done():
			if len(p.failed.due) == 0 {
				return
			}
			continue
		}
		err := p.failed.save(p.failedLines())
		if err != nil && !failing {
			p.log.Warn("serf: could not save the failed members; after a restart this agent may need retry_join or "+
				`"consul join" to find its pool: check the file's disk and permissions`,
				zap.String("file", p.cfg.FailedPath), zap.Error(err))
		}
		failing = err != nil
	}
}

// failedLines returns the content for failedFile. The content is empty while any other member is alive, because rejoining one live
// member is enough to find the rest.
func (p *Pool) failedLines() (lines []byte) {
	if !p.alone() {
		return nil
	}
	for _, m := range p.Members() {
		if m.Status == StatusFailed {
			lines = fmt.Appendf(lines, "alive: %s %s\n", m.Name, m.AddrPort())
		}
	}
	return lines
}

// ForgetFailed removes the file of failed members, so that an agent that has left does not rejoin automatically. It does nothing if
// RejoinAfterLeave is set.
func (p *Pool) ForgetFailed() error {
	f := &p.failed
	f.mu.Lock()
	defer f.mu.Unlock()
	path := f.path
	if path == "" || p.cfg.RejoinAfterLeave {
		return nil
	}
	f.path = ""
	return durable.Remove(path)
}
