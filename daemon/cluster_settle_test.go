package daemon_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/kv"
	"consul.internal/rpc"
	"consul.internal/test/harness"
	"consul.internal/test/memnet"
	"github.com/miekg/dns"
)

// newClusterWithSlowFollower returns a cluster of three servers and a client in which
// one follower receives everything from the leader 200 ms late.
func newClusterWithSlowFollower(t *testing.T) *sessionCluster {
	k := newSessionCluster(t)
	k.slowFollower()
	return k
}

// slowFollower delays the leader's packets to one follower by 200 ms and returns that
// follower.
func (k *sessionCluster) slowFollower() *labNode {
	led := k.elected()
	var slow *labNode
	for _, n := range k.running(true) {
		if n != led {
			slow = n
		}
	}
	k.net.SetRule(led.ip, slow.ip, memnet.Rule{Delay: 200 * time.Millisecond})
	return slow
}

// changes makes each kind of change to a service at one agent. It checks that each is
// visible at once at another agent, in the first agent's DNS, and to a session on the
// new check.
func (k *sessionCluster) changes(at, other *labNode, name string) {
	k.t.Helper()
	ctx, local := k.t.Context(), at.d.Local()
	healthy := func(want int) {
		k.t.Helper()
		out, err := rpc.Call(ctx, other.d.Caller(), rpc.HealthService, &rpc.ServiceRequest{Service: name, Passing: true})
		if err != nil || len(out.Instances) != want {
			k.t.Errorf("%s: %d passing instances at %s, want %d: %v", name, len(out.Instances), other.key, want, err)
		}
		if got := k.dig(at, name+".service.consul", dns.TypeA); strings.Contains(got, at.ip) != (want == 1) || strings.HasPrefix(got, "SERVFAIL") {
			k.t.Errorf("%s: DNS at %s says %s, want %d addresses", name, at.key, got, want)
		}
	}
	if err := at.register(name, 80); err != nil {
		k.t.Fatal(err)
	}
	healthy(1)
	session := &rpc.SessionCreateRequest{Session: kv.Session{Node: at.name, NodeChecks: []string{"service:" + name}}}
	_, err := rpc.Call(ctx, at.d.Caller(), rpc.SessionCreate, session)
	if fault.Of(err) == fault.Unknown { // the leader was lost during the call, which only its client may repeat
		_, err = rpc.Call(ctx, at.d.Caller(), rpc.SessionCreate, session)
	}
	if err != nil {
		k.t.Errorf("a session with the new check: %v", err)
	}
	must(k, local.UpdateTTL(ctx, "service:"+name, catalog.Critical, "x"))
	healthy(0)
	must(k, local.UpdateTTL(ctx, "service:"+name, catalog.Passing, "x"))
	healthy(1)
	must(k, local.EnableServiceMaintenance(ctx, name, ""))
	healthy(0)
	must(k, local.DisableServiceMaintenance(ctx, name))
	healthy(1)
	must(k, local.DeregisterService(ctx, name))
	healthy(0)
}

// TestChangesAreSeenAtOnce checks that the next request through any agent sees a change
// that an agent has acknowledged.
func TestChangesAreSeenAtOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		k := newClusterWithSlowFollower(t)
		for i := range harness.Size(3, 20) {
			for _, at := range k.running(false) {
				for _, other := range k.running(false) {
					if other != at {
						k.changes(at, other, fmt.Sprintf("s%d", i%2))
					}
				}
			}
		}
	})
}

// TestChangesAreSeenOverLeaders checks the same while the leader is lost.
func TestChangesAreSeenOverLeaders(t *testing.T) {
	t.Parallel()
	for _, upset := range leaderLosses[:handOver+1] {
		t.Run(upset.name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				k := newSessionCluster(t)
				var other *labNode
				for _, n := range k.running(true) {
					if n != k.elected() {
						other = n
					}
				}
				done := make(chan struct{})
				go func() {
					defer close(done)
					time.Sleep(50 * time.Millisecond)
					upset.do(k)
				}()
				for i := range 50 {
					k.changes(k.at, other, fmt.Sprintf("s%d", i))
				}
				<-done
			})
		})
	}
}

// TestChangesWithoutServers checks that only the first registration waits while all
// servers are down, and that the catalog has all of them a second after the next
// election.
func TestChangesWithoutServers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		k := newSessionCluster(t)
		servers := k.running(true)
		for _, n := range servers {
			must(k, k.kill(n))
		}
		time.Sleep(time.Second)
		for i := range 10 {
			begun := time.Now()
			must(k, k.at.register(fmt.Sprintf("s%d", i), 80))
			if took := time.Since(begun); took > 500*time.Millisecond || (i > 0 && took > 0) {
				t.Errorf("registration %d took %v", i, took)
			}
		}
		time.Sleep(time.Minute)
		for _, n := range servers {
			must(k, k.start(n))
		}
		k.elected()
		time.Sleep(time.Second)
		_, _, services := k.elected().d.Store().State().NodeServices(nil, k.at.name)
		if len(services) != 10 {
			t.Errorf("%d of 10 services in the catalog", len(services))
		}
	})
}
