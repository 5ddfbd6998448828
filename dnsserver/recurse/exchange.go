package recurse

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"time"

	"github.com/miekg/dns"
)

const (
	// udpBuffer is the size of the receive buffer. Some upstreams send more than ednsSize
	// bytes.
	udpBuffer = 4096
	// maxUnexpected is the maximum number of mismatched datagrams tolerated per query. Reaching it
	// suggests a spoofing attempt, so the query is retried over TCP.
	maxUnexpected = 32
)

var (
	// errUnexpected means that the upstream sent too many messages that do not match the query.
	errUnexpected = errors.New("the recursor sent too many messages that do not match the DNS query: check the DNS servers in recursors")
	// errUnreadable means that the matching reply could not be decoded, so there is no point in
	// waiting for another.
	errUnreadable = errors.New("the recursor's reply has invalid records: check the DNS servers in recursors")
)

// reply is an upstream's response in wire format.
type reply struct {
	wire      []byte
	truncated bool // the upstream's UDP reply was truncated
	// caseMismatch is set if the reply did not preserve the case of the query name. Such a reply
	// may be forged and is not cached.
	caseMismatch bool
}

// exchange sends a query to an upstream over the same transport that the client used. It falls
// back to UDP if TCP is unavailable, to TCP after a truncated reply, and to plain DNS if the
// upstream does not support EDNS.
func (r *Recursor) exchange(ctx context.Context, u *remote, q *Query, spelled string) (*dns.Msg, reply, error) {
	m, rep, err := r.tryOnce(ctx, u, q, spelled, true)
	if err == nil && badEDNS(m) || errors.Is(err, errUnreadable) {
		m, rep, err = r.tryOnce(ctx, u, q, spelled, false)
	}
	return m, rep, err
}

func (r *Recursor) tryOnce(ctx context.Context, u *remote, q *Query, spelled string, edns bool) (*dns.Msg, reply, error) {
	ask := q.message(r.deps.ID(), spelled, edns)
	packed, err := ask.Pack()
	if err != nil {
		return nil, reply{}, err
	}
	if q.TCP && !u.lacksTCP(time.Now()) {
		end, _ := ctx.Deadline()
		half, cancel := context.WithTimeout(ctx, time.Until(end)/2)
		m, wire, err := r.overTCP(half, u, ask, packed)
		cancel()
		if err == nil || errors.Is(err, errUnreadable) || ctx.Err() != nil {
			return m, reply{wire: wire}, err
		}
	}
	m, wire, exact, err := r.overUDP(ctx, u, ask, packed)
	if err != nil && !errors.Is(err, errUnexpected) {
		return nil, reply{}, err
	}
	if err == nil && exact && !m.Truncated {
		return m, reply{wire: wire}, nil
	}
	cut := err == nil && m.Truncated
	if cut {
		r.count.truncated.Add(1)
	}
	full, fullWire, terr := r.overTCP(ctx, u, ask, packed)
	switch {
	case terr == nil:
		return full, reply{wire: fullWire, truncated: cut}, nil
	case err == nil: // TCP does not work: use the UDP reply
		return m, reply{wire, cut, !exact}, nil
	}
	return nil, reply{}, terr
}

// dial connects to an upstream. Over UDP, each query has its own connection and therefore a
// random port. The connection is aborted when ctx is done.
func (r *Recursor) dial(ctx context.Context, network string, u *remote) (net.Conn, func(), error) {
	c, err := r.deps.Dial(ctx, network, u.addr.String())
	if err != nil {
		return nil, nil, err
	}
	stop := context.AfterFunc(ctx, func() { _ = c.SetDeadline(time.Unix(1, 0)) }) // wakes blocked calls
	return c, func() { stop(); _ = c.Close() }, nil
}

