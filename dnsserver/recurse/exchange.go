package recurse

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

	"consul.internal/model/upstream"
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
	errUnexpected = errors.New("the server sent too many messages that do not match the DNS query")
	// errUnreadable means that the matching reply could not be decoded, so there is no point in
	// waiting for another.
	errUnreadable = errors.New("the server's reply cannot be decoded")
	// errGarbage means that the upstream sent messages, but no reply to the query.
	errGarbage = errors.New("the server sent something that is no reply to the DNS query")
)

// reply records the truncation and letter case problems of an upstream's response.
type reply struct {
	truncated bool // the upstream's UDP reply was truncated
	// caseMismatch is set if the reply did not preserve the case of the query name. Such a reply
	// may be forged and is not cached.
	caseMismatch bool
	// caseLost is set if the UDP reply did not preserve the case of the query name, and the retry over TCP failed or changed the
	// case too.
	caseLost bool
}

// exchange is the attempt to get the reply to one query from one upstream.
type exchange struct {
	r   *Recursor
	u   *remote
	q   *Query
	end time.Time // deadline
}

// askAndJudge calls askSpelled and updates the upstream's health from the outcome. For an unusable reply, it returns both the reply
// and an error.
func (x exchange) askAndJudge(ctx context.Context, spelled string) (*dns.Msg, reply, error) {
	sent := time.Now()
	m, rep, err := x.askSpelled(ctx, spelled)
	if err == nil && answersOthers(m, x.q.Question.Name) {
		err = errOtherNames
	}
	if err != nil {
		err = cmp.Or(context.Cause(ctx), err)
		x.r.failed(x.u, x.q.Route.Zone, sent, err)
		return nil, reply{}, err
	}
	x.r.replied(x.u, routedQuestion{x.q.Question, x.q.Route.Zone}, sent)
	if err = unusable(m, x.q.RD); err != nil {
		x.u.noteError(err)
	}
	return m, rep, err
}

// ask sends the query over the same transport that the client used. It falls back to UDP if TCP is unavailable, to TCP after a
// truncated reply, and to plain DNS if the upstream does not support EDNS.
func (x exchange) ask(ctx context.Context, spelled string) (*dns.Msg, reply, error) {
	m, rep, err := x.tryOnce(ctx, spelled, true)
	if (err == nil && badEDNS(m)) || errors.Is(err, errUnreadable) {
		m, rep, err = x.tryOnce(ctx, spelled, false)
	}
	return m, rep, err
}

// until returns a copy of x whose timeout is the remaining time divided by the argument. For example, until(2) halves the timeout.
func (x exchange) until(part time.Duration) exchange {
	x.end = time.Now().Add(time.Until(x.end) / part)
	return x
}

func (x exchange) tryOnce(ctx context.Context, spelled string, edns bool) (*dns.Msg, reply, error) {
	ask := x.q.message(x.r.deps.ID(), spelled, edns)
	if x.u.addr.Transport == upstream.HTTPS {
		ask.Id = 0 // RFC 8484, section 4.1
	}
	packed, err := ask.Pack()
	if err != nil {
		return nil, reply{}, err
	}
	if x.u.addr.Transport != upstream.Plain {
		got, err := x.overPool(ctx, packed)
		if err != nil {
			return nil, reply{}, err
		}
		m, err := x.decode(got.wire, ask)
		if err == nil {
			reduceTTLs(m, got.age)
		}
		return m, reply{}, err
	}
	if x.q.TCP && !x.u.lacksTCP(time.Now()) {
		m, err := x.until(2).overTCP(ctx, ask, packed)
		if err == nil || errors.Is(err, errUnreadable) || ctx.Err() != nil {
			return m, reply{}, err
		}
	}
	m, exact, err := x.overUDP(ctx, ask, packed)
	if err != nil && !errors.Is(err, errUnexpected) {
		return nil, reply{}, err
	}
	if err == nil && exact && !m.Truncated {
		return m, reply{}, nil
	}
	cut := err == nil && m.Truncated
	if cut {
		x.r.count.truncated.Add(1)
	}
	folded := err == nil && !exact
	if folded && !cut { // try TCP only briefly: its port may be filtered, and the UDP reply is usable
		x = x.until(4)
	}
	full, terr := x.overTCP(ctx, ask, packed)
	switch {
	case terr == nil:
		_, exact = answers(full, ask)
		return full, reply{truncated: cut, caseLost: folded && !exact}, nil
	case err == nil: // TCP does not work: use the UDP reply
		return m, reply{truncated: cut, caseMismatch: folded, caseLost: folded}, nil
	}
	return nil, reply{}, terr
}

// dial connects to the upstream. Over UDP, each query has its own connection and therefore a random port. The connection is
// aborted when ctx is done.
func (x exchange) dial(ctx context.Context, network string) (net.Conn, func(), error) {
	limited := ctx
	if network == "tcp" { // UDP has no handshake to wait for
		var cancel context.CancelFunc
		limited, cancel = context.WithDeadline(ctx, x.end)
		defer cancel()
	}
	c, err := x.r.deps.Dial(limited, network, x.u.addr.Addr.String())
	if network == "tcp" && ctx.Err() == nil {
		x.u.connected(err == nil, time.Now())
	}
	if err != nil {
		return nil, nil, err
	}
	stop := context.AfterFunc(ctx, func() { _ = c.SetDeadline(time.Unix(1, 0)) }) // wakes blocked calls
	return c, func() { stop(); _ = c.Close() }, nil
}

