package gossip

import (
	"bytes"
	"errors"
	"log"
	"net"
	"slices"
	"sync/atomic"

	"github.com/hashicorp/memberlist"
)

// errPlainStream has memberlist's text, which joinError explains.
var errPlainStream = errors.New("encryption is configured but remote state is not encrypted: set encrypt on the other agent")

// verifier applies Encryption.VerifyIncoming and VerifyOutgoing in the transport. memberlist reads
// its own two switches without a lock, so they cannot change while it runs. It is set to encrypt
// everything and to accept everything; the verifier rejects incoming plain text, and decrypts
// outgoing messages while they must be plain.
//
// A nil verifier, for a pool without keys, passes everything on.
type verifier struct {
	keys   *keyring
	label  string
	header []byte // the label as it begins packets and streams
	log    *log.Logger

	incoming, outgoing atomic.Bool
}

func newVerifier(cfg Config, keys *keyring, log *log.Logger) (*verifier, error) {
	if keys == nil {
		return nil, nil
	}
	header, err := memberlist.AddLabelHeaderToPacket(nil, cfg.Label)
	v := &verifier{keys: keys, label: cfg.Label, header: header, log: log}
	v.incoming.Store(cfg.Encryption.VerifyIncoming)
	v.outgoing.Store(cfg.Encryption.VerifyOutgoing)
	return v, err
}

// SetVerify changes Encryption.VerifyIncoming and VerifyOutgoing of an open pool.
func (p *Pool) SetVerify(incoming, outgoing bool) {
	if v := p.transport.verifier; v != nil {
		v.incoming.Store(incoming)
		v.outgoing.Store(outgoing)
	}
}

// received returns an incoming packet in plain text, or false if it is rejected.
func (v *verifier) received(packet []byte, from net.Addr) ([]byte, bool) {
	if v == nil {
		return packet, true
	}
	plain, err := v.decryptPacket(packet)
	switch {
	case err == nil:
		return plain, true
	case !v.incoming.Load():
		return packet, true
	}
	v.log.Printf("[ERR] memberlist: Decrypt packet failed: %v %s", err, memberlist.LogAddress(from))
	return nil, false
}

// sending returns a packet of memberlist as it must be sent.
func (v *verifier) sending(packet []byte) ([]byte, error) {
	if v == nil || v.outgoing.Load() {
		return packet, nil
	}
	return v.decryptPacket(packet)
}

func (v *verifier) decryptPacket(packet []byte) ([]byte, error) {
	payload, ok := bytes.CutPrefix(packet, v.header)
	if !ok {
		return nil, errors.New("the packet on the gossip port belongs to another pool or protocol, and is dropped")
	}
	msg, err := decrypt(v.keys.GetKeys(), payload, []byte(v.label))
	if err != nil {
		return nil, err
	}
	return slices.Concat(v.header, msg), nil
}

// accepted wraps an incoming stream. memberlist rejects it unless it begins with v.header.
func (v *verifier) accepted(c net.Conn) net.Conn {
	if v == nil {
		return c
	}
	return &verifiedConn{Conn: c, v: v, before: len(v.header)}
}

// dialed wraps an outgoing stream.
func (v *verifier) dialed(c net.Conn) net.Conn {
	if v == nil {
		return c
	}
	return &verifiedConn{Conn: c, v: v}
}

// verifiedConn is a stream under a verifier. The type of the one incoming message decides, because
// memberlist never accepts an encrypted frame that it cannot decrypt.
type verifiedConn struct {
	net.Conn
	v      *verifier
	before int  // unread bytes before the type of the message; negative after it
	plain  bool // the message is not encrypted
	denied bool
}

func (c *verifiedConn) Read(p []byte) (int, error) {
	if c.denied {
		return 0, errPlainStream
	}
	n, err := c.Conn.Read(p)
	at := c.before
	if at >= 0 {
		c.plain = at < n && p[at] != encryptedFrame
		c.before -= n
	}
	if c.denied = c.plain && c.v.incoming.Load(); !c.denied {
		return n, err
	}
	if at > 0 {
		return at, nil // after the header memberlist answers, so that the peer learns the reason
	}
	return 0, errPlainStream
}

// Write relies on memberlist writing each frame in one call.
func (c *verifiedConn) Write(p []byte) (int, error) {
	if c.v.outgoing.Load() || len(p) == 0 || p[0] != encryptedFrame {
		return c.Conn.Write(p)
	}
	msg, err := decryptFrame(c.v.keys.GetKeys(), p, c.v.label)
	if err == nil {
		_, err = c.Conn.Write(msg)
	}
	if err != nil {
		return 0, err
	}
	return len(p), nil
}
