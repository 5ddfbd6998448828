//go:build linux

package sizes

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"consul.internal/test/harness"
)

// sharedKey is a missing key that every generated token may read.
const sharedKey = "/v1/kv/shared/none"

// accepts returns an error unless the agent's own datacenter accepts a token.
func (a *agent) accepts(ctx context.Context, secret string) error {
	return a.send(ctx, secret, request{"GET", sharedKey, ""}).want(404)
}

// names returns the large service and its query, and the first services, nodes and queries of dc1, at most limit of each.
func (r row) names(limit int) []string {
	names := []string{"large.service.dc1.consul", "large.query.dc1.consul"}
	for i := range min(limit, r.services()) {
		names = append(names, serviceName(i)+".service.dc1.consul")
	}
	for i := range min(limit, r.machines) {
		names = append(names, nodeName(i)+".node.dc1.consul")
	}
	for i := range min(limit, r.objects()) {
		names = append(names, queryName(i)+".query.dc1.consul")
	}
	return names
}

// smallNames is the number of names of each kind that the programs on an ordinary machine use.
const smallNames = 50

// useAll calls use for the numbers below n, and fails the test with the number of calls that fail. It repeats a failed call until
// the time retry has passed since the start.
func useAll(t *testing.T, what string, n int, retry time.Duration, use func(i int) error) {
	t.Helper()
	const enough = 200 // each failure may take a timeout
	var failed atomic.Int64
	var first atomic.Pointer[error]
	until := time.Now().Add(retry)
	_ = each(n, func(i int) error {
		err := use(i)
		for ; err != nil && time.Now().Before(until); err = use(i) {
			pause(t.Context(), 200*time.Millisecond)
		}
		if err != nil {
			first.CompareAndSwap(nil, &err)
			if failed.Add(1) >= enough {
				return err
			}
		}
		return nil
	})
	if failed.Load() > 0 {
		t.Errorf("%s: at least %d of %d fail; the first: %v", what, failed.Load(), n, *first.Load())
	}
}

func (a *agent) resolveAll(t *testing.T, when string, names []string, retry time.Duration) {
	t.Helper()
	useAll(t, "names "+when, len(names), retry, func(i int) error { return a.resolves(t.Context(), names[i]) })
}

// useSmallAgent asks the small agent for its names, once, so that a later part notices names that the agent has dropped.
func (w *world) useSmallAgent(t *testing.T) {
	if !w.smallUsed {
		w.smallUsed = true
		w.small.resolveAll(t, "at first use", w.names(smallNames), time.Minute)
	}
}

// loadSmallAgent sends slow readers and the largest lists to the agent with little memory.
func (w *world) loadSmallAgent(t *testing.T) {
	w.useSmallAgent(t)
	const list = "/v1/kv/large/?recurse"
	want := w.leader.must(t, "GET", list, "")
	var readers sync.WaitGroup
	slowUntil := time.Now().Add(w.observe / 6)
	errs := make([]error, 20)
	for i := range errs {
		readers.Go(func() { errs[i] = w.small.readSlowly(t.Context(), list, slowUntil, want) })
	}
	readers.Wait()
	if errs = slices.DeleteFunc(errs, func(err error) bool { return err == nil }); len(errs) > 0 {
		t.Errorf("%d slow readers fail; the first: %v", len(errs), errs[0])
	}
	w.small.judgeMemory(t)
	t.Logf("after 20 slow readers of %d KB: at most %d MB resident", want.size/kb, w.small.peak/mb)

	for _, path := range []string{"/v1/health/state/any", "/v1/health/service/large", "/v1/internal/ui/nodes", "/v1/acl/tokens"} {
		got := w.small.get(t.Context(), path)
		t.Logf("%.140v", got)
		if got.err != nil { // the agent may refuse the list, but must say so
			t.Error(got)
		}
	}
}

// readSlowly reads 100 KB a second until a time, and then the rest at once. It returns an error unless the reply equals want.
func (a *agent) readSlowly(ctx context.Context, path string, until time.Time, want *answer) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	res, err := a.open(ctx, rootToken, request{"GET", path, ""})
	if err != nil {
		return err
	}
	defer res.Body.Close()
	got := &answer{asked: fmt.Sprintf("GET %s at %s", path, a.name), status: res.StatusCode}
	for ; err == nil && time.Now().Before(until); pause(ctx, 100*time.Millisecond) {
		_, err = io.CopyN(got, res.Body, 10*kb)
	}
	_, got.err = io.Copy(got, res.Body)
	if err := got.want(200); err != nil {
		return err
	}
	return got.differs(want)
}

// stopFirstDatacenter uses every name, query and token in dc2, kills the servers of dc1, and uses them again. The small agent of dc1
// must also keep its names, even over a restart.
func (w *world) stopFirstDatacenter(t *testing.T) {
	all, few := w.names(w.instances), w.names(smallNames)
	useTokens := func(when string, retry time.Duration) {
		useAll(t, "tokens "+when, w.tokens, retry, func(i int) error { return w.remote.accepts(t.Context(), id(secretIDs, i)) })
	}
	w.useSmallAgent(t)
	w.remote.resolveAll(t, "at first use", all, patience)
	w.remoteServer.resolveAll(t, "at first use", all, time.Minute)
	useTokens("at first use", time.Minute)

	for _, a := range []*agent{w.leader, w.follower} {
		a.judgeRefusals(t)
		a.stop(t, os.Kill)
	}
	pause(t.Context(), 5*time.Second) // the other agents notice the loss
	w.remote.resolveAll(t, "without dc1", all, harness.Grace())
	w.remoteServer.resolveAll(t, "without dc1", all, harness.Grace())
	useTokens("without dc1", 0)
	w.small.resolveAll(t, "without servers", few, 0)

	w.small.stop(t, syscall.SIGTERM)
	w.small.start(w.top)
	learn(t, func() error { return w.small.resolves(t.Context(), few[0]) })
	w.small.resolveAll(t, "after a restart without servers", few, 0)
}