// overUDP sends a query and returns the matching reply. It retransmits once, halfway to ctx's
// deadline.
func (r *Recursor) overUDP(ctx context.Context, u *remote, ask *dns.Msg, packed []byte) (m *dns.Msg, wire []byte, exact bool, err error) {
	c, done, err := r.dial(ctx, "udp", u)
	if err != nil {
		return nil, nil, false, err
	}
	defer done()
	end, _ := ctx.Deadline()
	half := time.Now().Add(time.Until(end) / 2)
	again := true
	if err := r.send(ctx, c, packed, half); err != nil {
		return nil, nil, false, err
	}
	buf := make([]byte, udpBuffer)
	for unexpected := 0; unexpected < maxUnexpected; {
		n, err := c.Read(buf)
		if again && ctx.Err() == nil && errors.Is(err, os.ErrDeadlineExceeded) {
			again = false
			if err := r.send(ctx, c, packed, end); err != nil {
				return nil, nil, false, err
			}
			continue
		}
		if err != nil {
			return nil, nil, false, err
		}
		m := new(dns.Msg)
		if m.Unpack(buf[:n]) == nil {
			switch ok, exact := answers(m, ask); {
			case ok && lacksAnswers(m, buf[:n]):
				return asTruncated(m, exact)
			case ok:
				return m, append([]byte(nil), buf[:n]...), exact, nil
			}
		} else if m := head(buf[:n]); m != nil {
			switch ok, exact := answers(m, ask); {
			case !ok:
			case exact && !m.Truncated && n < len(buf):
				return nil, nil, false, errUnreadable
			default: // truncated mid-record, or the case differs: retry over TCP
				return asTruncated(m, exact)
			}
		}
		r.count.unexpected.Add(1)
		unexpected++
	}
	return nil, nil, false, errUnexpected
}

// lacksAnswers reports whether m has fewer answers than the header of its wire format says. The library accepts a message
// that ends between two records.
func lacksAnswers(m *dns.Msg, wire []byte) bool {
	const answerCount = 6 // offset in the header
	return len(m.Answer) < int(binary.BigEndian.Uint16(wire[answerCount:]))
}

// asTruncated returns the results of overUDP for a reply that is incomplete.
func asTruncated(m *dns.Msg, exact bool) (*dns.Msg, []byte, bool, error) {
	m.Truncated = true
	wire, err := m.Pack()
	return m, wire, exact, err
}

// send writes a message and sets the deadline for the reply.
func (r *Recursor) send(ctx context.Context, c net.Conn, packed []byte, until time.Time) error {
	if err := c.SetDeadline(until); err != nil {
		return err
	}
	if err := ctx.Err(); err != nil { // SetDeadline may have overwritten the deadline set on cancellation
		return err
	}
	r.count.sent.Add(1)
	_, err := c.Write(packed)
	return err
}

func (r *Recursor) overTCP(ctx context.Context, u *remote, ask *dns.Msg, packed []byte) (*dns.Msg, []byte, error) {
	c, done, err := r.dial(ctx, "tcp", u)
	u.connected(err == nil, time.Now())
	if err != nil {
		return nil, nil, err
	}
	defer done()
	end, _ := ctx.Deadline()
	framed := append(binary.BigEndian.AppendUint16(make([]byte, 0, 2+len(packed)), uint16(len(packed))), packed...)
	if err := r.send(ctx, c, framed, end); err != nil {
		return nil, nil, err
	}
	var length [2]byte
	if _, err := io.ReadFull(c, length[:]); err != nil {
		return nil, nil, err
	}
	wire := make([]byte, binary.BigEndian.Uint16(length[:]))
	if _, err := io.ReadFull(c, wire); err != nil {
		return nil, nil, err
	}
	m := new(dns.Msg)
	if err := m.Unpack(wire); err != nil {
		return nil, nil, fmt.Errorf("%w: %w", errUnreadable, err)
	}
	if ok, _ := answers(m, ask); !ok {
		r.count.unexpected.Add(1)
		return nil, nil, errors.New("the recursor's reply does not match the DNS query: check the DNS servers in recursors")
	}
	return m, wire, nil
}

// head decodes only the header and question of a message whose records are malformed. It returns
// nil if that fails too.
func head(wire []byte) *dns.Msg {
	const counts, end = 6, 12 // offset and end of the record counts in the header
	if len(wire) < end {
		return nil
	}
	only := append([]byte(nil), wire...)
	clear(only[counts:end])
	m := new(dns.Msg)
	if m.Unpack(only) != nil {
		return nil
	}
	return m
}
