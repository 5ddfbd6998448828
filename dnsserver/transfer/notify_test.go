package transfer

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"
)

// listener is a secondary that records NOTIFY messages.
type listener struct {
	began time.Time
	mu    sync.Mutex
	heard []string
	reply func(n int, m *dns.Msg) *dns.Msg // nil means no reply
}

// said returns the recorded messages.
func (l *listener) said() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return fmt.Sprint(l.heard)
}

// dial connects to the listener by a pipe. Each write is one message.
func (l *listener) dial(context.Context, netip.Addr, netip.AddrPort) (net.Conn, error) {
	here, there := net.Pipe()
	go func() {
		defer func() { _ = there.Close() }()
		buf := make([]byte, 1500)
		n, err := there.Read(buf)
		if err != nil {
			return
		}
		l.mu.Lock()
		defer l.mu.Unlock()
		var m dns.Msg
		if err := dns.TsigVerify(slices.Clone(buf[:n]), secret, "", false); m.Unpack(buf[:n]) != nil || err != nil {
			l.heard = append(l.heard, "nonsense")
			return
		}
		l.heard = append(l.heard, fmt.Sprintf("%v:%d", time.Since(l.began).Truncate(time.Millisecond), m.Answer[0].(*dns.SOA).Serial))
		r := l.reply(len(l.heard), &m)
		if r == nil {
			l.mu.Unlock()
			_, _ = there.Read(buf) // until the connection is closed
			l.mu.Lock()
			return
		}
		r.SetTsig("second.", dns.HmacSHA256, 300, time.Now().Unix())
		wire, _, err := dns.TsigGenerate(r, secret, m.IsTsig().MAC, false)
		if err != nil {
			panic(err)
		}
		_, _ = there.Write(wire)
	}()
	return packetConn{here}, nil
}

// packetConn makes the DNS library treat a pipe as UDP.
type packetConn struct{ net.Conn }

func (packetConn) ReadFrom([]byte) (int, net.Addr, error) { return 0, nil, errors.ErrUnsupported }
func (packetConn) WriteTo([]byte, net.Addr) (int, error)  { return 0, errors.ErrUnsupported }
func (c packetConn) LocalAddr() net.Addr                  { return &net.UDPAddr{} }

func notified(t *testing.T, reply func(n int, m *dns.Msg) *dns.Msg) (*state, *listener) {
	l := &listener{began: time.Now(), reply: reply}
	cfg := Config{
		Keys:   []Key{{"second", "hmac-sha256", secret}},
		Notify: []netip.AddrPort{netip.MustParseAddrPort("192.0.2.1:53")},
	}
	return newState(t, cfg, func(s *Server) { s.deps.Dial = l.dial }), l
}

// TestNotify tests that a secondary is notified at the start and after changes, at most once
// per second.
func TestNotify(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st, l := notified(t, func(_ int, m *dns.Msg) *dns.Msg { return new(dns.Msg).SetReply(m) })
		synctest.Wait()
		for i := range 25 {
			st.apply(node("n", fmt.Sprintf("10.0.0.%d", i), nil))
			time.Sleep(90 * time.Millisecond)
		}
		time.Sleep(time.Minute)
		st.apply(node("n", "10.0.0.24", nil)) // does not change any record
		time.Sleep(time.Minute)
		if got, want := l.said(), "[0s:2 1s:26 2s:48 3s:52]"; got != want {
			t.Errorf("notified %s, want %s", got, want)
		}
	})
}

// TestNotifyAgain tests that NOTIFY is repeated with increasing pauses until the secondary
// replies.
func TestNotifyAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st, l := notified(t, func(n int, m *dns.Msg) *dns.Msg {
			switch {
			case n < 4:
				return nil
			case n == 4:
				return new(dns.Msg).SetRcode(m, dns.RcodeRefused)
			}
			return new(dns.Msg).SetReply(m)
		})
		synctest.Wait()
		time.Sleep(6 * time.Second)
		st.apply(node("n", "10.0.0.1", nil))
		time.Sleep(time.Hour)
		// Three seconds without a reply, then pauses of 1, 2 and 4 s; 8 s after REFUSED.
		if got, want := l.said(), "[0s:2 4s:2 9s:4 16s:4 24s:4]"; got != want {
			t.Errorf("notified %s, want %s", got, want)
		}
		if c := st.s.Counts(); c.Notified != 1 || c.NotifyFailed != 4 {
			t.Errorf("Counts() = %+v, want 1 notified and 4 failed", c)
		}
	})
}
