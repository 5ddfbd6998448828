package httpapi

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"consul.internal/internal/memory"
	"consul.internal/model/kv"
	"consul.internal/rpc"
	"consul.internal/test/harness"
	"consul.internal/test/servertest"
)

// TestTransactionWithoutRoomChangesNothing takes the keys of a queue in one transaction, at agents with different memory.
func TestTransactionWithoutRoomChangesNothing(t *testing.T) {
	const keys, take = 10, `[{"KV":{"Verb":"get-tree","Key":"queue/"}},{"KV":{"Verb":"delete-tree","Key":"queue/"}}]`
	server, store := servertest.Open(t, true, 20*time.Second)
	for i := range keys {
		op := kv.KeyOp{Verb: kv.Set, Key: fmt.Sprint("queue/", i), Value: make([]byte, 400_000)}
		servertest.Do(t, server, rpc.KeyApply, &rpc.KeyApplyRequest{KeyOp: op})
	}
	s := newTestServer(t, server, nil)
	left := func() int {
		_, entries := store.State().Keys().List(nil, "queue/")
		return len(entries)
	}

	s.Memory = memory.NewReplies(memory.Plan{Replies: 1 << 20, LargestReply: 4 << 20})
	resp := do(s, "PUT", "/v1/txn", take)
	if got := text(t, resp); resp.StatusCode == http.StatusOK || !strings.Contains(got, "4 MiB") || left() != keys {
		t.Fatalf("with too little memory: %d %.200q, and %d keys are left; want a refusal with the limit, and all keys", resp.StatusCode, got, left())
	}

	gets := strings.Repeat(`,{"KV":{"Verb":"get","Key":"queue/new"}}`, 100)
	resp = do(s, "PUT", "/v1/txn", `[{"KV":{"Verb":"set","Key":"queue/new","Value":"`+strings.Repeat("A", 100_000)+`"}}`+gets+"]")
	if resp.StatusCode == http.StatusOK || left() != keys {
		t.Fatalf("reading a new value 100 times: status %d with %d keys; want a refusal, and no new key", resp.StatusCode, left())
	}

	s.Memory = memory.NewReplies(memory.Plan{Replies: 1 << 20, LargestReply: 32 << 20})
	var got struct{ Results []kv.Result }
	harness.Must(t, json.NewDecoder(do(s, "PUT", "/v1/txn", take).Body).Decode(&got))
	if load := s.Memory.Load(); len(got.Results) != keys || left() != 0 || load != (memory.Load{}) {
		t.Errorf("with enough memory: %d results, %d keys left, budget %+v; want all keys taken, and a free budget", len(got.Results), left(), load)
	}
}
