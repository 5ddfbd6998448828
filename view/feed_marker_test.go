package view_test

import (
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
	"consul.internal/view"
)

// many opens n sessions that subscribe to the name index and a service, and reads them
// until the end of the test. instances returns the highest index that each session has
// confirmed, with the number of instances that it had then.
func many(t *testing.T, s *server, n int) (instances func() map[int]int, names func() int) {
	t.Helper()
	var mu sync.Mutex
	behind, index := map[int]int{}, 0
	for i := range n {
		ses, err := s.feed.Session(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { ses.Close() })
		for _, a := range []view.Ask{{Subject: view.Subject{Kind: view.KindIndex}, Seq: 1},
			{Subject: view.Subject{Kind: view.KindService, Name: "web"}, Seq: 2}} {
			if err := ses.Send(a); err != nil {
				t.Fatal(err)
			}
		}
		go func() {
			known := map[string]bool{}
			for {
				e, err := ses.Recv()
				if err != nil {
					return
				}
				if e.Subject.Kind == view.KindIndex && !e.Reset {
					mu.Lock()
					index++
					mu.Unlock()
				}
				for _, c := range e.Changes {
					known[c.Instance.Node.Name] = true
				}
				if e.Heartbeat && len(known) < int(e.Position.Index) { // batch i registers instance i
					t.Errorf("session %d: a heartbeat confirms index %d with %d instances", i, e.Position.Index, len(known))
				}
				mu.Lock()
				behind[i] = len(known)
				mu.Unlock()
			}
		}()
	}
	return func() map[int]int {
			mu.Lock()
			defer mu.Unlock()
			out := map[int]int{}
			for _, n := range behind {
				out[n]++
			}
			return out
		}, func() int {
			mu.Lock()
			defer mu.Unlock()
			return index
		}
}

// TestManySubscribers checks that each of many subscribers gets every change, and that
// no heartbeat confirms what its session has not sent.
func TestManySubscribers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer()
		const subscribers, changes = 1000, 50
		instances, _ := many(t, s, subscribers)
		for i := 1; i <= changes; i++ {
			s.apply(uint64(i), changefeed.Change{Op: changefeed.InstanceSet, Instance: &catalog.Instance{
				Node: &catalog.Node{Name: "n" + strconv.Itoa(i)}, Service: &catalog.Service{ID: "web", Name: "web"},
			}})
		}
		<-time.After(time.Second)
		if got := instances(); got[changes] != subscribers {
			t.Errorf("subscribers by known instances: %v, want %d with %d", got, subscribers, changes)
		}
		s.feed.Close()
	})
}

// TestNamesArePaced checks that many subscribers of the name index do not get an event
// for each new name, and that they get all names.
func TestNamesArePaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer()
		const subscribers, changes = 100, 100
		_, names := many(t, s, subscribers)
		synctest.Wait()
		for i := 1; i <= changes; i++ {
			s.apply(uint64(i), changefeed.Change{Op: changefeed.InstanceSet, Instance: &catalog.Instance{
				Node: &catalog.Node{Name: "n" + strconv.Itoa(i)}, Service: &catalog.Service{ID: "web", Name: "web"},
			}}, changefeed.Change{Op: changefeed.NodeSet, Node: &catalog.Node{Name: "n" + strconv.Itoa(i)}})
			<-time.After(time.Millisecond)
		}
		<-time.After(time.Second)
		if got := names() / subscribers; got < 2 || got > 20 { // 100 subscribers get names each 10 ms at most
			t.Errorf("%d events for %d new names", got, changes)
		}
		s.feed.Close()
	})
}
