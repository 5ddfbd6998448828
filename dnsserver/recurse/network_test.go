package recurse

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/miekg/dns"
	"go.uber.org/goleak"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"go.uber.org/zap/zaptest"
	"go.uber.org/zap/zaptest/observer"

	"consul.internal/model/upstream"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// server returns the replies of an upstream to a query. Without any it is silent.
type server func(network string, q *dns.Msg) []*dns.Msg

// network has upstreams in memory.
type network struct {
	servers map[string]server
	streams func(ctx context.Context, network, address string) (net.Conn, error) // optional; dials the other addresses
	refuse  func(ctx context.Context, network string) error                      // optional; returns an error to refuse a connection
	cut     int                                                                  // number of bytes that each reply over UDP loses at its end
	wg      sync.WaitGroup
	logs    *observer.ObservedLogs // the recursor's log, from the level info

	mu    sync.Mutex
	asked []string // "address protocol" of each query
	seen  []*dns.Msg
}

func (w *network) dial(ctx context.Context, network, address string) (net.Conn, error) {
	s := w.servers[address]
	if s == nil && w.streams != nil {
		return w.streams(ctx, network, address)
	}
	if s == nil {
		return nil, &net.OpError{Op: "dial", Net: network, Err: syscall.ECONNREFUSED}
	}
	if w.refuse != nil {
		if err := w.refuse(ctx, network); err != nil {
			return nil, err
		}
	}
	mine, theirs := net.Pipe()
	w.wg.Go(func() {
		defer theirs.Close()
		buf := make([]byte, 1024)
		for {
			n, err := readOne(theirs, network, buf)
			if err != nil {
				return
			}
			q := new(dns.Msg)
			if err := q.Unpack(buf[:n]); err != nil {
				return
			}
			w.mu.Lock()
			w.asked = append(w.asked, address+" "+network)
			w.seen = append(w.seen, q)
			w.mu.Unlock()
			w.wg.Go(func() {
				for _, m := range s(network, q) {
					wire, err := m.Pack()
					if err != nil {
						return
					}
					if network == "tcp" {
						wire = append(binary.BigEndian.AppendUint16(nil, uint16(len(wire))), wire...)
					} else {
						wire = wire[:len(wire)-w.cut]
					}
					if _, err := theirs.Write(wire); err != nil {
						return
					}
				}
			})
		}
	})
	return mine, nil
}

func readOne(c net.Conn, network string, buf []byte) (int, error) {
	if network == "udp" {
		return c.Read(buf)
	}
	if _, err := io.ReadFull(c, buf[:2]); err != nil {
		return 0, err
	}
	n := int(binary.BigEndian.Uint16(buf))
	return io.ReadFull(c, buf[:n])
}

func (w *network) log() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return append([]string(nil), w.asked...)
}

func (w *network) last() *dns.Msg {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.seen[len(w.seen)-1]
}

// warnings returns how many warnings have all of the given texts.
func (w *network) warnings(texts ...string) int {
	return w.logs.FilterLevelExact(zap.WarnLevel).Filter(func(e observer.LoggedEntry) bool {
		line := fmt.Sprint(e.Message, e.ContextMap())
		for _, text := range texts {
			if !strings.Contains(line, text) {
				return false
			}
		}
		return true
	}).Len()
}

// ownAddr is the global address of the machine in the tests.
const ownAddr = "203.0.113.7"

func interfaces() ([]net.Addr, error) {
	return []net.Addr{
		&net.IPNet{IP: net.ParseIP(ownAddr), Mask: net.CIDRMask(24, 32)}, &net.IPNet{IP: net.IPv4(127, 0, 0, 1), Mask: net.CIDRMask(8, 32)},
	}, nil
}

// Addresses of upstreams.
const one, two, three = "10.0.0.1:53", "10.0.0.2:53", "10.0.0.3:53"

// newRecursor returns a Recursor that uses the given upstreams.
func newRecursor(t testing.TB, w *network, change func(*Config), upstreams ...string) *Recursor {
	t.Helper()
	cfg := DefaultConfig()
	for _, u := range upstreams {
		cfg.Upstreams = append(cfg.Upstreams, addresses(u)...)
	}
	if change != nil {
		change(&cfg)
	}
	core, logs := observer.New(zap.InfoLevel)
	w.logs = logs
	logger := zap.New(zapcore.NewTee(core, zaptest.NewLogger(t, zaptest.Level(zap.InfoLevel)).Core()))
	enoughFiles := func(_, most int) int { return most }
	r, err := New(cfg, Deps{Logger: logger, Context: t.Context(), Dial: w.dial, InterfaceAddrs: interfaces, FileShare: enoughFiles})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := r.Close(); err != nil {
			t.Error(err)
		}
		w.wg.Wait()
	})
	return r
}

func addresses(texts ...string) []upstream.Address {
	var out []upstream.Address
	for _, text := range texts {
		a, err := upstream.Parse(text)
		if err != nil {
			panic(err)
		}
		out = append(out, a)
	}
	return out
}

func query(name string, qtype uint16) Query {
	return Query{Question: dns.Question{Name: name, Qtype: qtype, Qclass: dns.ClassINET}, RD: true}
}

// says returns a server that answers each query with a response code and records.
func says(rcode int, records ...string) server {
	return func(_ string, q *dns.Msg) []*dns.Msg { return []*dns.Msg{replyTo(q, rcode, records...)} }
}

// replyTo returns a reply. SOA records are in the authority section.
func replyTo(q *dns.Msg, rcode int, records ...string) *dns.Msg {
	m := new(dns.Msg)
	m.SetRcode(q, rcode)
	m.RecursionAvailable = true
	m.Compress = true
	for _, text := range records {
		rr, err := dns.NewRR(text)
		if err != nil {
			panic(err)
		}
		if rr.Header().Rrtype == dns.TypeSOA {
			m.Ns = append(m.Ns, rr)
			continue
		}
		m.Answer = append(m.Answer, rr)
	}
	if q.IsEdns0() != nil {
		m.SetEdns0(4096, q.IsEdns0().Do())
	}
	return m
}

func silent(string, *dns.Msg) []*dns.Msg { return nil }

// texts returns the records of an answer with single spaces.
func texts(a Answer) []string {
	out := []string{}
	if a.Msg == nil {
		return out
	}
	for _, rr := range append(append([]dns.RR(nil), a.Msg.Answer...), a.Msg.Ns...) {
		b := []byte(rr.String())
		for i, c := range b {
			if c == '\t' {
				b[i] = ' '
			}
		}
		out = append(out, string(b))
	}
	return out
}

func since(start time.Time) time.Duration { return time.Since(start) }
