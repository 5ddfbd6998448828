package recurse

import (
	"fmt"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"
)

func TestStatus(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const self = "127.0.0.1:8600"
		var back atomic.Bool
		w := &network{servers: map[string]server{one: slowly(20 * time.Millisecond), three: says(dns.RcodeRefused)}}
		w.servers[two] = func(network string, q *dns.Msg) []*dns.Msg {
			if !back.Load() || q.Question[0].Name != "example.com." {
				return nil
			}
			return resolves(network, q)
		}
		r := newRecursor(t, w, nil, one)
		r.Listening([]netip.AddrPort{netip.MustParseAddrPort(self)})
		routes := []Route{routed("x", two, one, self).Route, {Zone: "other.", Servers: addresses(two, three)}}
		check := func(all []Status, want string) {
			t.Helper()
			var got []string
			for _, s := range all {
				got = append(got, fmt.Sprintln(s.Recursor, s.Zones, s.Health, s.DelaySeconds, s.LastError != "", s.ProbeError != ""))
			}
			if text := strings.ReplaceAll(strings.Join(got, ""), "\n", "; "); text != want {
				t.Errorf("got  %s\nwant %s", text, want)
			}
		}
		check(r.Upstreams(routes), "true [example.com.] unknown 0 false false; false [example.com. other.] unknown 0 false false; "+
			"false [example.com.] self 0 false false; false [other.] unknown 0 false false; ")
		if len(w.log()) > 0 {
			t.Errorf("asked %q", w.log())
		}
		check(must(r.Probe(t.Context(), routes)), "true [example.com.] up 0.02 false false; false [example.com. other.] down 0 true true; "+
			"false [example.com.] self 0 false false; false [other.] up 0 false true; ")
		back.Store(true)
		time.Sleep(2 * probeEvery)
		if s := r.Upstreams(routes)[1]; s.Health != Up {
			t.Errorf("after its return, without a query: %+v", s)
		}
	})
}