// overUDP sends a query and returns the matching reply. It retransmits once, halfway to the deadline.
func (x exchange) overUDP(ctx context.Context, ask *dns.Msg, packed []byte) (m *dns.Msg, exact bool, err error) {
	c, done, err := x.dial(ctx, "udp")
	if err != nil {
		return nil, false, err
	}
	defer done()
	again := true
	if err := x.until(2).send(ctx, c, packed); err != nil {
		return nil, false, err
	}
	buf := x.r.buffers.Get().(*[udpBuffer]byte)
	defer x.r.buffers.Put(buf) // a decoded message does not refer to buf
	for unexpected := 0; unexpected < maxUnexpected; {
		n, err := c.Read(buf[:])
		if again && ctx.Err() == nil && errors.Is(err, os.ErrDeadlineExceeded) {
			again = false
			if err := x.send(ctx, c, packed); err != nil {
				return nil, false, err
			}
			continue
		}
		if err != nil && unexpected > 0 {
			err = fmt.Errorf("%w: %w", errGarbage, err)
		}
		if err != nil {
			return nil, false, err
		}
		if isBareTruncation(buf[:n], ask) {
			x.r.count.truncated.Add(1)
			return nil, false, errUnexpected // only TCP can answer, because nothing shows that the rest belongs to this query
		}
		if m, err := unpack(buf[:n]); err == nil {
			if ok, exact := answers(m, ask); ok {
				m.Truncated = m.Truncated || lacksAnswers(m, buf[:n])
				return m, exact, nil
			}
		} else if m, _ := head(buf[:n]); m != nil {
			switch ok, exact := answers(m, ask); {
			case !ok:
			case exact && !m.Truncated && n < len(buf):
				return nil, false, errUnreadable
			default: // truncated mid-record, or the case differs: retry over TCP
				m.Truncated = true
				return m, exact, nil
			}
		}
		x.r.count.unexpected.Add(1)
		unexpected++
	}
	return nil, false, errUnexpected
}

// isBareTruncation reports whether wire is a reply to ask that has the flag TC, and no question.
func isBareTruncation(wire []byte, ask *dns.Msg) bool {
	const responseAndTruncated = 0x82
	if len(wire) < headerLen || wire[2]&responseAndTruncated != responseAndTruncated {
		return false
	}
	m, _ := head(wire)
	return m != nil && m.Id == ask.Id && len(m.Question) == 0
}

// lacksAnswers reports whether m has fewer answers than the ANCOUNT in wire. The DNS library returns no error for a message that is
// cut off between two records.
func lacksAnswers(m *dns.Msg, wire []byte) bool {
	return len(m.Answer) < int(binary.BigEndian.Uint16(wire[answerCount:]))
}

// send writes a message and sets the deadline for the reply.
func (x exchange) send(ctx context.Context, c net.Conn, packed []byte) error {
	if err := c.SetDeadline(x.end); err != nil {
		return err
	}
	if err := ctx.Err(); err != nil { // SetDeadline may have overwritten the deadline set on cancellation
		return err
	}
	x.r.count.sent.Add(1)
	_, err := c.Write(packed)
	return err
}

func (x exchange) overTCP(ctx context.Context, ask *dns.Msg, packed []byte) (*dns.Msg, error) {
	c, done, err := x.dial(ctx, "tcp")
	if err != nil {
		return nil, err
	}
	defer done()
	if err := x.send(ctx, c, frame(packed)); err != nil {
		return nil, err
	}
	wire, err := readFrame(c)
	if err != nil {
		return nil, err
	}
	return x.decode(wire, ask)
}

// decode unpacks a reply that arrived over TCP, TLS or HTTPS. Unlike over UDP, a message that does not match ask is an error.
func (x exchange) decode(wire []byte, ask *dns.Msg) (*dns.Msg, error) {
	m, err := unpack(wire)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errUnreadable, err)
	}
	if ok, _ := answers(m, ask); !ok {
		x.r.count.unexpected.Add(1)
		return nil, errGarbage
	}
	return m, nil
}

// frame returns wire with the two-byte length prefix that TCP and TLS need (RFC 1035, section 4.2.2).
func frame(wire []byte) []byte {
	return append(binary.BigEndian.AppendUint16(make([]byte, 0, 2+len(wire)), uint16(len(wire))), wire...)
}

func readFrame(r io.Reader) ([]byte, error) {
	var length [2]byte
	if _, err := io.ReadFull(r, length[:]); err != nil {
		return nil, err
	}
	wire := make([]byte, binary.BigEndian.Uint16(length[:]))
	_, err := io.ReadFull(r, wire)
	return wire, err
}
