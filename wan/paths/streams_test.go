package paths

import (
	"context"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/internal/sleep"
)

// slowHubs is a Port at which each address is a hub that needs some time to reach the target.
type slowHubs struct {
	Port
	takes map[string]time.Duration
	wg    sync.WaitGroup
}

func (s *slowHubs) DialPaths(ctx context.Context, _, addr string) (net.Conn, error) {
	if !sleep.For(ctx, s.takes[addr]) {
		return nil, ctx.Err()
	}
	mine, theirs := net.Pipe()
	s.wg.Go(func() {
		defer theirs.Close()
		if _, _, err := readHeader(theirs); err == nil {
			_, _ = theirs.Write([]byte{reached}) // the test notices a failure
		}
	})
	return mine, nil
}

func TestOpenTriesHubs(t *testing.T) {
	const far, near, dead = 2800 * time.Millisecond, 60 * time.Millisecond, time.Hour
	for name, tt := range map[string]struct {
		a, b, c time.Duration
		opens   bool
	}{
		"all are far":       {far, far, far, true},
		"one far is dead":   {dead, far, far, true},
		"two near are dead": {dead, dead, near, true},
		"all are dead":      {dead, dead, dead, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				hubs := &slowHubs{takes: map[string]time.Duration{"a": tt.a, "b": tt.b, "c": tt.c}}
				defer hubs.wg.Wait()
				ctx, cancel := context.WithTimeout(t.Context(), openTimeout)
				defer cancel()
				ways := []hop{{place: place{addr: "a"}}, {place: place{addr: "b"}}, {place: place{addr: "c"}}}
				_, err := New(Config{Datacenter: "dc1"}, Deps{Port: hubs}).open(ctx, ways, header{Kind: kindGossip})
				if (err == nil) != tt.opens {
					t.Errorf("open() = %v, want success: %t", err, tt.opens)
				}
			})
		})
	}
}
