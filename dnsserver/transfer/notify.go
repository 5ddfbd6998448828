package transfer

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/miekg/dns"
	"go.uber.org/zap"

	"consul.internal/internal/notify"
	"consul.internal/internal/sleep"
)

// secondary sends NOTIFY messages to one secondary DNS server.
type secondary struct {
	s       *Server
	to      netip.AddrPort
	from    netip.Addr // source address; the zero value lets the system choose
	key     *Key       // nil disables signatures
	pending chan struct{}
}

func dial(ctx context.Context, from netip.Addr, to netip.AddrPort) (net.Conn, error) {
	var d net.Dialer
	if from.IsValid() {
		d.LocalAddr = net.UDPAddrFromAddrPort(netip.AddrPortFrom(from, 0))
	}
	return d.DialContext(ctx, "udp", to.String())
}

func newSecondary(s *Server, to netip.AddrPort, cfg *Config) *secondary {
	return &secondary{s: s, to: to, from: cfg.from(to.Addr()), key: cfg.signer(), pending: make(chan struct{}, 1)}
}

// trigger schedules a NOTIFY message for the latest version. It never blocks.
func (t *secondary) trigger() {
	notify.Signal(t.pending)
}

// run sends NOTIFY messages until ctx is done, retrying with backoff until the secondary replies.
func (t *secondary) run(ctx context.Context) {
	failures := 0
	for {
		select {
		case <-t.pending:
		case <-ctx.Done():
			return
		}
		err := t.notify(ctx)
		log := t.s.deps.Logger.With(zap.Stringer("secondary", t.to))
		switch {
		case ctx.Err() != nil:
			return
		case err == nil:
			t.s.count.told.Add(1)
			if failures > 0 {
				log.Info("a secondary DNS server replies to NOTIFY messages again, so it learns of changes at once")
			}
			failures = 0
		default:
			t.s.count.untold.Add(1)
			if failures == 0 {
				log.Warn("could not notify a secondary DNS server that the zone has changed; retrying until it replies. "+
					"Check that it runs and that this agent can reach it", zap.Error(err))
			}
			failures++
			t.trigger()
		}
		if !sleep.For(ctx, sleep.Doubled(failures, t.s.limits.notifyMin, t.s.limits.notifyMax)) {
			return
		}
	}
}

// notify sends a NOTIFY message for the latest version and waits for the reply.
func (t *secondary) notify(ctx context.Context) error {
	t.s.mu.Lock()
	v := t.s.version
	t.s.mu.Unlock()
	if v == nil {
		return nil // the next version triggers another NOTIFY
	}
	return t.send(ctx, v.soa)
}

// rejection is the error for a NOTIFY message that the secondary has answered, but not accepted.
type rejection struct{ error }

// send sends one NOTIFY message and waits for the reply.
func (t *secondary) send(ctx context.Context, soa *dns.SOA) error {
	ctx, cancel := context.WithTimeout(ctx, t.s.limits.notifyReply)
	defer cancel()
	c, err := t.s.deps.Dial(ctx, t.from, t.to)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }() // all data has been read
	stop := context.AfterFunc(ctx, func() { _ = c.SetDeadline(time.Now()) })
	defer stop()
	m := new(dns.Msg)
	m.SetNotify(soa.Hdr.Name)
	m.Answer = []dns.RR{soa}
	conn := &dns.Conn{Conn: c}
	if t.key != nil {
		conn.TsigSecret = map[string]string{t.key.fqdn(): t.key.Secret}
		m.SetTsig(t.key.fqdn(), t.key.algorithm(), fudge, time.Now().Unix())
	}
	if err := conn.WriteMsg(m); err != nil {
		return err
	}
	for {
		r, err := conn.ReadMsg()
		switch {
		case ctx.Err() != nil:
			return fmt.Errorf("the secondary DNS server did not reply to the NOTIFY message within %v", t.s.limits.notifyReply)
		case err != nil && r == nil:
			return err
		case r.Id != m.Id || !r.Response || r.Opcode != dns.OpcodeNotify:
			continue // a late reply, or not from the secondary
		case r.Rcode != dns.RcodeSuccess:
			return rejection{fmt.Errorf("the secondary answered the NOTIFY message with the error %s: "+
				"check that it has this agent as a primary of the zone, and the same key", dns.RcodeToString[r.Rcode])}
		case err != nil:
			return rejection{fmt.Errorf("the secondary's reply to the NOTIFY message has an invalid signature: %w", err)}
		case t.key != nil && r.IsTsig() == nil:
			return rejection{fmt.Errorf("the secondary did not sign its reply to the NOTIFY message; configure the key %q there", t.key.Name)}
		}
		return nil
	}
}
