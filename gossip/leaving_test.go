package gossip

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
)

// mergeLeave gives p a state exchange in which a member has left. An exchange is not passed on, so the member gets no
// leave that it could refute.
func mergeLeave(t *testing.T, p *Pool, name string) {
	t.Helper()
	now, err := strconv.ParseUint(p.Stats()["member_time"], 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	state, err := encode(msgPushPull, struct {
		StatusLTimes map[string]uint64
		LeftMembers  []string
	}{map[string]uint64{name: now}, []string{name}})
	if err != nil {
		t.Fatal(err)
	}
	p.delegate.MergeRemoteState(state, false)
}

// TestLeaveOfEarlierRun gives a member a leave that a running agent sent before its restart (hashicorp/serf issue 662).
func TestLeaveOfEarlierRun(t *testing.T) {
	for name, c := range map[string]struct {
		dropPackets bool
		within      time.Duration
	}{
		"with packets":    {false, 5 * time.Second},
		"without packets": {true, time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t)
				pools := l.cluster(3)
				defer l.close(pools...)
				time.Sleep(10 * time.Second)
				name := pools[1].cfg.Name
				l.dropPackets.Store(c.dropPackets)
				mergeLeave(t, pools[0], name)
				if got := status(pools[0], name); got != StatusLeaving {
					t.Fatalf("the member is %s", got)
				}
				l.await(c.within, "the member is alive again", func() bool { return status(pools[0], name) == StatusAlive })
				l.dropPackets.Store(false)
				if err := pools[1].Leave(t.Context()); err != nil {
					t.Fatal(err)
				}
				l.await(10*time.Second, "the member has left", func() bool { return status(pools[0], name) == StatusLeft })
			})
		})
	}
}

// TestLeaveBeforeJoin lets a member hear of an agent's leave first, and then join the agent's next run.
func TestLeaveBeforeJoin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		p, restarted := l.open(l.config(0)), l.open(l.config(1))
		defer l.close(p, restarted)
		mergeLeave(t, p, restarted.cfg.Name)
		if _, err := p.Join(t.Context(), []string{restarted.Advertised().String()}, true); err != nil {
			t.Fatal(err)
		}
		l.await(time.Second, "the member is alive", func() bool { return status(p, restarted.cfg.Name) == StatusAlive })
	})
}

// TestRealLeaveIsNotRefuted sends a member that leaves its own leave all the time.
func TestRealLeaveIsNotRefuted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		pools := l.cluster(3)
		defer l.close(pools...)
		leaver, left := pools[1].Local(), make(chan error, 1)
		go func() { left <- pools[1].Leave(t.Context()) }()
		synctest.Wait()
		for range 100 {
			pools[0].sendLeave(leaver)
			time.Sleep(100 * time.Millisecond)
		}
		if err := <-left; err != nil {
			t.Fatal(err)
		}
		for _, p := range pools {
			if got := status(p, leaver.Name); got != StatusLeft {
				t.Errorf("%s lists the member as %s", p.cfg.Name, got)
			}
		}
	})
}

// TestTagChangesTakeTurns checks that serf's SetTags is never called concurrently (hashicorp/serf issue 621).
func TestTagChangesTakeTurns(t *testing.T) {
	for name, change := range map[string]func(*Pool){
		"SetTags":    func(p *Pool) { _ = p.SetTags(map[string]string{"dc": "dc1"}) },
		"reannounce": func(p *Pool) { p.announceStart(p.tags.start()) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t)
				p := l.open(l.config(0))
				defer l.close(p)
				done := make(chan struct{}, 1)
				if err := p.EditTags(func(map[string]string) {
					go func() {
						change(p)
						done <- struct{}{}
					}()
					synctest.Wait()
					if len(done) > 0 {
						t.Error("the tags were set during another change")
					}
				}); err != nil {
					t.Fatal(err)
				}
				<-done
			})
		})
	}
}

// TestLeaveThatOnlyOthersRemember starts an agent again after its leave. It joins a member that has started since.
func TestLeaveThatOnlyOthersRemember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		pools := l.cluster(3)
		old, name := pools[0], pools[1].cfg.Name
		for i := range 3 { // each change raises its incarnation above that of a new run
			if err := pools[1].SetTag("n", strconv.Itoa(i)); err != nil {
				t.Fatal(err)
			}
		}
		if err := pools[1].Leave(t.Context()); err != nil {
			t.Fatal(err)
		}
		l.close(pools[1])
		time.Sleep(10 * time.Second)
		young, returned := l.open(l.config(3)), l.open(l.config(1))
		defer l.close(old, pools[2], young, returned)
		l.joins(young, old)
		retry := Retry{RetryJoin: []string{young.Advertised().String()}}
		j := NewJoiner(returned, Resolver{}, Search{Self: name, Retry: retry, Thorough: true}, zap.NewNop())
		if err := j.attempt(t.Context()); err != nil {
			t.Fatal(err)
		}
		l.await(time.Second, "the member is alive", func() bool { return status(old, name) == StatusAlive })
	})
}
