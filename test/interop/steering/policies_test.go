//go:build interop

package steering

import (
	"fmt"
	"net"
	"testing"
	"time"

	"consul.internal/test/harness"
	"consul.internal/test/interop/lab"
)

const web = "web.service.consul"

func TestSpill(t *testing.T) {
	s := startSites(t, 1)[0]
	for i := range 10 {
		s.register(t, "web", fmt.Sprint("10.1.0.", i), "a", 1)
	}
	s.register(t, "web", "10.2.0.1", "b", 1)
	s.register(t, "web", "10.3.0.1", "c", 1)
	lab.Put(t, s.client, "/v1/config", `{"Kind": "traffic-policy", "Name": "web", "Prefer": "zone", "SpillBelow": 70, "Answers": 1}`)
	await(t, s.client, web, "10.1.0.0")
	for _, tt := range [][2]int{{10, 100}, {7, 100}, {5, 71}, {2, 29}, {0, 0}} {
		for i := tt[0]; i < 10; i++ {
			lab.Put(t, s.client, fmt.Sprint("/v1/agent/check/fail/10.1.0.", i), "")
		}
		wantShare(t, fmt.Sprintf("own zone with %d healthy", tt[0]), askOften(t, s.client, web), "10.1.", float64(tt[1]))
	}
}

func TestSticky(t *testing.T) {
	const lost = "10.1.0.3"
	s := startSites(t, 1)[0]
	lab.Put(t, s.client, "/v1/config", `{"Kind": "traffic-policy", "Name": "web", "Sticky": true}`)
	for i := range 10 {
		s.register(t, "web", fmt.Sprint("10.1.0.", i), "a", 1)
	}
	answers := func(a *harness.Agent) (all []string) {
		for client := range 2000 {
			answer, err := ask(t.Context(), a, net.IPv4(10, 99, byte(100+client/250), byte(1+client%250)), web)
			lab.Must(t, err)
			all = append(all, answer)
		}
		return all
	}
	before := answers(s.server)
	lab.Put(t, s.client, "/v1/agent/check/fail/"+lost, "")
	moved := 0
	for client, now := range answers(s.client) {
		if now != before[client] {
			moved++
		}
		if (now != before[client]) != (before[client] == lost) || now == "" {
			t.Fatalf("client %d had %q and has %q", client, before[client], now)
		}
	}
	if t.Logf("%d of %d clients moved", moved, len(before)); moved == 0 {
		t.Error("no client had the lost instance")
	}
}

// TestDrainWithoutThePrimary prints how long a drain takes to arrive, and when it ends at an agent without servers. The tests
// of test/scenario/answers assert these times.
func TestDrainWithoutThePrimary(t *testing.T) {
	const lasts = 10 * time.Second
	sites := startSites(t, 3)
	sites[1].register(t, "web", "10.2.0.1", "a", 1)
	sites[2].register(t, "web", "10.3.0.1", "a", 1)
	lab.Put(t, sites[0].client, "/v1/config", `{"Kind": "traffic-policy", "Name": "web", "Failover": ["dc2", "dc3"],
		"Split": [{"Weight": 1, "Datacenter": "dc2"}]}`)
	// In dc2 the policy of web changes no answer yet, so a later one shows that it has been replicated.
	lab.Put(t, sites[0].client, "/v1/config",
		`{"Kind": "traffic-policy", "Name": "later", "Split": [{"Weight": 1, "Service": "web", "Datacenter": "dc3"}]}`)
	agents := []*harness.Agent{sites[1].server, sites[1].client, sites[2].server, sites[2].client}
	for _, a := range agents {
		await(t, a, web, "10.2.0.1")
		await(t, a, "later.service.consul", "10.3.0.1")
	}
	sites[0].server.Kill(t)
	sites[0].client.Kill(t)

	began := time.Now()
	_, err := lab.Program{Path: harness.Binary(t)}.Try(t.Context(), "drain", "-http-addr="+sites[2].client.Addr+":8500",
		"-datacenter=dc2", "-for="+lasts.String())
	lab.Must(t, err)
	for _, a := range agents {
		await(t, a, web, "10.3.0.1")
	}
	t.Logf("all agents obey the drain %v after the command has begun", time.Since(began).Round(time.Millisecond))

	sites[1].server.Kill(t)
	sites[2].server.Kill(t)
	await(t, sites[1].client, web, "10.3.0.1")
	await(t, sites[1].client, web, "10.2.0.1")
	t.Logf("a drain for %v ends after %v at an agent without servers", lasts, time.Since(began).Round(time.Millisecond))
}
