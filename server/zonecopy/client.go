package zonecopy

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"time"

	"github.com/miekg/dns"

	"consul.internal/dnsserver/transfer"
	"consul.internal/model/dnszone"
)

// Limits on the replies of a primary name server.
const (
	serialTimeout   = 3 * time.Second  // for the SOA record
	messageTimeout  = 30 * time.Second // for each message of a transfer
	transferTimeout = 10 * time.Minute
	maxTransfer     = 256 << 20 // bytes, including DNSSEC signatures, which are not stored
)

// client queries one primary name server about one zone. Its error texts call that server "it", because the caller prefixes the
// address.
type client struct {
	dial   func(ctx context.Context, addr string) (net.Conn, error)
	addr   string
	key    *dnszone.TSIGKey // optional
	zone   *dnszone.Zone
	domain string // the agent's DNS domain
}

// serial returns the primary's serial.
func (c *client) serial(ctx context.Context) (serial uint32, err error) {
	q := new(dns.Msg).SetQuestion(c.zone.Name, dns.TypeSOA)
	err = c.exchange(ctx, q, serialTimeout, func(r *replies) error {
		m, err := r.message()
		if err != nil {
			return err
		}
		for _, rr := range m.answers {
			if soa := c.asSOA(rr); soa != nil && m.Authoritative {
				serial = soa.Serial
				return nil
			}
		}
		return errors.New("it does not have the zone: check the zone's name and the address")
	})
	return serial, err
}

// asSOA returns rr as a *dns.SOA if it is the zone's SOA record, and nil otherwise.
func (c *client) asSOA(rr dns.RR) *dns.SOA {
	if soa, ok := rr.(*dns.SOA); ok && dns.CanonicalName(soa.Hdr.Name) == c.zone.Name {
		return soa
	}
	return nil
}

// transfer fetches the primary's version by IXFR or AXFR. It reports whether the primary has sent only the changes.
func (c *client) transfer(ctx context.Context, qtype uint16) (copy *dnszone.Copy, incremental bool, err error) {
	q := new(dns.Msg).SetQuestion(c.zone.Name, qtype)
	if qtype == dns.TypeIXFR {
		q.SetIxfr(c.zone.Name, c.zone.Serial, ".", ".")
	}
	err = c.exchange(ctx, q, transferTimeout, func(r *replies) error {
		rr, err := r.record()
		if err != nil {
			return err
		}
		latest := c.asSOA(rr)
		if latest == nil {
			return errors.New("its transfer does not begin with the zone's SOA record")
		}
		if qtype == dns.TypeIXFR && int32(latest.Serial-c.zone.Serial) <= 0 {
			return errors.New("it has no newer version")
		}
		if rr, err = r.record(); err != nil {
			return err
		}
		second := c.asSOA(rr)
		incremental = qtype == dns.TypeIXFR && second != nil && second.Serial == c.zone.Serial
		to := c.zone.Receive(incremental)
		if incremental {
			err = c.readChanges(r, to, latest.Serial)
		} else {
			err = c.readZone(r, to, rr, latest.Serial)
		}
		if err = cmp.Or(err, r.end()); err == nil {
			copy, err = to.Finish(latest, c.domain)
		}
		return err
	})
	return copy, incremental, err
}

var errOtherSerial = errors.New("the serials within its transfer are inconsistent")

// readZone reads the records of a whole zone, of which rr is the first.
func (c *client) readZone(r *replies, to *dnszone.Receiver, rr dns.RR, latest uint32) (err error) {
	for ; err == nil; rr, err = r.record() {
		switch soa := c.asSOA(rr); {
		case soa == nil:
			if err := to.Add(rr); err != nil {
				return err
			}
		case soa.Serial != latest:
			return errOtherSerial
		default:
			return nil
		}
	}
	return err
}

