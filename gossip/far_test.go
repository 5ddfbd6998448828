package gossip

import (
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/test/memnet"
)

// withPath joins two members with the timers of the WAN pool.
func withPath(t *testing.T, path memnet.Rule, test func(l *lab, a, b *Pool)) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		var pools []*Pool
		for i := range 2 {
			cfg := l.config(i)
			cfg.Timers, cfg.FollowPaths = DefaultWAN().Timers, DefaultWAN().FollowPaths
			pools = append(pools, l.open(cfg))
		}
		l.net.SetLink(ip(0), ip(1), path)
		if _, err := pools[0].Join(t.Context(), []string{pools[1].Advertised().String()}, true); err != nil {
			t.Fatal(err)
		}
		test(l, pools[0], pools[1])
	})
}

func TestFarMemberIsNotSuspected(t *testing.T) {
	for name, path := range map[string]memnet.Rule{
		"far":        {Delay: 350 * time.Millisecond, Loss: 0.02},
		"full queue": {Delay: 1030 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			withPath(t, path, func(l *lab, a, _ *Pool) {
				time.Sleep(20 * time.Minute)
				const most = 2 // of 600 probes
				if got := l.logs[a].FilterMessageSnippet("Suspect n1 has failed").Len(); got > most {
					t.Errorf("n1 was suspected %d times, want at most %d", got, most)
				}
			})
		})
	}
}

func TestSilentMemberFailsOnAnyPath(t *testing.T) {
	for name, tt := range map[string]struct{ delay, within time.Duration }{
		"near": {10 * time.Millisecond, 14 * time.Second}, // two probe intervals and the suspicion
		"far":  {350 * time.Millisecond, 20 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			withPath(t, memnet.Rule{Delay: tt.delay}, func(l *lab, a, _ *Pool) {
				time.Sleep(time.Minute)
				l.net.Host(ip(1)).Freeze()
				defer l.net.Host(ip(1)).Thaw()
				time.Sleep(tt.within)
				if m, _ := a.Member("n1"); m.Status != StatusFailed {
					t.Errorf("%v after it froze, n1 is %s, want failed", tt.within, m.Status)
				}
			})
		})
	}
}
