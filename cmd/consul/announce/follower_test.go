package announce

import (
	"context"
	"io"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/dnsserver/readiness"
)

// TestFollower has a letter for each poll. The agent is ready, stale or down, answers only DNS (h), is silent (-), or has
// only another address (o).
func TestFollower(t *testing.T) {
	own, other := netip.MustParseAddr("10.53.0.53"), netip.MustParseAddr("10.0.0.1")
	for agent, want := range map[string]string{
		"srsd": "srsd", "r-----s": "rrrrrrs", "r------s": "rrrrrrds", "rhhhhhhhhr": "rssssssssr", "rdhh": "rddd",
		"-------": "??????d", "ro": "rd",
	} {
		synctest.Test(t, func(t *testing.T) {
			var now rune
			got, state := "", "?"
			f := &follower{addrs: []netip.Addr{own}, log: t.Logf}
			f.read = func(context.Context) (readiness.Status, error) {
				s := readiness.Status{SharedAddresses: []netip.Addr{other}, Listener: netip.AddrPortFrom(other, 53)}
				s.State = map[rune]readiness.State{'r': readiness.Ready, 'o': readiness.Ready, 's': readiness.Stale, 'd': readiness.Down}[now]
				if now != 'o' {
					s.SharedAddresses = append(s.SharedAddresses, own)
				}
				return s, map[rune]error{'h': io.EOF, '-': io.EOF}[now]
			}
			f.probe = func(netip.AddrPort) error { return map[rune]error{'-': io.EOF}[now] }
			f.apply = func(s readiness.State, addrs []netip.Addr) error {
				if s != readiness.Down && !slices.Equal(addrs, f.addrs) {
					t.Errorf("%s: announced %v", agent, addrs)
				}
				state = string(s[:1])
				return nil
			}
			for _, now = range agent {
				if err := f.step(t.Context()); err != nil {
					t.Fatal(err)
				}
				got += state
				time.Sleep(pollEvery)
			}
			if got != want {
				t.Errorf("%s: got %s, want %s", agent, got, want)
			}
		})
	}
}
