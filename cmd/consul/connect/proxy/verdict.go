package proxy

import (
	"context"
	"errors"
	"net/url"
	"time"

	"github.com/hashicorp/consul/api"

	"consul.internal/internal/sleep"
	"consul.internal/steer"
	"consul.internal/view"
)

// leaderPause is the time between two requests for the leader of a remote datacenter.
const leaderPause = 500 * time.Millisecond

// verdict tracks whether the proxy considers a remote datacenter lost. The proxy polls the datacenter for its leader, because a
// blocking query cannot tell an idle datacenter from a frozen one.
type verdict struct {
	steer.Verdict
	blind bool // the local agent is unreachable, so the datacenter's state is unknown
}

// stateOf reports whether a datacenter is stale or lost. The first call for a remote datacenter starts polling its leader.
func (s *source) stateOf(datacenter string) view.State {
	if datacenter == "" {
		return view.State{}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	v := s.verdicts[datacenter]
	if v == nil {
		v = new(verdict)
		v.Excuse(now.Add(-steer.StaleAfter))
		if s.verdicts == nil {
			s.verdicts = map[string]*verdict{}
		}
		s.verdicts[datacenter] = v
		s.wg.Go(func() { s.watchLeader(datacenter, v) })
	}
	v.Advance(now, steer.DefaultLostAfter, v.blind)
	return view.State{Stale: !v.Current(now), Lost: v.Lost, LastCurrent: v.LastCurrent}
}

// watchLeader polls a remote datacenter, and marks v as current each time the datacenter reports a leader.
func (s *source) watchLeader(datacenter string, v *verdict) {
	for ; s.life.Err() == nil; sleep.For(s.life, leaderPause) {
		ctx, cancel := context.WithTimeout(s.life, steer.StaleAfter)
		leader, err := s.client.Status().LeaderWithQueryOptions((&api.QueryOptions{Datacenter: datacenter}).WithContext(ctx))
		_, unreachable := errors.AsType[*url.Error](err)
		blind := unreachable && ctx.Err() == nil
		cancel()
		now := time.Now()
		s.mu.Lock()
		v.Advance(now, steer.DefaultLostAfter, v.blind)
		v.blind = blind
		if blind {
			v.Excuse(now.Add(-steer.StaleAfter))
		} else if leader != "" {
			v.Confirm(now, now)
		}
		s.mu.Unlock()
	}
}
