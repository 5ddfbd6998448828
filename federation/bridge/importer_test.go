package bridge

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/kv"
	"consul.internal/store/state"
)

// limited refuses large transactions, as the raft log does.
type limited struct{ memory }

func (l limited) Transact(ctx context.Context, ops []kv.Op) error {
	if text, _ := json.Marshal(ops); len(text) > 4<<20 {
		return fault.Newf(fault.Invalid, "request is too large")
	}
	return l.memory.Transact(ctx, ops)
}

func TestNodeLargerThanATransaction(t *testing.T) {
	const count = 20
	c, n := limited{memory{state.New(nil)}}, newNode(&catalog.Node{Name: "n", Address: "x"})
	for i := range count {
		n.put(copyService(&catalog.Service{ID: fmt.Sprint(i), Name: "web", Tags: []string{strings.Repeat("x", maxEntry-1000)}}))
	}
	for range count {
		if _, err := reconcile(t.Context(), c, index(c.Nodes()), nodes{"n": n}); err != nil {
			t.Fatal(err)
		}
	}
	if got := len(c.Nodes()[0].Services); got != count {
		t.Errorf("%d of %d services", got, count)
	}
}
