package recurse

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"syscall"
	"time"

	"github.com/miekg/dns"

	"consul.internal/internal/fault"
	"consul.internal/model/upstream"
)

// PassThrough sends a signed message, such as an update or a TKEY query, to the servers of a route, and returns the first reply.
// The message and the reply are neither modified nor cached. An update is never retried, not even at another server, once a server
// may have received it.
func (r *Recursor) PassThrough(ctx context.Context, route Route, client netip.Addr, wire []byte, tcp bool) ([]byte, error) {
	m, _ := head(wire)
	if m == nil || m.Response || len(m.Question) != 1 || len(wire) > dns.MaxMsgSize {
		return nil, fault.Newf(fault.Invalid, "the DNS message was not passed on: it is not a request with one question or zone")
	}
	q := Query{Question: m.Question[0], TCP: tcp, Route: route, Client: client, verbatim: bytes.Clone(wire)}
	// The key includes the message, so a duplicate (a client's retry or a forwarding loop) joins the lookup in progress.
	res, _ := r.wait(ctx, r.settings.Load(), q.key()+string(wire), &q, false)
	return bytes.Clone(res.wire), res.err
}

// passThrough performs the lookup for PassThrough, trying the servers in order.
func (r *Recursor) passThrough(ctx context.Context, set *settings, q *Query, p plan) result {
	end := p.end(&set.cfg)
	update := opcodeOf(q.verbatim) == dns.OpcodeUpdate
	var errs []error
	for _, u := range p.servers {
		sent := time.Now()
		x := exchange{r: r, u: u, q: q, end: earlier(end, sent.Add(set.cfg.Timeout))}
		wire, delivered, err := x.passThrough(ctx)
		if err == nil {
			r.replied(u, routedQuestion{}, sent)
			return result{wire: wire, Server: u.addr}
		}
		err = cmp.Or(context.Cause(ctx), err)
		r.failed(u, q.Route.Zone, sent, err)
		errs = append(errs, fmt.Errorf("%s: %w", u.addr, err))
		if (update && delivered) || ctx.Err() != nil || !time.Now().Before(end) {
			break
		}
	}
	return result{err: fault.With(fault.Unavailable, errors.Join(errs...))}
}

// passThrough sends x.q.verbatim once. After an error, delivered reports whether the server may have received the message.
func (x exchange) passThrough(ctx context.Context) (wire []byte, delivered bool, err error) {
	switch {
	case x.u.addr.Transport != upstream.Plain:
		wire, delivered, err = x.passEncrypted(ctx)
	case x.q.TCP:
		wire, delivered, err = x.passTCP(ctx)
	default:
		wire, delivered, err = x.passUDP(ctx)
	}
	if err == nil && !repliesTo(wire, x.q.verbatim) {
		err = errGarbage
	}
	return wire, delivered, err
}

// passEncrypted sends the message over a new TLS or HTTPS connection. A pooled connection would change the message ID, and might
// already have been closed by the server.
func (x exchange) passEncrypted(ctx context.Context) (wire []byte, delivered bool, err error) {
	ctx, cancel := context.WithDeadline(ctx, x.end)
	defer cancel()
	s, _, err := x.r.open(ctx, x.u.addr, x.r.settings.Load().trust)
	if err != nil {
		return nil, false, err
	}
	defer s.close()
	x.r.count.sent.Add(1)
	got, err := s.roundTrip(ctx, x.q.verbatim)
	return got.wire, true, err
}

func (x exchange) passTCP(ctx context.Context) (wire []byte, delivered bool, err error) {
	c, done, err := x.dial(ctx, "tcp")
	if err != nil {
		return nil, false, err
	}
	defer done()
	if err = x.send(ctx, c, frame(x.q.verbatim)); err == nil {
		wire, err = readFrame(c)
	}
	return wire, true, err
}

func (x exchange) passUDP(ctx context.Context) (wire []byte, delivered bool, err error) {
	c, done, err := x.dial(ctx, "udp")
	if err != nil {
		return nil, false, err
	}
	defer done()
	if err := x.send(ctx, c, x.q.verbatim); err != nil {
		return nil, false, err
	}
	buf := make([]byte, 4*udpBuffer) // Kerberos tokens make these messages large
	for range maxUnexpected {
		n, err := c.Read(buf)
		switch {
		case err != nil:
			return nil, !errors.Is(err, syscall.ECONNREFUSED) && !errors.Is(err, syscall.EHOSTUNREACH), err
		case n < len(buf) && repliesTo(buf[:n], x.q.verbatim):
			return buf[:n], true, nil
		}
		x.r.count.unexpected.Add(1)
	}
	return nil, true, errUnexpected
}

// repliesTo reports whether a message has the header of a reply to request. The client checks the signature.
func repliesTo(wire, request []byte) bool {
	return isReply(wire) && bytes.Equal(wire[:2], request[:2]) && opcodeOf(wire) == opcodeOf(request)
}

// isReply reports whether a message has a complete header with the QR flag.
func isReply(wire []byte) bool { return len(wire) >= 12 && wire[2]&0x80 != 0 }

func opcodeOf(wire []byte) int { return int(wire[2] >> 3 & 0xF) }
