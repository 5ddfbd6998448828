package authority_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/model/ca"
	"consul.internal/rpc"
)

// jumpAhead makes the first root's retirement appear as it does after the clock was set ahead.
func (d *datacenter) jumpAhead(by time.Duration) {
	d.update(func() {
		d.state = d.state.Clone()
		r := &d.state.Roots.Roots[0]
		r.RetireAt = r.RetireAt.Add(-by)
	})
}

func (d *datacenter) wantRootsAfter(wait time.Duration, want int) {
	d.t.Helper()
	time.Sleep(wait)
	if len(d.stored().Roots.Roots) != want {
		d.t.Errorf("%d roots after %s, want %d", len(d.stored().Roots.Roots), wait, want)
	}
}

func TestClockJumpKeepsRoot(t *testing.T) {
	withAgent(t, func(t *testing.T, d *datacenter, _ *agent) {
		must(t, errors.Join(d.configure(ca.Consul, nil), d.configure(ca.Consul, values{"RootGeneration": 1})))
		d.jumpAhead(10 * day)
		d.wantRootsAfter(143*time.Hour, 2)
		d.wantRootsAfter(2*time.Hour, 1)
	})
}

func TestLeaderStartsWithWrongClock(t *testing.T) {
	withAgent(t, func(t *testing.T, d *datacenter, _ *agent) {
		must(t, errors.Join(d.configure(ca.Consul, nil), d.configure(ca.Consul, values{"RootGeneration": 1})))
		d.run(false, false, false)
		d.jumpAhead(10 * day)
		d.run(true, true, true)
		d.wantRootsAfter(time.Second, 2) // it knows no other server yet
		d.update(func() { d.clocks = []rpc.Caller{clock(-10 * day), clock(-10 * day)} })
		d.wantRootsAfter(time.Hour, 2)
		wantError(t, errors.New(d.lead().Status().Upkeep), "the leader's clock shows")
		wantError(t, d.configure(ca.Consul, values{"RootGeneration": 2}), "the leader's clock shows")
		d.update(func() { d.clocks = []rpc.Caller{clock(-10 * day), clock(0)} })
		d.wantRootsAfter(time.Minute, 1)
	})
}

// TestIntermediateFromTheFuture checks that signing resumes when all clocks are set back.
func TestIntermediateFromTheFuture(t *testing.T) {
	var state *ca.State
	withAgent(t, func(t *testing.T, d *datacenter, _ *agent) {
		must(t, d.configure(ca.Consul, nil))
		time.Sleep(2 * day)
		must(t, d.configure(ca.Consul, values{"UseIntermediate": true}))
		state = d.stored()
	})
	withAgent(t, func(t *testing.T, d *datacenter, a *agent) { // fake time starts again
		d.update(func() { d.state = state })
		synctest.Wait()
		must(t, verify(a.leaf("web"), a.roots()))
	})
}
