package agent

import (
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
)

// TestNameTaken checks that an agent writes nothing into another node of its name, although these servers would let it.
func TestNameTaken(t *testing.T) {
	for _, refusal := range []error{fault.Conflict, fault.Denied} {
		synctest.Test(t, func(t *testing.T) {
			s := newServers()
			s.node, s.refuseNode = &catalog.Node{ID: "id-2", Name: "n1"}, refusal
			s.services["db"] = &catalog.Service{ID: "db", Name: "db"}
			l := open(t, s, testConfig())
			l.service(`{"Name":"web"}`)
			time.Sleep(50 * time.Second)
			want(t, "writes", s.take())
			if n := l.logged(nameTakenMessage); n != 1 || !l.NameTaken() {
				t.Errorf("%v: logged %d times, NameTaken is %t", refusal, n, l.NameTaken())
			}
			s.mu.Lock()
			s.refuseNode = nil
			s.mu.Unlock()
			time.Sleep(nameRetryMax)
			synctest.Wait()
			want(t, "the catalog after the other node has failed", s.holds(), "service web")
			if l.NameTaken() {
				t.Error("the name still counts as taken")
			}
		})
	}
}
