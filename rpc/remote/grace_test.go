package remote_test

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/internal/deadline"
	"consul.internal/internal/fault"
	"consul.internal/internal/roundtrip"
	"consul.internal/rpc"
	"consul.internal/rpc/pace"
	"consul.internal/rpc/remote"
	"consul.internal/test/memnet"
	"google.golang.org/grpc"
)

// withRemotePair runs test with a Conn to a server of another datacenter, behind a path with that round trip and 512 kbit/s.
func withRemotePair(t *testing.T, roundTrip time.Duration, test func(t *testing.T, p *pair)) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		defer p.close(t)
		for _, hosts := range [][2]string{{"10.0.0.1", "10.0.0.2"}, {"10.0.0.2", "10.0.0.1"}} {
			p.net.Shape(hosts[0], hosts[1], memnet.Rule{Delay: roundTrip / 2, Line: &memnet.Line{Rate: 512_000, Queue: 2 * time.Second}})
		}
		err := p.conn.Close()
		if err == nil {
			p.conn, err = remote.NewConn(remote.ConnConfig{
				Addr: serverAddr, Dial: p.net.Host("10.0.0.2").Dial, Trip: new(roundtrip.Estimate),
			})
		}
		if err != nil {
			t.Fatal(err)
		}
		test(t, p)
	})
}

// callWithin makes a call with a limit of 1 s that can move by a minute.
func callWithin(t *testing.T, p *pair, m rpc.Method[thing, thing], in *thing) (time.Duration, error) {
	ctx, cancel := deadline.WithTimeout(t.Context(), time.Second, time.Minute)
	defer cancel()
	began := time.Now()
	_, err := rpc.Call(ctx, p.conn, m, in)
	return time.Since(began), err
}

func TestServerMovesTheCallersDeadline(t *testing.T) {
	for name, tt := range map[string]struct {
		grace    time.Duration
		ok       bool
		duration time.Duration // rounded to seconds
	}{
		"no grace":         {duration: time.Second},
		"too little grace": {grace: time.Second, duration: 2 * time.Second},
		"enough grace":     {grace: 5 * time.Second, ok: true, duration: 3 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			withRemotePair(t, 20*time.Millisecond, func(t *testing.T, p *pair) {
				took, err := callWithin(t, p, slow, &thing{For: tt.grace})
				if (err == nil) != tt.ok || took.Round(time.Second) != tt.duration {
					t.Errorf("the call returned %v after %v, want success = %t after %v", err, took, tt.ok, tt.duration)
				}
			})
		})
	}
}

func TestLargeCallOutlastsItsLimit(t *testing.T) {
	withRemotePair(t, 60*time.Millisecond, func(t *testing.T, p *pair) {
		if took, err := callWithin(t, p, echo, &thing{Bytes: make([]byte, 500_000)}); err != nil || p.handler.calls.Load() != 1 {
			t.Errorf("the call returned %v after %v and %d attempts, want success after one", err, took, p.handler.calls.Load())
		}
	})
}

// TestLargeCallEndsWithItsServer checks that an extended call fails as soon as any other, and that its outcome counts as unknown.
func TestLargeCallEndsWithItsServer(t *testing.T) {
	for name, at := range map[string]time.Duration{"during the request": 4 * time.Second, "during the reply": 12 * time.Second} {
		t.Run(name, func(t *testing.T) {
			withRemotePair(t, 60*time.Millisecond, func(t *testing.T, p *pair) {
				time.AfterFunc(at, func() { p.net.Cut("10.0.0.1", "10.0.0.2") })
				took, err := callWithin(t, p, echo, &thing{Bytes: make([]byte, 500_000)})
				if fault.Of(err) != fault.Unknown || took < at || took > at+3*time.Second {
					t.Errorf("the call returned %q %v after %v, want an unknown outcome within 3s after %v", fault.Of(err), err, took, at)
				}
			})
		})
	}
}

// TestServerWithoutPacing checks that calls reach a server which is older than gossip says.
func TestServerWithoutPacing(t *testing.T) {
	withRemotePair(t, 20*time.Millisecond, func(t *testing.T, p *pair) {
		if err := p.server.Close(); err != nil {
			t.Fatal(err)
		}
		l, err := p.net.Host("10.0.0.1").Listen(t.Context(), serverAddr)
		if err != nil {
			t.Fatal(err)
		}
		old := grpc.NewServer(grpc.UnknownServiceHandler(func(any, grpc.ServerStream) error { return errors.New("reached") }))
		defer old.Stop()
		go func() { _ = old.Serve(l) }() // ends with Stop
		for range 2 {
			_, err = callWithin(t, p, echo, &thing{})
			<-time.After(time.Second)
		}
		if err == nil || !strings.Contains(err.Error(), "reached") {
			t.Errorf("the second call returned %v, want the handler's error", err)
		}
	})
}

// TestMessagesInPieces checks the sizes around the borders of pieces, in calls and streams.
func TestMessagesInPieces(t *testing.T) {
	withRemotePair(t, time.Millisecond, func(t *testing.T, p *pair) {
		stream, err := rpc.OpenStream(t.Context(), p.conn, talks)
		if err != nil {
			t.Fatal(err)
		}
		defer stream.Close()
		for size := 3*pace.Piece - 80; size < 3*pace.Piece; size++ {
			in := &thing{Bytes: make([]byte, size)}
			_, _ = rand.NewChaCha8([32]byte{}).Read(in.Bytes)
			if out, err := rpc.Call(t.Context(), p.conn, echo, in); err != nil || !bytes.Equal(out.Bytes, in.Bytes) {
				t.Fatalf("a call with %d bytes returned other bytes, and the error %v", size, err)
			}
			if err := stream.Send(in); err != nil {
				t.Fatal(err)
			}
			if out, err := stream.Recv(); err != nil || !bytes.Equal(out.Bytes, in.Bytes) {
				t.Fatalf("a stream returned other bytes than the %d that were sent, and the error %v", size, err)
			}
		}
		if _, err := rpc.Call(t.Context(), p.conn, echo, &thing{Bytes: make([]byte, 9<<20)}); fault.Of(err) != fault.Invalid {
			t.Errorf("a request of 9 MB returned %q %v, want it refused as invalid", fault.Of(err), err)
		}
		if out, err := rpc.Call(t.Context(), p.conn, large, &thing{}); err != nil || len(out.Bytes) != 9<<20 {
			t.Errorf("a reply of 9 MB has not arrived whole: %v", err)
		}
	})
}

// TestSmallCallPassesManyOthers checks calls that are too small for pieces, but together fill the path for ten seconds.
func TestSmallCallPassesManyOthers(t *testing.T) {
	withRemotePair(t, 60*time.Millisecond, func(t *testing.T, p *pair) {
		var others sync.WaitGroup
		defer others.Wait()
		for range 50 {
			others.Go(func() {
				if took, err := callWithin(t, p, echo, &thing{Bytes: make([]byte, 14_000)}); err != nil {
					t.Errorf("a call with 14 KB failed after %v: %v", took, err)
				}
			})
			<-time.After(10 * time.Millisecond)
		}
		began := time.Now()
		if _, err := rpc.Call(t.Context(), p.conn, echo, &thing{}); err != nil || time.Since(began) > 2*time.Second {
			t.Errorf("a small call returned %v after %v, want success within 2s", err, time.Since(began))
		}
	})
}
