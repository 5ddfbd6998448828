package roundtrip_test

import (
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/internal/roundtrip"
)

const ms = time.Millisecond

func TestEstimate(t *testing.T) {
	for name, tt := range map[string]struct {
		pings []time.Duration
		slack time.Duration
		due   bool
	}{
		"no sample":                   {},
		"near":                        {pings: []time.Duration{20 * ms, 100 * ms}},
		"far, measured once":          {[]time.Duration{700 * ms}, 3600 * ms, true},
		"far":                         {[]time.Duration{700 * ms, 750 * ms}, 3600 * ms, false},
		"far, with a lost packet":     {[]time.Duration{700 * ms, 1500 * ms}, 3600 * ms, true},
		"near, with one slow reply":   {[]time.Duration{20 * ms, 2000 * ms}, 0, true},
		"congested":                   {[]time.Duration{20 * ms, 600 * ms, 600 * ms, 600 * ms, 600 * ms}, 3000 * ms, false},
		"first reply after it":        {[]time.Duration{600 * ms, 600 * ms, 600 * ms, 600 * ms, 20 * ms}, 0, false},
		"a peer that answers in days": {[]time.Duration{48 * time.Hour, 48 * time.Hour}, roundtrip.MaxSlack, false},
	} {
		var e roundtrip.Estimate
		for _, took := range tt.pings {
			e.Observe(took)
		}
		if e.Slack() != tt.slack || e.Due() != tt.due {
			t.Errorf("%s: the slack is %v and Due is %t, want %v and %t", name, e.Slack(), e.Due(), tt.slack, tt.due)
		}
	}
}

// TestOnlyFarPeersAreMeasuredAgain checks that the estimate costs a near federation no idle traffic.
func TestOnlyFarPeersAreMeasuredAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var near, far roundtrip.Estimate
		for range 2 {
			near.Observe(20 * ms)
			far.Observe(700 * ms)
		}
		<-time.After(time.Minute)
		if near.Due() || !far.Due() {
			t.Errorf("Due is %t for the near peer and %t for the far one, want false and true", near.Due(), far.Due())
		}
	})
}

func TestGuess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var e roundtrip.Estimate
		step := func(what string, do func(time.Duration), took, want time.Duration) {
			t.Helper()
			if do(took); e.Excess() != want {
				t.Errorf("after %s of %v, the excess is %v, want %v", what, took, e.Excess(), want)
			}
		}
		step("a dial", roundtrip.Of(e.Dialing(t.Context())).Guess, 300*ms, 200*ms)
		step("a dial that a proxy answers", e.Guess, ms, 0)
		step("a ping", e.Observe, 700*ms, 600*ms)
		step("a dial soon after a ping", e.Guess, ms, 600*ms)
		<-time.After(time.Hour)
		step("a dial long after a ping", e.Guess, ms, 0)
		step("a ping", e.Observe, 20*ms, 0)
		step("a dial over a path that has turned far", e.Guess, 700*ms, 600*ms)
		step("a ping that shows it near again", e.Observe, 20*ms, 0)
	})
}

func TestAfterFuncTakesTheLatestSlack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var e roundtrip.Estimate
		began, called := time.Now(), make(chan struct{})
		stop := e.AfterFunc(time.Second, func() { close(called) })
		<-time.After(700 * ms)
		e.Guess(700 * ms)
		<-called
		if took, want := time.Since(began), 4600*ms; took != want || stop() {
			t.Errorf("the function was called after %v, want %v and nothing left to stop", took, want)
		}
		if !e.AfterFunc(time.Second, func() { t.Error("a stopped function was called") })() {
			t.Error("stop returned false before the time was up")
		}
		<-time.After(time.Minute)
	})
}
