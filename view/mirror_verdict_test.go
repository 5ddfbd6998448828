package view

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"consul.internal/steer"
)

func TestJudgeReportsEachChangeOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var reports []bool
		woken := 0
		deps := MirrorDeps{Logger: zap.NewNop(), Judged: func(_ string, v steer.Verdict) { reports = append(reports, v.Lost) }}
		j := newJudge(RemoteMirrorConfig("dc2"), deps, func() { woken++ })
		j.open(steer.Verdict{})
		j.noteHeartbeat(true, time.Now())
		time.Sleep(steer.StaleAfter + steer.DefaultLostAfter)
		if j.lostAt(time.Now().Add(-time.Millisecond)) || !j.lostAt(time.Now()) || len(reports) > 0 {
			t.Fatalf("lostAt must see the loss on time, and report nothing; reports: %v", reports)
		}
		for range steer.BackAfter / time.Second {
			j.noteHeartbeat(true, time.Now())
			if !j.Lost {
				t.Fatal("the datacenter counts again too early")
			}
			time.Sleep(time.Second)
		}
		j.verdict(time.Now())
		if !slices.Equal(reports, []bool{true, false}) || woken != 1 {
			t.Errorf("got the reports %v and %d wake-ups, want one loss and one return", reports, woken)
		}
	})
}

func TestJudgeWithoutItsServersKeepsTheVerdict(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := RemoteMirrorConfig("dc2")
		cfg.Relayed = true
		j := newJudge(cfg, MirrorDeps{Logger: zap.NewNop()}, func() {})
		j.open(steer.Verdict{})
		began := time.Now()
		j.noteHeartbeat(true, began)
		time.Sleep(time.Minute)
		if j.verdict(time.Now()).Lost {
			t.Error("the silence of the agent's own servers makes the datacenter lost")
		}
		j.noteHeartbeat(false, began)
		if !j.Lost {
			t.Error("the datacenter is not lost, although the relay has not heard it for a minute")
		}
	})
}

// TestJudgeGivesOnlyNewcomersTheSlack checks when a datacenter is lost whose sessions open, but bring no names.
func TestJudgeGivesOnlyNewcomersTheSlack(t *testing.T) {
	for name, tt := range map[string]struct {
		known       bool // an earlier run has seen the datacenter current
		slack, want time.Duration
	}{
		"near":          {want: steer.DefaultLostAfter},
		"far":           {slack: 3 * time.Second, want: steer.DefaultLostAfter + 3*time.Second},
		"far and known": {known: true, slack: 3 * time.Second, want: steer.DefaultLostAfter},
	} {
		synctest.Test(t, func(t *testing.T) {
			var saved steer.Verdict
			if tt.known {
				saved.LastCurrent = time.Now().Add(-time.Hour)
			}
			j, began := newJudge(RemoteMirrorConfig("dc2"), MirrorDeps{Logger: zap.NewNop()}, func() {}), time.Now()
			for j.open(saved); !j.lostAt(time.Now()) && time.Since(began) < time.Minute; time.Sleep(time.Second) {
				j.noteSession(tt.slack)
			}
			if got := time.Since(began); got != tt.want {
				t.Errorf("%s: the datacenter was lost after %v, want %v", name, got, tt.want)
			}
		})
	}
}
