package view_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/model/changefeed"
	"consul.internal/view"
)

// written returns the registration of an instance at a log index.
func written(index uint64, id, service, addr string) changefeed.Change {
	c := set("a", id, service, addr)
	c.Instance.Service.ModifyIndex = index
	return c
}

// fromDisk returns a server that has started from the same copy of a data directory as all others.
func fromDisk() *server {
	s := newServer()
	s.apply(5, written(5, "r", "roll", "192.0.2.80"), written(5, "g1", "grown", "192.0.2.1"), setNode("n", "10.0.0.1"))
	return s
}

// throughHub is the Source of a server, whose session ends with that of the relay.
type throughHub struct{ relay *view.Relay }

func (h throughHub) Session(ctx context.Context, _ string) (view.Session, error) {
	return h.relay.Session(ctx, new(view.Detour))
}

// addresses returns the answers of a mirror for the names of TestDiskPutBack.
func addresses(t *testing.T, m *view.Mirror) (out string) {
	for _, name := range []string{"roll", "ghost", "twin", "grown", "new"} {
		s, st, err := m.Service(t.Context(), "", name)
		out += name + ":"
		if s != nil {
			for _, i := range s.Instances {
				out += i.Service.Address + ","
			}
		}
		if err != nil || st.Stale {
			out += "stale"
		}
		out += " "
	}
	n, st, err := m.Node(t.Context(), "", "n")
	if err != nil || n == nil || st.Stale {
		return out + fmt.Sprint(n, st, err)
	}
	return out + n.Node.Address
}

// TestDiskPutBack checks the mirrors of a server that goes back to an earlier state, and then reaches or passes its former
// index with other changes. The cluster and the epoch stay the same.
func TestDiskPutBack(t *testing.T) {
	for _, reached := range []uint64{9, 12} {
		t.Run(fmt.Sprint("index ", reached), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				before, after := fromDisk(), fromDisk()
				before.apply(6, written(6, "t", "twin", "192.0.2.2"))
				before.apply(9, written(9, "r", "roll", "192.0.2.81"), written(9, "g", "ghost", "192.0.2.82"),
					written(9, "g2", "grown", "192.0.2.2"), setNode("n", "10.0.0.2"))
				net := newNetwork(before)
				hub := newMirror(t, net, remote, asServer())
				relay := &relays{list: []*view.Relay{view.NewRelay(hub, view.DefaultFeedConfig())}}
				mirrors := map[string]*view.Mirror{
					"hub": hub, "client": newMirror(t, relay, remote), "other site": newMirror(t, throughHub{relay.list[0]}, remote),
				}
				copyOnly := newMirror(t, relay, remote, asClient(nil))
				time.Sleep(2 * time.Second)
				for name, m := range mirrors {
					want(t, name+" before", addresses(t, m),
						"roll:192.0.2.81, ghost:192.0.2.82, twin:192.0.2.2, grown:192.0.2.1,192.0.2.2, new: 10.0.0.2")
				}
				net.replace(after)
				after.apply(6, written(6, "t", "twin", "192.0.2.3"))
				after.apply(reached, written(reached, "g3", "grown", "192.0.2.3"), written(reached, "n", "new", "192.0.2.4"))
				time.Sleep(5 * time.Second)
				const now = "roll:192.0.2.80, ghost: twin:192.0.2.3, grown:192.0.2.1,192.0.2.3, new:192.0.2.4, 10.0.0.1"
				for name, m := range mirrors {
					want(t, name, addresses(t, m), now)
				}
				want(t, "full copy", copyOf(copyOnly), "current 5")
				hub.Close()
				time.Sleep(3 * time.Second)
				s, _, err := copyOnly.Service(t.Context(), "", "twin")
				if err != nil || s == nil || s.Instances[0].Service.Address != "192.0.2.3" {
					t.Errorf("the full copy has %+v, %v", s, err)
				}
			})
		})
	}
}

// TestStatusOfServerBehind checks what operators see while a server has older data than the mirror, and both ways out.
func TestStatusOfServerBehind(t *testing.T) {
	for name, end := range map[string]func(*server){
		"writes":  func(s *server) { s.apply(9, setNode("x", "10.0.0.9")) },
		"restore": func(s *server) { s.restore(6, setNode("x", "10.0.0.9")) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				before, after := fromDisk(), fromDisk()
				before.apply(9, setNode("n", "10.0.0.2"))
				net := newNetwork(before)
				m := newMirror(t, net, remote)
				time.Sleep(2 * time.Second)
				net.replace(after)
				time.Sleep(10 * time.Second)
				for range 20 { // during sessions and between them
					time.Sleep(300 * time.Millisecond)
					if st := m.Status(); st.Behind != 9 || !st.Stale || !st.Lost || st.Age < 15*time.Second {
						t.Fatalf("behind: %+v", st)
					}
				}
				end(after)
				time.Sleep(15 * time.Second)
				if st := m.Status(); st.Behind != 0 || st.Stale || st.Lost {
					t.Errorf("afterwards: %+v", st)
				}
			})
		})
	}
}
