package leaf

import (
	"testing"
	"testing/synctest"
	"time"
)

// TestLeafFromTheFuture has servers whose clocks are ahead renew a leaf, early or shortly before its end.
func TestLeafFromTheFuture(t *testing.T) {
	for _, outage := range []time.Duration{0, testLifetime - 5*time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			s, dir := newServers(t), t.TempDir()
			m := open(t, s, dir)
			first := web(t, m, 0)
			s.set(func() { s.ahead, s.down = 10*time.Minute, true })
			time.Sleep(outage)
			s.setDown(false)
			for s.signatures() == 1 {
				time.Sleep(time.Second)
			}
			_ = m.Close()
			m = open(t, s, dir)
			next := web(t, m, first.Index)
			want := next.TLS.Leaf.NotBefore.Add(peerMargin)
			if outage > 0 {
				want = first.TLS.Leaf.NotAfter
			}
			if late := time.Since(want); next.Index == first.Index || late < 0 || late > time.Second {
				t.Errorf("after an outage of %s the leaf was replaced %s late", outage, late)
			}
		})
	}
}
