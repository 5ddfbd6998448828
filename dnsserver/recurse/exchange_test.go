package recurse

import (
	"bytes"
	"context"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"
)

// TestNoTCP tests that clients that use TCP, TLS or HTTPS get an answer from an upstream
// without TCP. TCP is tried once per minute.
func TestNoTCP(t *testing.T) {
	for what, refuse := range map[string]func(context.Context) error{
		"refused": func(context.Context) error { return syscall.ECONNREFUSED },
		"dropped": func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() },
	} {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				tries := 0
				w := &network{servers: map[string]server{one: says(0, "x.example.com. 300 IN A 192.0.2.1")},
					refuse: func(ctx context.Context, network string) error {
						if network == "udp" {
							return nil
						}
						tries++
						return refuse(ctx)
					}}
				r := newRecursor(t, w, nil, one)
				ask := func(wait bool) {
					t.Helper()
					began := time.Now()
					q := query("x.example.com.", dns.TypeA)
					q.TCP, q.RD = true, false // replies without RD are not cached
					if a := r.Ask(t.Context(), q); len(texts(a)) != 1 || wait != (time.Since(began) > 0) {
						t.Errorf("%q after %v, %v", texts(a), time.Since(began), a.Err)
					}
				}
				ask(what == "dropped")
				ask(false)
				if tries != 1 {
					t.Errorf("tried TCP %d times", tries)
				}
				time.Sleep(udpFirstFor)
				ask(what == "dropped")
				if tries != 2 {
					t.Errorf("tried TCP %d times", tries)
				}
			})
		})
	}
}

// TestUnreadableReply tests that a reply with invalid records leads to the next upstream or to
// SERVFAIL without delay, and that a truncated one is fetched over TCP.
func TestUnreadableReply(t *testing.T) {
	broken := func(cut bool) server {
		return func(network string, q *dns.Msg) []*dns.Msg {
			if cut && network == "tcp" {
				return []*dns.Msg{replyTo(q, 0, anA)}
			}
			m := replyTo(q, 0)
			m.Truncated = cut
			m.Answer = []dns.RR{&dns.RFC3597{Hdr: dns.RR_Header{Name: "x.example.com.", Rrtype: dns.TypeA, Class: dns.ClassINET, Ttl: 60}, Rdata: "c00002"}}
			return []*dns.Msg{m}
		}
	}
	for _, tt := range []struct {
		name      string
		servers   map[string]server
		upstreams []string
		want      []string
		info      uint16
	}{
		{"alone", map[string]server{one: broken(false)}, []string{one}, []string{}, dns.ExtendedErrorCodeInvalidData},
		{"another one", map[string]server{one: broken(false), two: says(0, anA)}, []string{one, two}, []string{anA}, 0},
		{"cut", map[string]server{one: broken(true)}, []string{one}, []string{anA}, 0},
	} {
		for _, tcp := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				r := newRecursor(t, &network{servers: tt.servers}, nil, tt.upstreams...)
				q := query("x.example.com.", dns.TypeA)
				q.TCP = tcp
				began := time.Now()
				a := r.Ask(t.Context(), q)
				if got := texts(a); !slices.Equal(got, tt.want) || a.Info != tt.info || time.Since(began) > 0 {
					t.Errorf("%s, TCP %v: %q, Extended DNS Error %d after %v: %v", tt.name, tcp, got, a.Info, time.Since(began), a.Err)
				}
			})
		}
	}
}

// TestReplyCutBetweenRecords tests a reply without the TC flag that has fewer answers than its header says.
func TestReplyCutBetweenRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const other = "x.example.com. 60 IN A 192.0.2.99"
		rr, err := dns.NewRR(other)
		if err != nil {
			t.Fatal(err)
		}
		w := &network{cut: dns.Len(rr), servers: map[string]server{one: func(_ string, q *dns.Msg) []*dns.Msg {
			m := replyTo(q, 0, anA, other)
			m.Extra, m.Compress = nil, false
			return []*dns.Msg{m}
		}}}
		a := newRecursor(t, w, nil, one).Ask(t.Context(), query("x.example.com.", dns.TypeA))
		if got := texts(a); !slices.Equal(got, []string{anA, other}) {
			t.Errorf("got %q", got)
		}
	})
}

func TestTruncatedReplyWithoutQuestion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &network{servers: map[string]server{one: func(network string, q *dns.Msg) []*dns.Msg {
			if network == "udp" {
				return []*dns.Msg{{MsgHdr: dns.MsgHdr{Id: q.Id, Response: true, Truncated: true}}}
			}
			return []*dns.Msg{replyTo(q, 0, anA)}
		}}}
		a := newRecursor(t, w, nil, one).Ask(t.Context(), query("x.example.com.", dns.TypeA))
		if got := texts(a); !slices.Equal(got, []string{anA}) {
			t.Errorf("got %q, want the answer over TCP", got)
		}
	})
}

// TestBackslashIsForwarded tests the types whose text the library unpacks without escapes, and packs with them.
func TestBackslashIsForwarded(t *testing.T) {
	for _, record := range []string{`x.example.com. 60 IN CAA 0 issue "a\\b"`, `x.example.com. 60 IN URI 1 1 "a\\b"`} {
		synctest.Test(t, func(t *testing.T) {
			r := newRecursor(t, &network{servers: map[string]server{one: says(0, record)}}, nil, one)
			a := r.Ask(t.Context(), query("x.example.com.", dns.TypeANY))
			if wire, err := a.Msg.Pack(); err != nil || !bytes.HasSuffix(wire, []byte(`a\b`)) {
				t.Errorf("%s is forwarded as %q: %v", record, wire, err)
			}
		})
	}
}
