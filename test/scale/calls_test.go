package scale

import (
	"context"
	"fmt"
	"math/bits"
	"math/rand/v2"
	"net"
	"sync"
	"testing"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/rpc"
	"consul.internal/rpc/remote"
	"consul.internal/rpc/wire"
)

func nodeName(i int) string { return fmt.Sprintf("agent-%d", i) }

// registerNodes adds the nodes of n agents to the catalog.
func registerNodes(b *testing.B, s *server, n int) {
	const writers = 32
	var wg sync.WaitGroup
	for w := range writers {
		wg.Go(func() {
			for i := w; i < n; i += writers {
				node := map[string]any{"Node": nodeName(i), "Address": fmt.Sprintf("10.%d.%d.%d", 1+i/62500, i/250%250, 1+i%250)}
				if err := s.put("/v1/catalog/register", node); err != nil {
					b.Error(err)
					return
				}
			}
		})
	}
	wg.Wait()
}

// calls makes the calls of an idle client agent until ctx ends: it sends its
// network coordinate and compares its services with the catalog, at the intervals that agents
// have in a datacenter of this size.
func calls(ctx context.Context, b *testing.B, mux *wire.Mux, s *server, i, of int, from net.IP) {
	c, err := remote.NewConn(remote.ConnConfig{Addr: fmt.Sprintf("%s:%d", s.Addr, serverPort), Dial: func(ctx context.Context, addr string) (net.Conn, error) {
		return mux.DialCallsIn(context.WithValue(ctx, fromKey{}, from), "", addr)
	}})
	if err != nil {
		b.Error(err)
		return
	}
	defer c.Close()
	node := nodeName(i)
	near := max(15*time.Second, time.Duration(of)*time.Second/64)
	full := time.Minute * time.Duration(bits.Len(uint((of-1)/128))+1)
	sendAt, compareAt := time.Now().Add(rand.N(near)), time.Now().Add(rand.N(full))
	for ctx.Err() == nil {
		if sendAt.Before(compareAt) {
			pause(ctx, time.Until(sendAt))
			sendAt = sendAt.Add(near + rand.N(near/8))
			_, _ = rpc.Call(ctx, c, rpc.CoordinateUpdate, &rpc.CoordinateUpdateRequest{ // repeated anyway
				NodeCoordinate: catalog.NodeCoordinate{Node: node, Coord: &catalog.Coordinate{Vec: make([]float64, 8), Error: 1.5, Height: rand.Float64()}},
			})
			continue
		}
		pause(ctx, time.Until(compareAt))
		compareAt = compareAt.Add(full + rand.N(full/4))
		_, _ = rpc.Call(ctx, c, rpc.CatalogNode, &rpc.NodeRequest{Node: node}) // as above
	}
}

func pause(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}
