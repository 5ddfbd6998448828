//go:build interop

package federation

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"consul.internal/internal/sleep"
	"consul.internal/test/harness"
	"consul.internal/test/interop/lab"
)

// TestBranchesBehindNAT has a hub of three servers, and two branches with the same addresses.
func TestBranchesBehindNAT(t *testing.T) {
	harness.Need(t, "nft", "nsenter", "dig")
	n := newInternet(t)
	hub := n.startHub(3)
	a, b := n.newBranch(), n.newBranch()
	const link = `federation { link = ["198.51.100.1"] }`
	serverA, serverB := n.siteServer(a.space, "branch-a", "10.0.0.1", link).start(), n.siteServer(b.space, "branch-b", "10.0.0.1", link).start()
	clientA := n.agent(a.space, "branch-a", "c1", "10.0.0.2", `retry_join = ["10.0.0.1"]`).start()
	giveTokens(serverA, serverB, clientA)
	const name = "web.service.branch-b.consul"
	for _, from := range []*natAgent{clientA, serverA, hub[2]} {
		from.current(name, 80)
	}
	serverB.current("web.service.branch-a.consul", 80)
	t.Log("\n" + clientA.until("federation status", `hub +ok +primary +link`))
	clientA.until("federation status", `branch-b +ok +secondary +through s\d.hub`)

	for dc, from := range map[string]*natAgent{"branch-b": clientA, "hub": serverB, "branch-a": hub[0]} {
		from.once("kv put -datacenter=" + dc + " greeting to-" + dc)
	}
	for dc, at := range map[string]*natAgent{"branch-b": serverB, "hub": hub[1], "branch-a": serverA} {
		if got := at.once("kv get greeting"); got != "to-"+dc {
			t.Errorf("%s has the value %q", dc, got)
		}
	}

	const oldKey, newKey = "pUqJrVyVRj5jsiYEkM/tFQYfWyJIv4s3XkvDwy7Cu5s=", "Kd0mU1yVRj5jsiYEkM/tFQYfWyJIv4s3XkvDwy7Cu5s="
	for _, step := range []string{"-install=" + newKey, "-use=" + newKey, "-remove=" + oldKey} {
		clientA.once("keyring " + step)
	}
	if keys := serverB.once("keyring -list"); strings.Contains(keys, oldKey) || strings.Count(keys, newKey) != 4 || !strings.Contains(keys, "[5/5]") {
		t.Errorf("after the rotation, the keys are:\n%s", keys)
	}

	port := 8000
	survives := func(what string, fault func()) {
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		var asked atomic.Int64
		wg.Go(func() {
			for ; sleep.For(ctx, 50*time.Millisecond); asked.Add(1) {
				if _, err := clientA.dig(t.Context(), name, 80); err != nil {
					t.Errorf("%s: the DNS query failed: %v", what, err)
				}
			}
		})
		defer wg.Wait()
		defer cancel()
		port++
		fault()
		began := time.Now()
		serverB.once(fmt.Sprintf("services register -name=web -id=web-%d -port=%[1]d", port))
		clientA.current(name, port)
		took := time.Since(began)
		clientA.until("kv put -datacenter=branch-b after "+fmt.Sprint(port), "Success")
		harness.Await(t, "further queries", func() bool { return asked.Load() >= 50 })
		cancel()
		wg.Wait()
		if t.Logf("%s: current after %v, and %d queries meanwhile", what, took.Round(10*time.Millisecond), asked.Load()); took > 5*time.Second {
			t.Errorf("%s: the names were not current within 5 s", what)
		}
	}
	for _, sv := range hub {
		survives("hub server "+sv.name+" is killed", func() { sv.Kill(t) })
		sv.start()
		serverA.until("federation status", `The primary datacenter is hub\.\s*$`)
		serverB.until("federation status", `The primary datacenter is hub\.\s*$`)
	}
	survives("branch-a gets another address", func() { a.setPublic(3) })
	survives("branch-b gets another address", func() { b.setPublic(3) })

	serverB.once("leave")
	hub[0].until("members -wan", `s1.branch-b .* left`)
	serverA.until("catalog datacenters", `^branch-a\nhub$`)
}

// TestLinkThroughProxy has a branch that reaches nothing but a proxy.
func TestLinkThroughProxy(t *testing.T) {
	harness.Need(t, "nft", "nsenter", "dig", "tinyproxy")
	n := newInternet(t)
	hub := n.startHub(3)
	config := lab.File(t, "proxy.conf", "Port 8300\nListen 203.0.1.1\nConnectPort 8300\nBasicAuth branch secret\n")
	b := n.newBranch()
	b.router.sh("nft 'insert rule ip r through ip daddr 198.51.100.0/24 drop'")
	lab.Program{Path: "nsenter"}.Serve(t, n.args("tinyproxy", "-d", "-c", config)...)
	site := n.siteServer(b.space, "branch", "10.0.0.1", `federation { link = ["198.51.100.2"] }`)
	site.Env = []string{"HTTPS_PROXY=http://branch:secret@203.0.1.1:8300", "NO_PROXY=", "no_proxy="}
	giveTokens(site.start())
	for _, sv := range hub {
		sv.current("web.service.branch.consul", 80)
		sv.until("federation status", `branch +ok +secondary +link`)
	}
}

// TestForwardedPort has a site whose router forwards one port, under another number.
func TestForwardedPort(t *testing.T) {
	harness.Need(t, "nft", "nsenter", "dig")
	n := newInternet(t)
	hub := n.startHub(1)[0]
	b := n.newBranch()
	b.router.sh(`nft 'add chain ip r to { type nat hook prerouting priority -100; }; add rule ip r to tcp dport 18300 dnat to 10.0.0.1:8300'
		nft 'add rule ip r through tcp dport { 8300, 8302 } accept'`)
	site := n.siteServer(b.space, "office", "10.0.0.1", "advertise_addr_wan = \"203.0.1.2:18300\"\nretry_join_wan = [\"198.51.100.1\"]").start()
	giveTokens(site)
	hub.current("web.service.office.consul", 80)
	hub.once("kv put -datacenter=office key value")
	hub.until("keyring -list", `WAN:\n.*\[2/2\]`)
	site.until("keyring -list", `WAN:\n.*\[2/2\]`)
}
