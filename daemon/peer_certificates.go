package daemon

import (
	"time"

	"consul.internal/model/trust"
)

// expiringPeers returns the last valid day of each peer certificate that expires within 30 days, keyed by peer address, for up to 20 peers.
// It omits enrolment and auto_encrypt certificates, which are renewed while their connections stay open.
func (d *Daemon) expiringPeers() map[string]string {
	const notice, limit = 30 * 24 * time.Hour, 20
	peers, fromMesh := map[string]string{}, d.meshTLS(d.settings).AutoEncrypt.Issued
	for addr, chain := range d.tls.InternalRPC.PeerChains() {
		if leaf := chain[0]; len(peers) < limit && time.Until(leaf.NotAfter) < notice && !trust.IsEnrolled(chain) && !fromMesh(leaf) {
			peers[addr] = leaf.NotAfter.UTC().Format(time.DateOnly)
		}
	}
	return peers
}