// readChanges reads the difference sequences of an IXFR (RFC 1995, section 4). The caller has already read the SOA record that
// starts the first sequence.
func (c *client) readChanges(r *replies, to *dnszone.Receiver, latest uint32) error {
	var reached uint32
	for adding := false; ; {
		rr, err := r.record()
		switch soa := c.asSOA(rr); {
		case err != nil:
		case soa == nil && adding:
			err = to.Add(rr)
		case soa == nil:
			err = to.Remove(rr)
		case !adding:
			adding, reached = true, soa.Serial
		case soa.Serial != reached:
			err = errOtherSerial
		case reached == latest:
			return nil
		default:
			adding = false
		}
		if err != nil {
			return err
		}
	}
}

// exchange sends a query on a new connection, and calls read to consume the replies.
func (c *client) exchange(ctx context.Context, q *dns.Msg, timeout time.Duration, read func(*replies) error) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	q.RecursionDesired = false
	r := &replies{id: q.Id, key: c.key}
	wire, err := q.Pack()
	if c.key != nil {
		var mac string
		q.SetTsig(c.key.Name, c.key.Algorithm+".", transfer.Fudge, time.Now().Unix())
		wire, mac, err = dns.TsigGenerate(q, c.key.Secret, "", false)
		r.verifier = newVerifier(c.key, mac)
	}
	if err == nil {
		r.conn, err = c.dial(ctx, c.addr)
	}
	if err == nil {
		defer r.conn.Close()
		defer context.AfterFunc(ctx, func() { _ = r.conn.Close() })()
		_, err = r.conn.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(wire))), wire...))
	}
	if err == nil {
		err = read(r)
	}
	switch op, network := errors.AsType[*net.OpError](err); {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return fmt.Errorf("it has not answered within %s: check the address, and that TCP is allowed", timeout)
	case errors.Is(err, os.ErrDeadlineExceeded):
		return fmt.Errorf("it has been silent for %s during the transfer", messageTimeout)
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return errors.New("it closes the connection before the end of its reply: read its log")
	case network: // omit the local port, so that repeated failures have the same text
		return fmt.Errorf("it cannot be reached over TCP: %w", op.Err)
	}
	return err
}

// replies reads the messages that answer a query.
type replies struct {
	conn     net.Conn
	id       uint16
	key      *dnszone.TSIGKey
	verifier *verifier // nil without a key
	bytes    int
	rest     []dns.RR // unread records of the last message
}

func (r *replies) message() (*message, error) {
	var size uint16
	if err := cmp.Or(r.conn.SetReadDeadline(time.Now().Add(messageTimeout)), binary.Read(r.conn, binary.BigEndian, &size)); err != nil {
		return nil, err
	}
	if r.bytes += int(size); r.bytes > maxTransfer {
		return nil, fmt.Errorf("it sent more than the limit of %d MiB in one transfer: divide the zone, or forward it", maxTransfer>>20)
	}
	wire := make([]byte, size)
	if _, err := io.ReadFull(r.conn, wire); err != nil {
		return nil, err
	}
	m, err := unpack(wire)
	if err != nil || m.Id != r.id || !m.Response {
		return nil, errMalformed
	}
	if err = m.refusal(r.key); err == nil && r.verifier != nil {
		err = r.verifier.verify(m)
	}
	return m, err
}

// record returns the next record of a transfer. The record's signature may come later, so do not trust the record until r.end has
// returned nil.
func (r *replies) record() (dns.RR, error) {
	if len(r.rest) == 0 {
		m, err := r.message()
		if err != nil {
			return nil, err
		}
		if r.rest = m.answers; len(r.rest) == 0 {
			return nil, errors.New("it sent no records: check that it allows transfers")
		}
	}
	rr := r.rest[0]
	r.rest = r.rest[1:]
	return rr, nil
}

// end returns an error if the last message was not signed, or has more records.
func (r *replies) end() error {
	switch {
	case r.verifier != nil && r.verifier.unsigned > 0:
		return r.verifier.errUnsigned()
	case len(r.rest) > 0:
		return errOtherSerial
	}
	return nil
}
