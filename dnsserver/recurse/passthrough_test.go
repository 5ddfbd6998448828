package recurse

import (
	"bytes"
	"errors"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"

	"consul.internal/internal/fault"
)

const secret = "c2VjcmV0c2VjcmV0c2VjcmV0"

// signed returns an update or a TKEY query with a signature.
func signed(t *testing.T, update bool) []byte {
	m := new(dns.Msg).SetQuestion("Key.Example.com.", dns.TypeTKEY)
	if update {
		m.SetUpdate("Example.com.")
	}
	m.SetTsig("key.", dns.HmacSHA256, 300, time.Now().Unix())
	wire, _, err := dns.TsigGenerate(m, secret, "", false)
	if err != nil {
		t.Fatal(err)
	}
	return wire
}

// mirror replies with the message itself.
func mirror(_ string, q *dns.Msg) []*dns.Msg {
	m := q.Copy()
	m.Response = true
	return []*dns.Msg{m}
}

func mirrored(wire []byte) []byte {
	wire = bytes.Clone(wire)
	wire[2] |= 0x80
	return wire
}

func TestRelay(t *testing.T) {
	for _, tt := range []struct {
		name   string
		first  server
		update bool
		asked  []string
		fails  bool
	}{
		{"answered", mirror, true, []string{one}, false},
		{"not delivered", nil, true, []string{two}, false},
		{"perhaps delivered", silent, true, []string{one}, true},
		{"a key query goes on", silent, false, []string{one, two}, false},
	} {
		for over, tcp := range map[string]bool{"udp": false, "tcp": true} {
			t.Run(tt.name+" over "+over, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w := &network{servers: map[string]server{one: tt.first, two: mirror, three: mirror}}
					r := newRecursor(t, w, nil, three)
					wire := signed(t, tt.update)
					var want []string
					for range 2 { // nothing is cached
						got, err := r.PassThrough(t.Context(), routed("x", one, two).Route, netip.Addr{}, wire, tcp)
						if (err != nil) != tt.fails || (err == nil && !bytes.Equal(got, mirrored(wire))) {
							t.Errorf("got %x, %v", got, err)
						}
						for _, s := range tt.asked {
							want = append(want, s+" "+over)
						}
					}
					if got := w.log(); len(got) < len(want) || !slices.Equal(got[:len(tt.asked)], want[:len(tt.asked)]) ||
						(tt.fails && slices.Contains(got, two+" "+over)) {
						t.Errorf("asked %q, want %q", got, want)
					}
				})
			})
		}
	}
}

func TestRelayRefusesNonsense(t *testing.T) {
	r := newRecursor(t, &network{}, nil)
	for _, wire := range [][]byte{nil, make([]byte, 12), mirrored(signed(t, true))} {
		if _, err := r.PassThrough(t.Context(), routed("x", one).Route, netip.Addr{}, wire, false); !errors.Is(err, fault.Invalid) {
			t.Errorf("PassThrough(%x) = %v, want an Invalid error", wire, err)
		}
	}
}
