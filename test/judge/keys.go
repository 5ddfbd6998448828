package judge

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"time"

	"consul.internal/internal/sleep"
	"consul.internal/model/kv"
	"consul.internal/test/judge/model"
)

// This file has programs that race for a key with compare-and-set, and that block on a prefix of keys (docs/reference/kv.md).

const (
	racedKey, watchedPrefix = "raced", "watched/"
	// keyPause is the mean time between two turns of a program.
	keyPause = 4 * time.Second
	// These are the names in Counts.Rare.
	rareSwapLost = "a compare-and-set has lost its race"
	rareDeletion = "a deletion has ended a blocking query"
)

// startKeyUsers runs the programs in each datacenter until ctx is done. They write only while the ledger is open.
func (w *world) startKeyUsers(ctx context.Context, wg *sync.WaitGroup) {
	for dc := range w.layout.datacenters() {
		w.repeat(ctx, wg, w.generator(swapStream, int(dc)), keyPause, func(r *rand.Rand) { w.whileOpen(func() { w.raceForKey(ctx, r, dc) }) })
		w.repeat(ctx, wg, w.generator(prefixStream, int(dc)), keyPause, func(r *rand.Rand) { w.watchPrefix(ctx, r, dc) })
	}
}

// raceForKey reads a key, and sends two writes with its index through any agents. At most one may succeed, and both may be refused
// only if the key has changed.
func (w *world) raceForKey(ctx context.Context, random *rand.Rand, dc model.Datacenter) {
	const path = "/v1/kv/" + racedKey
	began := w.eraOf(dc)
	var read []struct{ ModifyIndex uint64 }
	if json.Unmarshal(w.try(ctx, pick(random, w.all(dc)), http.MethodGet, path, nil), &read) != nil || len(read) == 0 {
		w.try(ctx, pick(random, w.all(dc)), http.MethodPut, path+"?cas=0", nil)
		return
	}
	index := read[0].ModifyIndex
	var replies [2]string
	var writers sync.WaitGroup
	for n := range replies {
		through, value := pick(random, w.all(dc)), fmt.Append(nil, random.Uint64())
		writers.Go(func() {
			replies[n] = strings.TrimSpace(string(w.try(ctx, through, http.MethodPut, fmt.Sprint(path, "?cas=", index), value)))
		})
		sleep.For(ctx, pick(random, []time.Duration{0, lanDelay, 100 * lanDelay})) // the writes may share a batch of the log
	}
	writers.Wait()
	_, stored := w.stateOf(dc).Keys().Get(nil, racedKey)
	switch unchanged := stored != nil && stored.ModifyIndex == index; {
	case !w.lasts(dc, began):
	case replies == [2]string{"true", "true"}:
		w.failIn(G5, dc, "two writes of the key %s with ?cas=%d have succeeded", racedKey, index)
	case replies == [2]string{"false", "false"} && unchanged:
		w.failIn(G5, dc, "two writes of the key %s with ?cas=%d were refused, although it has that index", racedKey, index)
	case replies[0] == "false" || replies[1] == "false":
		w.count(&w.counts.Rare, rareSwapLost)
	}
}

// watchPrefix blocks on a prefix at a server, and makes one change below it. If that server shows the change to a new request, the
// blocked one must return before its time is up. With ?stale, no fault of the network can come between the two.
func (w *world) watchPrefix(ctx context.Context, random *rand.Rand, dc model.Datacenter) {
	server, began := pick(random, w.servers(dc)), w.eraOf(dc)
	agent, path := w.running(server), "/v1/kv/"+watchedPrefix+"?stale&"+pick(random, []string{"recurse", "keys"})
	if agent == nil || !began.steady {
		return
	}
	var blocked sync.WaitGroup
	defer blocked.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	list := func(options string) (reply *httptest.ResponseRecorder, ok bool) {
		reply = request(ctx, agent, mayAll.secret(), http.MethodGet, path+options, nil)
		return reply, reply.Code == http.StatusOK || reply.Code == http.StatusNotFound
	}
	before, ok := list("")
	if !ok {
		return
	}
	asked, applied, timedOut := w.now(), agent.Store.Index(), false
	_, stored := agent.Store.State().Keys().List(nil, watchedPrefix)
	blocked.Go(func() {
		_, ok := list(fmt.Sprintf("&index=%s&wait=%s", before.Header().Get("X-Consul-Index"), blockTime))
		timedOut = ok && w.now() >= asked+blockTime
	})
	change := pickKeyChange(random)
	w.whileOpen(func() { w.try(ctx, pick(random, w.all(dc)), change.method, change.path, change.body) })
	sleep.For(ctx, sceneInterval)
	after, ok := list("")
	// The replies also differ if the server has only just been able to check the token.
	_, now := agent.Store.State().Keys().List(nil, watchedPrefix)
	changed := agent.Store.Index() > applied && !slices.EqualFunc(stored, now, (*kv.Entry).Same)
	shown := ok && changed && after.Body.String() != before.Body.String()
	if !shown || w.now() > asked+blockTime/2 || !w.lasts(dc, began) {
		return
	}
	if blocked.Wait(); timedOut {
		w.failIn(Blocking, dc, "GET %s has blocked at %s since %s, despite %s %s", path, server, model.Clock(asked), change.method, change.path)
	} else if change.method == http.MethodDelete {
		w.count(&w.counts.Rare, rareDeletion)
	}
}

// pickKeyChange returns a write or a deletion below watchedPrefix.
func pickKeyChange(random *rand.Rand) call {
	folder := "/v1/kv/" + watchedPrefix + pick(random, []string{"a/", "b/"})
	key := fmt.Sprint(folder, random.IntN(2))
	if random.IntN(2) == 0 {
		return put(mayAll, key, fmt.Append(nil, random.Uint64()))
	}
	return call{mayAll, http.MethodDelete, pick(random, []string{key, folder + "?recurse"}), nil}
}
