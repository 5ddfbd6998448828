package gossip

import (
	"net"
	"testing"
	"testing/synctest"
	"time"
)

// TestJoinAfterFrozenMember checks that a join with a frozen member ends long before the stream timeout, so that the next can run.
func TestJoinAfterFrozenMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		pools := l.cluster(2)
		l.net.Host(ip(0)).Freeze()
		p := l.open(l.config(2))
		p.tasks.Go(func() {
			for _, host := range []string{ip(0), ip(1)} {
				_, _ = p.Join(t.Context(), []string{host + ":8301"}, true)
			}
		})
		l.await(3*time.Second, "the running member knows the new one", func() bool {
			_, known := pools[1].Member("n2")
			return known
		})
		l.net.Host(ip(0)).Thaw()
		l.close(append(pools, p)...)
	})
}

func TestJoinWaitsForBusyMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ours, theirs := net.Pipe()
		defer ours.Close()
		time.AfterFunc(5*time.Second, func() { _, _ = theirs.Write([]byte{1}) })
		c := &joinStream{Conn: ours, patience: time.Second, deadline: time.Now().Add(10 * time.Second), pings: func() bool { return true }}
		if n, err := c.Read(make([]byte, 1)); n != 1 || err != nil {
			t.Errorf("read %d bytes: %v", n, err)
		}
	})
}
