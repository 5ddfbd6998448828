//go:build linux

package sizes

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"sync"
	"testing"
	"time"

	"consul.internal/internal/loopback"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
	"consul.internal/test/rig"
)

// holdWatches holds blocking queries at the follower, each with a token of its own. The follower passes them on to the leader.
func (w *world) holdWatches(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel()
	ended := make(chan error, w.watches)
	var client *http.Client
	for i := range w.watches {
		if i%watchesPerConnection == 0 {
			client = w.connectHTTP2(t, w.follower)
			settle(ctx, 20*time.Millisecond, w.leader, w.follower)
		}
		client := client
		watching.Go(func() { ended <- w.watch(ctx, client, i) })
	}
	var held float64
	for until := time.Now().Add(w.observe); held < float64(w.watches) && time.Now().Before(until); pause(ctx, time.Second) {
		held = harness.Good(w.leader.metric(ctx, "consul_rpc_queries_blocking"))(t)
	}
	if held < float64(w.watches) {
		t.Errorf("%s holds %v watches, want %d; the leader is now %q", w.leader.Addr, held, w.watches, w.leaderAddr(t))
	}

	before := connections(t, w.follower, w.leader)
	w.judgeDeadlines(t)
	w.judgeTokenCosts(t)
	after := connections(t, w.follower, w.leader)
	for pair := range before {
		if _, open := after[pair]; !open {
			t.Errorf("the connection %s between the servers was closed", pair)
		}
	}
	if n := len(ended); n > 0 {
		t.Errorf("%d of %d watches have ended without a change; the first: %v", n, w.watches, <-ended)
	}
}

// watchesPerConnection keeps the follower's open files below a common hard limit.
const watchesPerConnection = 100

// connectHTTP2 returns a client that has one connection to the agent's HTTPS port.
func (w *world) connectHTTP2(t *testing.T, a *agent) *http.Client {
	client := &http.Client{Transport: &http.Transport{DialContext: loopback.Dial, TLSClientConfig: w.https.Clone(), ForceAttemptHTTP2: true}}
	t.Cleanup(client.CloseIdleConnections)
	req := harness.Good(http.NewRequestWithContext(t.Context(), "GET", "https://"+a.Addr+":8501/v1/status/leader", nil))(t)
	res := harness.Good(client.Do(req))(t)
	defer res.Body.Close()
	harness.Good(io.Copy(io.Discard, res.Body))(t)
	return client
}

// watch waits for an index that never comes, and returns why it has ended.
func (w *world) watch(ctx context.Context, client *http.Client, i int) error {
	url := fmt.Sprintf("https://%s:8501/v1/health/service/%s?index=%d&wait=10m", w.follower.Addr, serviceName(i%w.services()), uint64(1)<<50)
	req, err := http.NewRequestWithContext(ctx, "GET", url, nil)
	if err != nil {
		return err
	}
	req.Header.Set("X-Consul-Token", id(secretIDs, i%w.tokens))
	res, err := client.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	text, _ := io.ReadAll(io.LimitReader(res.Body, 200))
	return fmt.Errorf("%s: %s", res.Status, text)
}

// judgeDeadlines writes and resolves prepared queries at the follower, for longer than it takes a connection to be found dead.
func (w *world) judgeDeadlines(t *testing.T) {
	ctx := t.Context()
	probes := []struct {
		name     string
		deadline time.Duration
		try      func(i int) error
		times    []time.Duration
		failed   []error
	}{
		{name: "writes", deadline: time.Second, try: func(int) error {
			return w.follower.send(ctx, rootToken, request{"PUT", "/v1/kv/ready", "1"}).want(200)
		}},
		{name: "DNS queries", deadline: 100 * time.Millisecond, try: func(i int) error {
			return w.follower.resolves(ctx, queryName(i%w.objects())+".query.consul")
		}},
	}
	for i, until := 0, time.Now().Add(w.observe/2); time.Now().Before(until); i++ {
		for n := range probes {
			p, began := &probes[n], time.Now()
			if err := p.try(i); err != nil {
				p.failed = append(p.failed, err)
			}
			p.times = append(p.times, time.Since(began))
		}
		pause(ctx, 250*time.Millisecond)
	}
	for _, p := range probes {
		times := rig.Summarize(p.times)
		t.Logf("%s: %v", p.name, times)
		switch {
		case times.Median > p.deadline || 2*len(p.failed) > times.N:
			t.Errorf("%s: %d have failed, and they took %v; want %v: %.400v", p.name, len(p.failed), times, p.deadline, p.failed)
		case times.Worst > p.deadline || len(p.failed) > 0:
			harness.Late(t, "%s: %d have failed, and they took %v; want %v: %.400v", p.name, len(p.failed), times, p.deadline, p.failed)
		}
	}
}

// judgeTokenCosts compares the CPU time of both servers for creating and for deleting a token that no watch uses.
func (w *world) judgeTokenCosts(t *testing.T) {
	spent := func(do func()) time.Duration {
		const window = 100 * time.Millisecond
		before := settle(t.Context(), window, w.leader, w.follower)
		do()
		return settle(t.Context(), window, w.leader, w.follower) - before
	}
	var creations, deletions []time.Duration
	for range 5 {
		var made token
		creations = append(creations, spent(func() { made = w.createToken(t) }))
		deletions = append(deletions, spent(func() { w.leader.must(t, "DELETE", "/v1/acl/token/"+made.AccessorID, "") }))
	}
	create, remove := rig.Summarize(creations).Median, rig.Summarize(deletions).Median
	t.Logf("with %d watches, creating a token costs %v of CPU, and deleting one %v", w.watches, create, remove)
	harness.Must(t, lab.Unless(remove <= 5*create, "deleting a token costs more than five times as much as creating one"))
}

type token struct {
	AccessorID, SecretID string
	CreateIndex          uint64
}

func (w *world) createToken(t *testing.T) token {
	t.Helper()
	return decode[token](t, w.leader.must(t, "PUT", "/v1/acl/token", `{"Policies":[{"Name":"policy-0"}]}`))
}
