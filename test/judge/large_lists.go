package judge

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"time"

	"consul.internal/internal/memory"
	"consul.internal/model/kv"
)

// This file sends replies that need a share of an agent's memory through the faults of a round (G21).

const (
	largePrefix = "large/"
	// listedKeys values of listedValue bytes are more than memory.Small.
	listedKeys, listedValue = 3, memory.Small / 2
	largePause              = 2 * time.Second
)

// readLargeLists has a program replace large keys in one transaction, while others list them at any agent of that datacenter. The
// readers give up wherever they are when the step ends.
func (w *world) readLargeLists() undo {
	dc := w.anyDatacenter()
	ctx, cancel := context.WithCancel(w.t.Context())
	var users sync.WaitGroup
	generator := func() *rand.Rand { return rand.New(rand.NewPCG(w.random.Uint64(), 0)) }
	w.repeat(ctx, &users, generator(), largePause, func(r *rand.Rand) {
		w.whileOpen(func() { w.try(ctx, pick(r, w.all(dc)), http.MethodPut, "/v1/txn", largeWrite(byte(r.Uint32()))) })
	})
	for range 3 {
		index := "0"
		w.repeat(ctx, &users, generator(), largePause, func(r *rand.Rand) {
			options := pick(r, []string{"", "&stale", "&wait=5s&index=" + index})
			if reached, err := w.listLarge(ctx, pick(r, w.all(dc)), options); err == nil {
				index = reached
			}
		})
	}
	return w.begin("large lists", fmt.Sprint(dc), func() {
		cancel()
		users.Wait()
	})
}

func largeWrite(fill byte) (ops []map[string]kv.KeyOp) {
	for i := range listedKeys {
		ops = append(ops, map[string]kv.KeyOp{"KV": {Verb: kv.Set, Key: fmt.Sprint(largePrefix, i), Value: bytes.Repeat([]byte{fill}, listedValue)}})
	}
	return ops
}

// listLarge lists the large keys and returns the reply's index. A reply that succeeds must be the whole result of one transaction.
func (w *world) listLarge(ctx context.Context, m *machine, options string) (index string, _ error) {
	agent := w.running(m)
	if agent == nil {
		return "", fmt.Errorf("%s does not run", m)
	}
	reply := request(ctx, agent, mayAll.secret(), http.MethodGet, "/v1/kv/"+largePrefix+"?recurse"+options, nil)
	switch {
	case reply.Code == http.StatusNotFound:
	case reply.Code != http.StatusOK:
		return "", fmt.Errorf("the list of %s at %s fails: %d %s", largePrefix, m, reply.Code, reply.Body)
	case ctx.Err() != nil: // the reader has gone, and would not have seen the end
		return "", ctx.Err()
	default:
		w.countJudged(G21)
		if !isOneLargeWrite(reply.Body.Bytes()) {
			w.failIn(G21, m.DC, "the list of %s%s at %s is not the result of one transaction: %d bytes, %.200q",
				largePrefix, options, m, reply.Body.Len(), reply.Body)
		}
	}
	return reply.Header().Get("X-Consul-Index"), nil
}

func isOneLargeWrite(body []byte) bool {
	type entry struct{ Value []byte }
	var list []entry
	if json.Unmarshal(body, &list) != nil || len(list) != listedKeys || len(list[0].Value) == 0 {
		return false
	}
	want := bytes.Repeat(list[0].Value[:1], listedValue)
	return !slices.ContainsFunc(list, func(e entry) bool { return !bytes.Equal(e.Value, want) })
}

// budgetsAreFree returns an error unless every agent can list the large keys, has refused no message, and then holds no share.
func (w *world) budgetsAreFree() error {
	for _, m := range w.active() {
		if _, keys := w.stateOf(m.DC).Keys().List(nil, largePrefix); len(keys) > 0 {
			if _, err := w.listLarge(w.t.Context(), m, ""); err != nil {
				return err
			}
		}
	}
	time.Sleep(time.Second) // a server keeps its share until the reply has left
	for _, m := range w.active() {
		if load := m.agent.Memory.Load(); load != (memory.Load{}) {
			return fmt.Errorf("the replies in progress at %s are %+v, although nobody reads a large one", m, load)
		}
	}
	return nil
}
