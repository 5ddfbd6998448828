package keyed

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"consul.internal/test/harness"
)

// link is a connection between two guards.
type link struct {
	dialer, server   *Guard
	dialed, accepted net.Conn
	retired          int
}

var serverPlace = Place{"dc1", "10.0.0.1:8300"}

func knows(s Stance) Peers { return Peers{Servers: map[Place]Stance{serverPlace: s}} }

// withLink connects two agents with the keys 1 and 2. An old member keeps the server's port open.
func withLink(t *testing.T, stance Stance, test func(*testing.T, *link)) {
	synctest.Test(t, func(t *testing.T) {
		l := new(link)
		deps := Deps{Logger: zap.NewNop(), Retire: func(Place) { l.retired++ }}
		l.dialer, l.server = New("dc1", verifying, deps), New("dc1", verifying, deps)
		l.dialer.SetLANKeys(gossipKeys(1, 2))
		l.server.SetLANKeys(gossipKeys(1, 2))
		l.dialer.SetPeers(knows(stance))
		l.server.SetPeers(Peers{OldMembers: true})
		dialed, accepted := connection(t)
		l.dialed, l.accepted = l.dialer.Track(dialed), l.server.Track(accepted)
		defer l.dialed.Close()
		defer l.accepted.Close()
		method := harness.Good(l.dialer.Method(t.Context(), serverPlace, false))(t)
		var wg sync.WaitGroup
		wg.Go(func() { harness.Must(t, ConnOf(l.dialed).Dialed(t.Context(), serverPlace, method)) })
		if method != NoProof {
			harness.Good(io.ReadFull(l.accepted, make([]byte, 1)))(t)
			harness.Must(t, ConnOf(l.accepted).Accept(t.Context()))
		}
		harness.Must(t, ConnOf(l.accepted).Admit(t.Context(), Calls))
		wg.Wait()
		test(t, l)
	})
}

func (l *link) works() bool {
	_, sent := l.dialed.Write([]byte{1})
	if sent != nil {
		return false
	}
	_, received := l.accepted.Read(make([]byte, 1))
	return received == nil
}

func TestChangedRules(t *testing.T) {
	for name, tt := range map[string]struct {
		stance        Stance
		change        func(*link)
		retired, ends bool
	}{
		"the port closes":            {stance: Asks, change: func(l *link) { l.server.SetPeers(Peers{}) }},
		"a key is installed":         {stance: Asks, change: func(l *link) { l.dialer.SetLANKeys(gossipKeys(1, 2, 3)) }},
		"an unused key is removed":   {stance: Asks, change: func(l *link) { l.dialer.SetLANKeys(gossipKeys(1)) }},
		"the server is downgraded":   {stance: Asks, change: func(l *link) { l.dialer.SetPeers(knows(DoesNotAsk)) }},
		"another key is used":        {stance: Asks, change: func(l *link) { l.dialer.SetLANKeys(gossipKeys(2, 1)) }, retired: true},
		"the dialer removes the key": {stance: Asks, change: func(l *link) { l.dialer.SetLANKeys(gossipKeys(2)) }, retired: true, ends: true},
		"the server removes the key": {stance: Asks, change: func(l *link) { l.server.SetLANKeys(gossipKeys(2)) }, ends: true},
		"plain, and the port closes": {stance: DoesNotAsk, change: func(l *link) { l.server.SetPeers(Peers{}) }, ends: true},
		"plain, and the server asks": {stance: DoesNotAsk, change: func(l *link) { l.dialer.SetPeers(knows(Asks)) }, retired: true, ends: true},
		"plain, and the port closes for a moment": {stance: DoesNotAsk, change: func(l *link) {
			l.server.SetPeers(Peers{})
			l.server.SetPeers(Peers{OldMembers: true})
		}},
	} {
		t.Run(name, func(t *testing.T) {
			withLink(t, tt.stance, func(t *testing.T, l *link) {
				tt.change(l)
				if time.Sleep(minGrace - time.Millisecond); !l.works() || (l.retired > 0) != tt.retired {
					t.Errorf("within the grace period, the connection is ended, or retired %d times; want it retired: %t", l.retired, tt.retired)
				}
				if time.Sleep(maxGrace - minGrace + time.Second); l.works() == tt.ends {
					t.Errorf("after the grace period, the connection works: %t, want %t", tt.ends, !tt.ends)
				}
			})
		})
	}
}

func TestProofOfSilentServerLasts(t *testing.T) {
	withLink(t, Silent, func(t *testing.T, l *link) {
		for _, step := range []struct {
			stance Stance
			want   Method
		}{{Silent, Proof}, {DoesNotAsk, NoProof}, {Silent, ProofIfKnown}} {
			l.dialer.SetPeers(knows(step.stance))
			if got, _ := l.dialer.Method(t.Context(), serverPlace, false); got != step.want {
				t.Errorf("with the stance %d, the method is %d, want %d", step.stance, got, step.want)
			}
		}
	})
}

func TestStartingServerIsClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		_, accepted := connection(t)
		c := New("dc1", verifying, Deps{}).Track(accepted)
		if err := ConnOf(c).Admit(ctx, Calls); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("before the keyring is open, Admit gives %v, want it to wait", err)
		}
	})
}
