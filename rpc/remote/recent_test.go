package remote

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"runtime/debug"
	"slices"
	"strings"
	"testing"

	"consul.internal/model/catalog"
	"consul.internal/rpc"
	"consul.internal/test/harness"
)

func admitAll(int) error { return nil }

// transfer encodes a reply as a server does, whole or in parts, and decodes it.
func transfer(t *testing.T, server, caller grpcCodec, sent *rpc.NodesReply, inParts bool) *rpc.NodesReply {
	got := new(rpc.NodesReply)
	if !inParts {
		harness.Must(t, caller.decodeReply(harness.Good(server.encodeReply(sent, worthKeeping))(t), got, false, admitAll))
		return got
	}
	got.ReadMeta = sent.ReadMeta
	for next := 0; next < len(sent.Nodes); {
		part, end, err := server.encodePart(sent, sent.List(), next)
		harness.Must(t, err, caller.decodeReply(part, got, true, admitAll))
		next = end
	}
	return got
}

// TestRecentListsFollowChanges changes a list at random. Each reply must be the list of that moment, and a repeated one must share its records.
func TestRecentListsFollowChanges(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // a collection empties the tables
	random := rand.New(rand.NewPCG(1, 2))
	newNode := func() *catalog.Node {
		return &catalog.Node{Name: fmt.Sprint(random.Uint64()), Address: strings.Repeat("a", smallReply()/8)}
	}
	for _, inParts := range []bool{false, true} {
		server, caller, nodes := harness.Good(newCodec())(t), harness.Good(newCodec())(t), []*catalog.Node{newNode()}
		shared := 0
		for step := range 40 {
			switch i := random.IntN(len(nodes)); random.IntN(5) {
			case 0:
				nodes[i] = newNode()
			case 1:
				nodes = append(slices.Delete(nodes, i, i+1), newNode())
			case 2, 3:
				nodes = slices.Insert(nodes, i+1, newNode())
			}
			var replies []*rpc.NodesReply
			for range 2 {
				want := &rpc.NodesReply{ReadMeta: rpc.ReadMeta{Index: uint64(step)}, Nodes: slices.Clone(nodes)}
				got := transfer(t, server, caller, &rpc.NodesReply{ReadMeta: want.ReadMeta, Nodes: slices.Clone(nodes)}, inParts)
				if !reflect.DeepEqual(got, want) {
					t.Fatalf("step %d, in parts %t: the reply has the index %d and %d nodes, and differs from what was sent", step, inParts, got.Index, len(got.Nodes))
				}
				replies = append(replies, &rpc.NodesReply{Nodes: slices.Clone(got.Nodes)})
				clear(got.Nodes) // each caller has a slice of its own
			}
			if slices.Equal(replies[0].Nodes, replies[1].Nodes) {
				shared++
			}
		}
		if shared < 35 { // two keys may take the same slot
			t.Errorf("in parts %t: only %d of 40 repeated replies share their records", inParts, shared)
		}
	}
}

func TestRecentListNeedsMemoryToo(t *testing.T) {
	c := harness.Good(newCodec())(t)
	encoded := harness.Good(c.Encode(&rpc.NodesReply{Nodes: []*catalog.Node{{Name: strings.Repeat("a", worthKeeping)}}}))(t)
	var first int
	harness.Must(t, c.decodeReply(encoded, new(rpc.NodesReply), false, func(bytes int) error {
		first = bytes
		return nil
	}))
	err := c.decodeReply(encoded, new(rpc.NodesReply), false, func(bytes int) error {
		if bytes != first {
			t.Errorf("the second reply asks for %d bytes, want %d like the first", bytes, first)
		}
		return errOutgrown
	})
	if !errors.Is(err, errOutgrown) {
		t.Errorf("decodeReply without memory = %v, want %v", err, errOutgrown)
	}
}
