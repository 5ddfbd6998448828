package doctor

import (
	"os"
	"path/filepath"

	"consul.internal/model/lineage"
)

// checkRecovery reports a peers.json that waits or was refused. It reads the directory, because the server is often not running.
func (p *checker) checkRecovery(dataDir string) {
	existing := func(name string) string {
		path := filepath.Join(dataDir, "raft", name)
		if _, err := os.Lstat(path); err != nil {
			return ""
		}
		return path
	}
	r := lineage.Report{Node: p.Node.Name, WaitingPeers: existing(lineage.PeersFile), RefusedPeers: existing(lineage.RefusedPeersFile)}
	p.show(r.Conditions())
}
