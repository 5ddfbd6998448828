package pools

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"

	"go.uber.org/zap"

	"consul.internal/gossip"
	"consul.internal/internal/durable"
	"consul.internal/lan"
)

// A server records its datacenter once it has a cluster and has seen another member. From then on, other agents depend on that name.
// A record at the first start would punish a first typo, and a machine that has run once with the package's file.

const datacenterFileName = "datacenter.json"

// datacenterRecord is the content of that file. It does not apply to the data of another cluster.
type datacenterRecord struct{ Cluster, Datacenter string }

// datacenterFile writes the record of a server.
type datacenterFile struct {
	path   string // "" keeps nothing on disk
	log    *zap.Logger
	saved  datacenterRecord
	failed bool // the last write has failed
}

func newDatacenterFile(dataDir string, log *zap.Logger) *datacenterFile {
	f := &datacenterFile{log: log}
	if dataDir != "" {
		f.path = filepath.Join(dataDir, datacenterFileName)
	}
	if data, err := os.ReadFile(f.path); err == nil && json.Unmarshal(data, &f.saved) != nil {
		f.saved = datacenterRecord{} // the next member restores the record
	}
	return f
}

// RecordedDatacenter returns the datacenter that a data directory has recorded for a cluster, or "". Release 0.8.0 has recorded only
// that of the other servers.
func RecordedDatacenter(dataDir, cluster string) string {
	if cluster == "" {
		return ""
	}
	if r := newDatacenterFile(dataDir, zap.NewNop()).saved; r.Cluster == cluster {
		return r.Datacenter
	}
	for _, sv := range lan.SavedServers(dataDir) {
		if sv.Cluster == cluster {
			return sv.Datacenter
		}
	}
	return ""
}

// recordDatacenter writes a server's record when it is due, or follows a rename. The caller holds p.refreshing.
func (p *Pools) recordDatacenter() {
	f := p.datacenter
	if !p.self.Server || f.path == "" {
		return
	}
	now := datacenterRecord{p.deps.Data().Cluster, p.self.Datacenter}
	if now.Cluster == "" || now == f.saved || (now.Cluster != f.saved.Cluster && !p.hasMetMember(now.Cluster)) {
		return
	}
	data, _ := json.Marshal(now) // strings cannot fail
	err := durable.WriteFile(f.path, data)
	if err == nil {
		f.saved = now
	} else if !f.failed {
		f.log.Warn("could not record this server's datacenter, so a start under another name would not be refused: "+
			"check the file's disk and permissions", zap.String("file", f.path), zap.Error(err))
	}
	f.failed = err != nil
}

// hasMetMember reports whether a pool lists another agent. Another cluster with this datacenter's name does not count, because one of
// the two names needs a correction.
func (p *Pools) hasMetMember(cluster string) bool {
	isOther := func(m gossip.AgentMember) bool {
		isNamesake := m.Tags["dc"] == p.self.Datacenter && m.Home() != cluster
		return m.ID != p.self.ID && !isNamesake
	}
	w := p.wan.Load()
	inLAN := slices.ContainsFunc(p.members(), func(m lan.Member) bool { return m.ID != p.self.ID })
	return inLAN || (w != nil && slices.ContainsFunc(w.Members(), isOther))
}
