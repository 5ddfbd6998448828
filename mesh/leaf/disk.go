package leaf

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"consul.internal/internal/durable"
	"consul.internal/model/ca"
	"go.uber.org/zap"
)

const rootsFile = "roots.json"

// savedRoots is the content of rootsFile.
type savedRoots struct {
	Roots              ca.Roots
	Index, ServerIndex uint64
}

// savedLeaf is the on-disk form of a leaf. It includes the token, for renewals after a restart.
type savedLeaf struct {
	CertPEM, KeyPEM, RootID, Token string
	Index                          uint64
	LastRead                       time.Time
	Grants                         map[string]grant
	Recorded                       bool // Grants is complete; the inverse of entry.unrecorded
}

// leafFile returns a leaf's file name. Service names are hashed, as they may contain any character.
func leafFile(id ca.ID) string {
	if id.Agent != "" {
		return "agent.json"
	}
	return fmt.Sprintf("service-%.16x.json", sha256.Sum256([]byte(id.Service)))
}

func (m *Manager) write(name string, content any) error {
	if m.cfg.Dir == "" {
		return nil
	}
	data, err := json.Marshal(content)
	if err == nil {
		err = durable.MkdirAll(m.cfg.Dir)
	}
	if err != nil {
		return err
	}
	return m.deps.WriteFile(filepath.Join(m.cfg.Dir, name), data)
}

// saveLeaf writes a leaf to disk. It first saves any changed roots, which the leaf depends on.
// e.saving and m.mu must be held; m.mu is released during I/O.
func (m *Manager) saveLeaf(e *entry, l *Leaf, unrecorded bool) error {
	s := savedLeaf{l.CertPEM, l.KeyPEM, l.rootID, l.token, l.Index, e.lastRead, map[string]grant{}, !unrecorded}
	for key, g := range e.grants {
		s.Grants[key] = *g
	}
	m.mu.Unlock()
	defer m.mu.Lock()
	if err := m.writeRoots(); err != nil {
		return err
	}
	return m.write(leafFile(e.id), s)
}

func (m *Manager) saveRoots() {
	if err := m.writeRoots(); err != nil {
		m.deps.Log.Error("could not save the root certificates of the mesh; they are lost at a restart. "+
			"Check the disk and the permissions of the directory", zap.String("directory", m.cfg.Dir), zap.Error(err))
	}
}

// writeRoots writes the current roots to disk unless they are already saved.
func (m *Manager) writeRoots() error {
	m.saving.Lock()
	defer m.saving.Unlock()
	m.mu.Lock()
	r := m.roots.value
	m.mu.Unlock()
	if r == m.saved {
		return nil
	}
	err := m.write(rootsFile, savedRoots{r.Roots, r.Index, r.Roots.Index})
	if err == nil {
		m.saved = r
	}
	return err
}

// remove stops renewing an entry and deletes its file. m.mu must be held.
func (m *Manager) remove(e *entry) {
	delete(m.entries, e.id)
	e.wakeUp()
	if m.cfg.Dir == "" || e.value == nil {
		return
	}
	if err := os.Remove(filepath.Join(m.cfg.Dir, leafFile(e.id))); err != nil && !errors.Is(err, fs.ErrNotExist) {
		m.deps.Log.Warn("could not remove a certificate that is no longer used; delete the file, which also holds its key", zap.Error(err))
	}
}

// load reads the saved roots and leaves from disk. m.mu must be held.
func (m *Manager) load() {
	files, err := os.ReadDir(m.cfg.Dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		m.deps.Log.Warn("could not read the saved certificates; new ones are requested", zap.String("directory", m.cfg.Dir), zap.Error(err))
	}
	for _, f := range files {
		if !strings.HasSuffix(f.Name(), ".json") {
			continue
		}
		path := filepath.Join(m.cfg.Dir, f.Name())
		data, err := os.ReadFile(path)
		if err == nil && f.Name() == rootsFile {
			err = m.loadRoots(data)
		} else if err == nil {
			err = m.loadLeaf(f.Name(), data)
		}
		if err != nil {
			m.deps.Log.Warn("ignored a saved certificate; a new one is requested when it is needed",
				zap.String("file", path), zap.Error(err))
		}
	}
	if m.roots.value != nil {
		m.startWatch()
		m.renewOutdated(&m.roots.value.Roots)
	}
}

func (m *Manager) loadRoots(data []byte) error {
	var s savedRoots
	if err := json.Unmarshal(data, &s); err != nil {
		return err
	}
	if _, err := ca.ParseChain(s.Roots.PEM()); err != nil || s.Roots.Active() == nil {
		return errors.New("the file of saved roots is damaged: it has no valid active root")
	}
	s.Roots.Index = s.ServerIndex
	m.roots.value = &Roots{s.Roots, s.Roots.CertPool(), max(s.Index, 1)}
	return nil
}

func (m *Manager) loadLeaf(name string, data []byte) error {
	var s savedLeaf
	if err := json.Unmarshal(data, &s); err != nil {
		return err
	}
	l, err := newLeaf(s.CertPEM, s.KeyPEM, s.RootID, s.Token)
	if err != nil {
		return err
	}
	id := ca.ID{Service: l.ID.Service, Agent: l.ID.Agent}
	if l.ID.Datacenter != m.cfg.Datacenter || name != leafFile(id) || (id.Agent != "" && id.Agent != m.cfg.Agent) {
		return fmt.Errorf("the saved certificate belongs to another agent, service or datacenter: %s", l.ID.URI())
	}
	l.Index = max(s.Index, 1)
	m.lastIndex = max(m.lastIndex, l.Index)
	e := m.add(id)
	e.value, e.due, e.lastRead = l, l.renewalTime(), s.LastRead
	e.unrecorded = !s.Recorded
	for key, g := range s.Grants {
		e.grants[key] = &grant{Allowed: g.Allowed, Index: g.Index, used: time.Now()}
	}
	e.demanded = id.Agent != "" && !slices.Equal(sorted(l.TLS.Leaf.DNSNames, l.TLS.Leaf.IPAddresses), sorted(m.cfg.DNSNames, m.cfg.IPs))
	return nil
}

// sorted merges DNS names and IP addresses into a sorted, deduplicated list for comparison.
func sorted(names []string, ips []net.IP) []string {
	all := slices.Clone(names)
	for _, ip := range ips {
		all = append(all, ip.String())
	}
	slices.Sort(all)
	return slices.Compact(all)
}
