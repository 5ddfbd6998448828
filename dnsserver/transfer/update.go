package transfer

import (
	"errors"
	"time"

	"github.com/miekg/dns"

	"consul.internal/model/dnszone"
)

// Fudge is the maximum clock skew, in seconds, for the signature of a DNS update, even if the client allows more. It limits how
// long the servers must remember an update to detect a replay.
const Fudge = fudge

// VerifyUpdate checks the TSIG signature of an UPDATE message. The stored argument is the key that the signature names, or nil if
// there is no such key. VerifyUpdate returns a Signer for the reply even when it returns an error.
func VerifyUpdate(m *dns.Msg, wire []byte, stored *dnszone.TSIGKey) (*Signer, error) {
	var k *Key
	if stored != nil {
		k = keyOf(stored)
	}
	s, _ := verifyBy(k, m.IsTsig(), wire) // verifyBy's error texts are about secondaries; they are replaced below
	if skew := time.Now().Unix() - int64(s.at); s.code == 0 && max(skew, -skew) > Fudge {
		s.code = dns.RcodeBadTime
	}
	switch s.code {
	case dns.RcodeBadKey:
		return s, errors.New(`no key has this name and algorithm: compare the client's with "consul dns key list"`)
	case dns.RcodeBadSig:
		return s, errors.New("the signature is invalid: the client has another secret than the one stored for the key")
	case dns.RcodeBadTime:
		return s, errors.New("the time in the signature is wrong: compare the clocks of the client and the primary datacenter's leader")
	}
	return s, nil
}
