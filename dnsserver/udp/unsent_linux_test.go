//go:build !portable

package udp_test

import (
	"testing"

	"consul.internal/dnsserver/udp"
)

func TestFailedSendsAreCounted(t *testing.T) {
	both(t, func(t *testing.T, unpolled bool) {
		s, at := bound(t, unpolled, "127.0.0.1:0")
		if _, err := dial(t, at).Write([]byte("query")); err != nil {
			t.Fatal(err)
		}
		b := udp.NewBatch(s)
		if _, err := b.Read(); err != nil {
			t.Fatal(err)
		}
		local := b.LocalAddr(0)
		if err := s.Write([]byte("reply"), &local, b.From(0)); err != nil || s.Unsent() != 0 {
			t.Errorf("Write = %v, and Unsent = %d; want nil and 0", err, s.Unsent())
		}
		if err := s.Write(make([]byte, 1<<16), &local, b.From(0)); err == nil || s.Unsent() != 1 {
			t.Errorf("Write of too long a datagram = %v, and Unsent = %d; want an error and 1", err, s.Unsent())
		}
		b.Reply(0, 5)
		_ = s.Close()
		if b.Flush(); s.Unsent() != 2 {
			t.Errorf("after a Flush that has failed, Unsent = %d, want 2", s.Unsent())
		}
	})
}
