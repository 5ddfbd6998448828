package daemon

import (
	"time"

	"consul.internal/model/trust"
)

// expiringPeers returns the last valid day of up to 20 peers' certificates that expire within 30 days, by the peer's address.
// It leaves out the certificates of enrolment and auto_encrypt, which are renewed while their connections stay open.
func (d *Daemon) expiringPeers() map[string]string {
	const notice, limit = 30 * 24 * time.Hour, 20
	peers, fromMesh := map[string]string{}, d.meshTLS(d.settings).Mesh.Issued
	for addr, chain := range d.tls.InternalRPC.PeerChains() {
		if leaf := chain[0]; len(peers) < limit && time.Until(leaf.NotAfter) < notice && !trust.IsEnrolled(chain) && !fromMesh(leaf) {
			peers[addr] = leaf.NotAfter.UTC().Format(time.DateOnly)
		}
	}
	return peers
}
