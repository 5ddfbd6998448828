package transfer

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/miekg/dns"
	"go.uber.org/zap"

	"consul.internal/model/dnszone"
)

// fudge is the maximum clock difference in seconds (RFC 8945, section 10).
const fudge = 300

// Signer signs the replies to a query. The zero value does not sign.
type Signer struct {
	key   *Key
	mac   string // MAC of the query or the previous message
	later bool   // the first message has been signed
	code  uint16 // TSIG error of the query; 0 means none
	at    uint64 // when the client signed the query, in Unix seconds by its own clock
	fudge uint16 // clock skew that the query allows, in seconds

	configured bool             // the query has a valid signature from a key in Config.Keys
	stored     *dnszone.TSIGKey // the stored key with which the query is validly signed, or nil
}

// verify checks the query's TSIG signature, if any. On failure it returns the reason along with a Signer that adds the TSIG error
// to the reply (RFC 8945, section 5.2). A key in Config and a stored key may have the same name, so verify tries both.
func (s *Server) verify(m *dns.Msg, wire []byte) (*Signer, error) {
	sig := m.IsTsig()
	if sig == nil {
		return &Signer{}, nil
	}
	name := dns.CanonicalName(sig.Hdr.Name)
	signer, err := verifyBy(s.config().key(name), sig, wire)
	signer.configured = err == nil
	stored := s.deps.Key(name)
	if stored == nil {
		return signer, err
	}
	other, otherErr := verifyBy(keyOf(stored), sig, wire)
	if otherErr != nil && signer.code != dns.RcodeBadKey && (err == nil || other.code != dns.RcodeBadTime) {
		return signer, err
	}
	if other.configured = signer.configured; otherErr == nil {
		other.stored = stored
	}
	return other, otherErr
}

func keyOf(k *dnszone.TSIGKey) *Key { return &Key{k.Name, k.Algorithm, k.Secret} }

// verifyBy checks the signature sig against k, the key that sig names. A nil k yields BADKEY. The results are as for verify.
func verifyBy(k *Key, sig *dns.TSIG, wire []byte) (*Signer, error) {
	if k == nil || dns.CanonicalName(sig.Algorithm) != k.algorithm() {
		unknown := &Key{Name: sig.Hdr.Name, Algorithm: sig.Algorithm}
		return &Signer{key: unknown, code: dns.RcodeBadKey, at: sig.TimeSigned, fudge: sig.Fudge},
			fmt.Errorf(`neither dns_config.transfer nor "consul dns key list" has the key %q with the algorithm %q, `+
				"by which the query is signed: configure the same key here and at the secondary", sig.Hdr.Name, sig.Algorithm)
	}
	s := &Signer{key: k, mac: sig.MAC, at: sig.TimeSigned, fudge: sig.Fudge}
	switch err := dns.TsigVerify(append([]byte(nil), wire...), k.Secret, "", false); {
	case errors.Is(err, dns.ErrTime):
		s.code = dns.RcodeBadTime
		return s, errors.New("the time in the query's signature is wrong; compare the clocks of this machine and the secondary")
	case err != nil:
		s.code = dns.RcodeBadSig
		return s, fmt.Errorf("the query's signature is invalid; compare the secret of the key %q here and at the secondary", k.Name)
	}
	return s, nil
}

// Valid reports whether the query had a valid signature.
func (s *Signer) Valid() bool { return s.key != nil && s.code == 0 }

// Pack encodes the next reply and signs it if necessary.
func (s *Signer) Pack(m *dns.Msg) ([]byte, error) {
	if s.key == nil {
		return m.Pack()
	}
	m.SetTsig(dns.CanonicalName(s.key.Name), s.key.algorithm(), fudge, time.Now().Unix())
	sig := m.IsTsig()
	if s.code != 0 { // echo the client's timestamp, so that a clock error does not mask s.code
		sig.Error, sig.TimeSigned, sig.Fudge = s.code, s.at, s.fudge
	}
	switch s.code {
	case dns.RcodeBadKey, dns.RcodeBadSig:
		return packUnsigned(m, sig)
	case dns.RcodeBadTime: // include the server's time (RFC 8945, section 5.2.3)
		sig.OtherLen, sig.OtherData = 6, fmt.Sprintf("%012x", time.Now().Unix())
	}
	out, mac, err := dns.TsigGenerate(m, s.key.Secret, s.mac, s.later)
	if err != nil {
		return nil, err
	}
	s.mac, s.later = mac, true
	return out, nil
}

// packUnsigned encodes a reply whose TSIG record has no MAC. It avoids dns.TsigGenerate, which
// would omit the record's timestamp.
func packUnsigned(m *dns.Msg, sig *dns.TSIG) ([]byte, error) {
	m.Extra = m.Extra[:len(m.Extra)-1]
	out, err := m.Pack()
	if err != nil {
		return nil, err
	}
	record := make([]byte, dns.Len(sig))
	n, err := dns.PackRR(sig, record, 0, nil, false)
	if err != nil {
		return nil, err
	}
	binary.BigEndian.PutUint16(out[10:], uint16(len(m.Extra)+1)) // number of additional records
	return append(out, record[:n]...), nil
}

// Verify checks the TSIG signature on a query of any type, since secondaries also sign the queries that precede a transfer. If bad
// is true, the reply must be NOTAUTH.
//
// The signer is nil for an unsigned query. It is also nil if Config has no keys and the signature names no stored key.
func (s *Server) Verify(m *dns.Msg, wire []byte, from netip.Addr) (signer *Signer, bad bool) {
	sig := m.IsTsig()
	if sig == nil || (len(s.config().Keys) == 0 && s.deps.Key(dns.CanonicalName(sig.Hdr.Name)) == nil) {
		return nil, false
	}
	signer, err := s.verify(m, wire)
	if err != nil {
		s.refuse(from, err)
	}
	return signer, err != nil
}

// refuse counts a refused transfer and logs it, at most once per limits.refusals.
func (s *Server) refuse(from netip.Addr, why error) {
	s.count.refused.Add(1)
	if hidden, ok := s.log.Count(s.limits.refusals); ok {
		s.deps.Logger.Warn("refused a zone transfer to a secondary DNS server; if it should have the zone, check its permission",
			zap.Stringer("to", from), zap.Error(why), zap.Int("others_since", hidden))
	}
}
