package gossip

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"sync"

	"consul.internal/internal/durable"
	"go.uber.org/zap"
)

// This file saves members that an agent can rejoin after a restart, in the two cases in which serf's snapshot lacks them:
//
//   - The snapshot drops a member when it fails. An agent that is cut off from all members would have nobody to rejoin.
//   - Serf flushes the snapshot only at a later event, or when 4 KiB have accumulated. In a small and quiet pool, a crash loses the
//     members even days after their join.
//
// If the agent's address has also changed, the other members could not find it either.

const (
	// liveContacts is how many live members are saved. Rejoining one of them is enough to find the rest.
	liveContacts = 8
	// flushedPool is the size from which the members of a pool have filled serf's buffer.
	flushedPool = 256
)

// contactsFile stores those members. It uses the format of serf's snapshot.
type contactsFile struct {
	due chan struct{} // signals that another member's state has changed

	mu    sync.Mutex
	path  string // empty if the file is disabled, and after a leave
	saved []byte
}

// load returns the members in the file.
func (f *contactsFile) load() (members []Remembered, err error) {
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
func (f *contactsFile) save(data []byte) (err error) {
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

// keepContacts updates the file whenever another member's state changes, until the pool closes.
func (p *Pool) keepContacts() {
	for failing := false; ; {
		select {
		case <-p.contacts.due:
		case <-durable.RetryTimer(failing):
		case <-p.ctx.Done():
			if len(p.contacts.due) == 0 {
				return
			}
			continue
		}
		err := p.contacts.save(p.contactLines())
		if err != nil && !failing {
			p.log.Warn("serf: could not save the members to rejoin; "+
				`after a restart this agent may need retry_join or "consul join" to find its pool: check the file's disk and permissions`,
				zap.String("file", p.cfg.ContactsPath), zap.Error(err))
		}
		failing = err != nil
	}
}

// contactLines returns the content for contactsFile: all failed members if no other member is alive, and otherwise a few live ones.
func (p *Pool) contactLines() (lines []byte) {
	wanted, room := StatusAlive, liveContacts
	if p.alone() {
		wanted, room = StatusFailed, maxMembers
	} else if p.Size() >= flushedPool {
		return nil
	}
	for _, m := range p.Members() {
		if m.Status == wanted && m.Name != p.cfg.Name && room > 0 {
			lines = fmt.Appendf(lines, "alive: %s %s\n", m.Name, m.AddrPort())
			room--
		}
	}
	return lines
}

// ForgetContacts removes the file, so that an agent that has left does not rejoin automatically. It does nothing if
// RejoinAfterLeave is set.
func (p *Pool) ForgetContacts() error {
	f := &p.contacts
	f.mu.Lock()
	defer f.mu.Unlock()
	path := f.path
	if path == "" || p.cfg.RejoinAfterLeave {
		return nil
	}
	f.path = ""
	return durable.Remove(path)
}
