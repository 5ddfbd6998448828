package daemon

import (
	"bytes"
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"go.uber.org/zap"

	"consul.internal/gossip"
	"consul.internal/internal/durable"
	"consul.internal/lan"
)

// joinWait is how long after the start gossip may take to find the remembered servers before they are called.
const joinWait = 2 * time.Second

// serversFile keeps the datacenter's servers over a restart, for an agent that cannot gossip with them.
// It is guarded by pools.refreshing.
type serversFile struct {
	path  string // empty without a data directory, and after a leave
	saved []byte
}

// loadContacts makes a contact of each remembered server.
func (p *pools) loadContacts() {
	if p.cfg.Paths.DataDir == "" {
		return
	}
	p.file.path = filepath.Join(p.cfg.Paths.DataDir, "servers.json")
	data, err := os.ReadFile(p.file.path)
	var servers []lan.Server
	if err == nil {
		err = json.Unmarshal(data, &servers)
	}
	if err != nil {
		if !errors.Is(err, fs.ErrNotExist) {
			p.log.Warn("could not read the servers from before the restart; this agent finds them by gossip",
				zap.String("file", p.file.path), zap.Error(err))
		}
		return
	}
	p.file.saved = data
	for _, sv := range servers[:min(len(servers), maxRemembered)] {
		if sv.Datacenter == p.cfg.Node.Datacenter && sv.ID != p.nodeID {
			p.contacts[sv.ID] = &contact{server: sv, remembered: time.Now()}
		}
	}
}

// saveServers remembers the other servers that have not left. p.refreshing must be held.
func (p *pools) saveServers(servers []lan.Server) {
	if p.file.path == "" {
		return
	}
	byID := map[string]lan.Server{}
	for id, c := range p.contacts {
		byID[id] = c.server
	}
	for _, sv := range servers {
		if sv.Status == gossip.StatusAlive && sv.ID != p.nodeID {
			byID[sv.ID] = sv
		}
	}
	var list []lan.Server
	for _, id := range slices.Sorted(maps.Keys(byID)) {
		sv := byID[id]
		sv.Status = gossip.StatusFailed // until it answers; and a failure then rewrites no file
		list = append(list, sv)
	}
	data, _ := json.Marshal(list) // a Server always marshals
	if bytes.Equal(data, p.file.saved) || list == nil && p.file.saved == nil {
		return
	}
	p.file.saved = data
	if err := durable.WriteFile(p.file.path, data); err != nil {
		p.log.Warn("could not save the list of servers; after a restart this agent finds them by gossip",
			zap.String("file", p.file.path), zap.Error(err))
	}
}

// forgetServers removes the file, so that an agent that has left does not return by itself.
func (p *pools) forgetServers() error {
	p.refreshing.Lock()
	defer p.refreshing.Unlock()
	path := p.file.path
	p.file.path = ""
	if path == "" {
		return nil
	}
	return durable.Remove(path)
}
