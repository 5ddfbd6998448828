package federation_test

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"consul.internal/test/lab"
)

// TestFollowedHiddenWithoutHeader hides the catalog as Consul does from the anonymous token: the
// answers are empty, and no header says why.
func TestFollowedHiddenWithoutHeader(t *testing.T) {
	t.Parallel()
	lab.Bubble(t, func(t *testing.T) {
		b := newBeside(t, "dc1", 1)
		b.old.register(oldRequest{Node: "idle", Address: "10.3.0.1"})
		b.want(2*time.Second, "idle.node", "10.3.0.1")
		b.old.setFault(func(w http.ResponseWriter, r *http.Request) bool {
			switch r.URL.Path {
			case "/v1/status/leader":
				return false
			case "/v1/catalog/services":
				fmt.Fprint(w, "{}")
			default:
				fmt.Fprint(w, "[]")
			}
			return true
		})
		for range 2 { // the second time with a new follower
			time.Sleep(35 * time.Second) // the blocking queries end, and the follower reads the empty answers
			b.want(0, "web.service", recordedWeb+" stale")
			b.want(0, "idle.node", "10.3.0.1 stale")
			b.wantProblem("ACLs of the followed datacenter hide")
			b.reload(followBlock("dc1", ""))
		}
		b.old.setFault(nil)
		b.want(10*time.Second, "web.service", recordedWeb)

		b.old.place("m", "10.3.0.2", "db", "passing") // a service that really ends is removed
		b.want(10*time.Second, "db.service", "10.3.0.2")
		b.old.deregister(oldRequest{Node: "m"})
		b.want(time.Second, "db.service", "")
	})
}

// TestFollowedFirstReadFails checks that a server does not serve a copy that an outage of the source
// left incomplete, and that one failing service does not hold up the others for ever.
func TestFollowedFirstReadFails(t *testing.T) {
	t.Parallel()
	lab.Bubble(t, func(t *testing.T) {
		b := newBeside(t, "old", 1)
		b.old.place("m", "10.3.0.1", "db", "passing")
		b.Must(b.Stop(b.Nodes["s0"]))
		time.Sleep(time.Second) // the mock ends the requests of the stopped server
		var down atomic.Bool
		b.old.setFault(func(w http.ResponseWriter, r *http.Request) bool {
			fails := down.Load() || (strings.HasPrefix(r.URL.Path, "/v1/health/service/") && !r.URL.Query().Has("index"))
			if fails {
				down.Store(true)
				http.Error(w, "No cluster leader", http.StatusInternalServerError)
			}
			return fails
		})
		b.Must(b.Start(b.Nodes["s0"]))
		b.want(30*time.Second, "web.service.old", recordedWeb+" stale")
		b.Consistently(30*time.Second, "with an incomplete copy", b.answers("web.service.old", recordedWeb+" stale"))
		b.old.refuse("/v1/health/service/db", http.StatusBadGateway, "")
		b.want(time.Minute, "web.service.old", recordedWeb)
	})
}

// TestUnaskedNamesOfFollowed checks that a server which restarts while a followed Consul is down still has its names.
func TestUnaskedNamesOfFollowed(t *testing.T) {
	t.Parallel()
	lab.Bubble(t, func(t *testing.T) {
		b := &beside{Cluster: lab.NewCluster(t), dc: "old"}
		b.old = newOldConsul(b.Cluster)
		server := b.Add(lab.Spec{Key: "s0", IP: "10.2.0.1", Server: true, Expect: 1, Flags: []string{followBlock("old", `token = "first"`)}})
		b.Must(b.Start(server))
		time.Sleep(20 * time.Second) // the full copy arrives and is saved; a query would subscribe to its name
		b.Must(b.Kill(server))
		b.Net.Cut(server.IP, oldIP)
		b.Net.Cut(server.IP, oldIP2)
		b.Must(b.Start(server))
		b.Consistently(20*time.Second, "after the restart", b.answers("web.service.old", recordedWeb+" stale"))
	})
}
