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

// serf's snapshot drops a member when it fails. An agent that is cut off from all members, as when its machine loses its
// address, would thus restart without any. If it also has a new address, no member would find it either.

// failedFile keeps the failed members of an agent that is alone, in the format of serf's snapshot.
type failedFile struct {
	due chan struct{} // signals a change of another member

	mu    sync.Mutex
	path  string // empty if there is no such file, and after a leave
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

// save replaces the content of the file. Without content, it removes the file.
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

// keepFailed saves the failed members after each change of another member, until the pool closes.
func (p *Pool) keepFailed() {
	for {
		select {
		case <-p.failed.due:
		case <-p.ctx.Done():
			if len(p.failed.due) == 0 {
				return
			}
			continue
		}
		if err := p.failed.save(p.failedLines()); err != nil {
			p.log.Warn("serf: could not save the failed members; after a restart this agent may need retry_join or "+
				`"consul join" to find its pool: check the file's disk and permissions`,
				zap.String("file", p.cfg.FailedPath), zap.Error(err))
		}
	}
}

// failedLines returns the content of failedFile. It is empty while another member is alive, because that one knows the rest.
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

// ForgetFailed removes the file of failed members, so that an agent that has left does not return by itself.
// It does nothing if RejoinAfterLeave is set.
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
