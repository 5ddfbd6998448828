package wan

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/test/harness"
	"consul.internal/test/memnet"
)

func (l *lab) wantProblems(p *Pool, want int, when string) {
	l.t.Helper()
	for range 180 {
		if got := p.Problems(); len(got) != want {
			l.t.Fatalf("%s: Problems() = %v, want %d", when, got, want)
		}
		time.Sleep(time.Second)
	}
}

func TestForgottenDatacenterIsReportedWhileItRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		defer l.close()
		p, former := l.open(1, 1), l.open(2, 1, ip(1, 1))
		l.wantProblems(p, 0, "both run")
		rumor := former.Pool.Local()
		harness.Must(t, former.Close())
		l.wantProblems(p, 0, "dc2 is down")
		harness.Must(t, p.RemoveDatacenter("dc2", false))
		p.admit(rumor)
		l.wantProblems(p, 0, "gossip mentions the dead server")

		reported := func() bool { return len(p.Problems()) > 0 }
		second, third := l.open(2, 2, ip(1, 1)), l.open(2, 3, ip(1, 1))
		l.await(5*time.Second, "the report", reported)
		l.wantProblems(p, 1, "a new dc2 runs")
		// A restarted server hears of dc2 at the next state exchange. With a second server there, that would go to a random peer.
		harness.Must(t, third.Close())
		l.wantProblems(p, 1, "one server of the new dc2 runs")
		harness.Must(t, p.Close())
		p = l.open(1, 1)
		l.await(3*time.Minute, "the report after a restart", reported)
		harness.Must(t, second.Close())
		time.Sleep(10 * time.Second)
		l.wantProblems(p, 0, "the new dc2 is stopped")
	})
}

func TestRepeatedRemovalReachesOtherServers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		defer l.close()
		p, other := l.open(1, 1), l.open(3, 1, ip(1, 1))
		l.wantProblems(p, 0, "both run")
		harness.Must(t, p.removed.set("dc2", true)) // as if the other server had missed the notice
		harness.Must(t, p.RemoveDatacenter("dc2", false))
		l.await(5*time.Second, "the other server knows of the removal", func() bool { return other.removed.has("dc2") })
	})
}

func TestJoinFromForgottenDatacenterFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		defer l.close()
		harness.Must(t, l.open(1, 1).removed.set("dc2", true))
		const want = "consul join -wan 10.2.0.1:8302"
		if n, err := l.open(2, 1).Join(t.Context(), []string{ip(1, 1)}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Join() = %d, %v, want an error with %q", n, err, want)
		}
	})
}

func TestOrdinaryJoinsSucceed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		defer l.close()
		l.net.SetDefault(memnet.Rule{Delay: 150 * time.Millisecond})
		remote, p := l.open(1, 1), l.open(2, 1)
		l.open(2, 2)
		join := func(what, addr string) {
			if n, err := p.Join(t.Context(), []string{addr}); n != 1 || err != nil {
				t.Errorf("%s: Join() = %d, %v, want 1", what, n, err)
			}
		}
		join("the own datacenter", ip(2, 2))
		join("a distant datacenter", ip(1, 1))
		join("a second time", ip(1, 1))
		harness.Must(t, remote.Close())
		join("beside a remote server that has just died", ip(2, 2))
	})
}
