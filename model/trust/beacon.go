package trust

import (
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net/netip"

	"consul.internal/internal/fault"
)

// beacon tells a client agent where a server of its rebuilt site is. The site's intermediate signs it, because that is the only key
// that the new server and all client agents are guaranteed to share. A beacon only makes the agent try an exchange, so a
// replay does no harm.
type beacon struct {
	Server    netip.AddrPort
	Epoch     Epoch
	Signature []byte
}

func (b *beacon) digest() []byte {
	sum := sha256.Sum256(fmt.Appendf(nil, "beacon of a rebuilt site %s %d", b.Server, b.Epoch))
	return sum[:]
}

// Beacon returns the packet that directs the client agents of a rebuilt site to this server's port.
func (id *Identity) Beacon(server netip.AddrPort) ([]byte, error) {
	r := id.Ledger.Rebuild
	key, err := parseKey(r.Issuer.Key)
	if err != nil {
		return nil, err
	}
	b := beacon{Server: server, Epoch: r.Epoch}
	if b.Signature, err = key.Sign(rand.Reader, b.digest(), nil); err != nil {
		return nil, err
	}
	return json.Marshal(b)
}

// ReadBeacon returns the server port in a beacon from this machine's site.
func (id *Identity) ReadBeacon(packet []byte) (server netip.AddrPort, _ error) {
	var b beacon
	if json.Unmarshal(packet, &b) != nil || b.Epoch < id.Ledger.EpochOf(id.Self.Site) || len(id.Chain) < 2 {
		return server, fault.Newf(fault.Invalid, "the beacon is malformed, or from a former server")
	}
	issuer, err := x509.ParseCertificate(id.Chain[1])
	if err != nil {
		return server, err
	}
	key, ok := issuer.PublicKey.(*ecdsa.PublicKey)
	if !ok || !ecdsa.VerifyASN1(key, b.digest(), b.Signature) {
		return server, fault.Newf(fault.Denied, "the beacon is not signed by this machine's site")
	}
	return b.Server, nil
}
