//go:build linux

package cluster

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// TestWANCalls checks that a client's requests for another datacenter reach its leader
// through a follower when the leader cannot be reached directly, also just after that
// leader has died.
func TestWANCalls(t *testing.T) {
	remote := site{servers: 3, args: []string{"-log-level=debug"}}
	w := newWAN(t, 20*time.Millisecond, site{servers: 3, clients: 1}, remote)
	w.run()
	c, dc2 := w.client(0), w.dcs[1]
	w.callLeader("leader reachable directly", c, dc2.leader())

	var died []time.Duration
	through := 0 // calls that a follower forwarded after the leader's death
	for i := range rounds(1, 5) {
		leader := dc2.leader()
		for _, a := range w.dcs[0].agents() { // only the followers stay reachable
			w.net.Cut(a.host, leader.host)
		}
		// A write that was in progress when the link broke fails, because its outcome
		// is unknown. A read is retried at another server, and the retry marks the
		// unreachable server as failed.
		var nodes []struct{ Node string }
		if err := c.get(w.ctx, "/v1/catalog/nodes?dc=dc2&consistent", &nodes); err != nil || len(nodes) == 0 {
			t.Errorf("read %v, %v", nodes, err)
		}
		w.callLeader("leader reachable only through a follower", c, leader)
		name, addr := fmt.Sprintf("new-%d", i), fmt.Sprintf("10.6.0.%d", i+1)
		before := map[string]int{}
		for _, a := range dc2.servers {
			before[a.name] = a.handed()
		}
		leader.kill()
		killed := time.Now()
		pause(w.ctx, time.Second)
		begin := time.Now()
		if err := c.place(w.ctx, "dc2", name, addr); err != nil {
			t.Errorf("1 s after the leader's death: %v", err)
		}
		died = append(died, time.Since(begin))
		var got []struct{ ServiceID string }
		if err := c.get(w.ctx, "/v1/catalog/service/"+name+"?dc=dc2&consistent", &got); err != nil || len(got) != 1 {
			t.Errorf("%v after the leader's death: read %v, %v", time.Since(killed), got, err)
		}
		r := c.asker().ask(name + ".service.dc2.consul.")
		if !r.right(addr) {
			t.Errorf("after the leader's death: %v", r)
		}
		// Chance decides whether the call reached the new leader directly or through
		// the other server.
		for _, a := range dc2.servers {
			through += a.handed() - before[a.name]
		}
		w.net.HealAll()
		leader.start()
		dc2.settle()
		w.joined()
	}
	figures(t, "1 s after a leader was killed", nil, "%d of %d calls reached the new leader through another server", through, 2*len(died))
	judge(t, "write to another datacenter 1 s after its leader was killed", died, 3*time.Second, 5*time.Second)
}

// callLeader writes and reads in dc2. If the link to the leader is cut, it checks that
// a follower forwarded both.
func (w *wan) callLeader(what string, c, leader *agent) {
	w.t.Helper()
	var took []time.Duration
	for i := range rounds(10, 100) {
		begin := time.Now()
		name := fmt.Sprintf("call-%d", i)
		if err := c.place(w.ctx, "dc2", name, "10.6.1.1"); err != nil {
			w.t.Errorf("%s: registering in dc2 failed: %v", what, err)
			continue
		}
		var got []struct{ ServiceID string }
		if err := c.get(w.ctx, "/v1/catalog/service/"+name+"?dc=dc2&consistent", &got); err != nil || len(got) != 1 {
			w.t.Errorf("%s: read %v, %v", what, got, err)
		}
		took = append(took, time.Since(begin))
	}
	judge(w.t, what+": write and consistent read", took, time.Second, 0)
	if w.net.Link(c.host, leader.host).Cut {
		w.handedTo(leader)
	}
}

// handedOn is the log line of a server that forwards a call to the leader.
const handedOn = "a call is handed on to the leader"

// handed returns how many of the test's calls the server has forwarded.
func (a *agent) handed() (n int) {
	for line := range strings.Lines(a.logs()) {
		if strings.Contains(line, handedOn) && (strings.Contains(line, "Catalog.Register") || strings.Contains(line, "Catalog.Service")) {
			n++
		}
	}
	return n
}

// handedTo checks that other servers of dc2 forwarded a write and a read to the leader.
func (w *wan) handedTo(leader *agent) {
	w.t.Helper()
	for _, method := range []string{"Catalog.Register", "Catalog.Service"} {
		var lines []string
		for _, a := range w.dcs[1].servers {
			if a == leader {
				continue
			}
			for line := range strings.Lines(a.logs()) {
				if strings.Contains(line, handedOn) && strings.Contains(line, method) && strings.Contains(line, "leader="+leader.name) {
					lines = append(lines, a.name+": "+line)
				}
			}
		}
		if len(lines) == 0 {
			w.t.Errorf("no server forwarded %s to %s", method, leader.name)
			continue
		}
		figures(w.t, "trace", nil, "%d calls of %s reached %s through another server", len(lines), method, leader.name)
	}
}
