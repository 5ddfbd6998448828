package push_test

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/rpc/push"
)

// TestPing checks whose answers count. Another connection that claims the node's name is always open.
func TestPing(t *testing.T) {
	right := push.Pong{NodeID: "id", Token: "token of n1", Synced: true}
	for name, tt := range map[string]struct {
		pongs []push.Pong // one for each ping, the last one repeated; none for an earlier release
		heard bool
	}{
		"its own token":             {[]push.Pong{right}, true},
		"a token that is set later": {[]push.Pong{{NodeID: "id"}, right}, true},
		"the token of another node": {[]push.Pong{{NodeID: "id", Token: "token of n2"}}, false},
		"another node ID":           {[]push.Pong{{NodeID: "other", Token: "token of n1"}}, false},
		"an agent that leaves":      {[]push.Pong{right, {}}, false},
		"an earlier release":        {nil, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := newDatacenter(t)
				var wg sync.WaitGroup
				defer wg.Wait()
				connect := func(pongs []push.Pong) *push.Session {
					d.client.Pong = nil
					if pongs != nil {
						d.client.Pong = func() push.Pong {
							next := pongs[0]
							pongs = pongs[min(1, len(pongs)-1):]
							return next
						}
					}
					s, err := d.client.Open(t.Context(), d.dial(), push.Request{Node: "n1"}, time.Second)
					if err != nil {
						t.Fatal(err)
					}
					wg.Go(func() {
						for _, err := s.Recv(); err == nil; _, err = s.Recv() {
						}
					})
					return s
				}
				s := connect(tt.pongs)
				defer connect([]push.Pong{{NodeID: "id"}}).Close()
				for range 2 {
					time.Sleep(time.Second)
					d.server.Ping("N1", "id")
				}
				synctest.Wait()
				last, heard := d.server.Ping("N1", "id")
				if heard != tt.heard || (heard && last != (push.Heard{At: time.Now(), Synced: true})) || d.server.Sessions() != 2 {
					t.Errorf("heard %t %+v, with %d sessions", heard, last, d.server.Sessions())
				}
				s.Close()
				synctest.Wait()
				if _, heard := d.server.Ping("n1", "id"); heard {
					t.Error("heard on a closed connection")
				}
			})
		})
	}
}
