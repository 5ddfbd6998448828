package server_test

import (
	"bytes"
	"io"
	"strings"
	"testing"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/extcheck"
	"consul.internal/rpc"
	"consul.internal/test/servertest"
)

func threeCheckers() []string { return []string{"a", "b", "c"} }

func TestCheckersShareTheWork(t *testing.T) {
	withCheckers(t, threeCheckers(), func(t *testing.T, l *externalLab) {
		l.many(150)
		l.quiet("while all is well", 95*time.Second)
		for _, name := range threeCheckers() {
			if n := l.ran(name); n < 350 || n > 650 {
				t.Errorf("%s has had %d of 1,500 runs", name, n)
			}
		}
		if n := l.ran("db7:1"); n != 10 {
			t.Errorf("a check ran %d times in ten intervals", n)
		}
	})
}

// TestBrokenCheckerCondemnsNothing also checks that a target which fails meanwhile is found within its interval and two seconds.
func TestBrokenCheckerCondemnsNothing(t *testing.T) {
	for name, harm := range map[string]func(*externalLab){
		"none":        func(*externalLab) {},
		"killed":      func(l *externalLab) { l.stop("a") },
		"rejected":    func(l *externalLab) { l.set(rejecting, "a") },
		"cut off":     func(l *externalLab) { l.set(dropping, "a") },
		"not allowed": func(l *externalLab) { l.set(disallowed, "a") },
	} {
		t.Run(name, func(t *testing.T) {
			withCheckers(t, threeCheckers(), func(t *testing.T, l *externalLab) {
				all := l.many(20)
				harm(l)
				l.quiet("with one broken checker", 29*time.Second+300*time.Millisecond) // the targets fail just after a run
				if got, want := l.status().Checkers[0].Overruled, name == "rejected" || name == "cut off"; got != want {
					t.Errorf("the first checker is overruled: %v, want %v", got, want)
				}
				for _, node := range all {
					l.set(rejecting, node+":1")
				}
				time.Sleep(12 * time.Second)
				l.want("after the failure", catalog.Critical, all...)
				if output := l.check("db0", "tcp").Output; !strings.Contains(output, "confirmed by") {
					t.Errorf("the output is %q", output)
				}
				l.quiet("while only the output changes", time.Minute)
				for _, node := range all {
					l.set(working, node+":1")
				}
				time.Sleep(12 * time.Second)
				l.want("after the recovery", catalog.Passing, all...)
			})
		})
	}
}

func TestSilentTargetFailsAfterItsTimeout(t *testing.T) {
	for _, names := range [][]string{{"a"}, {"a", "b"}, threeCheckers()} {
		withCheckers(t, names, func(t *testing.T, l *externalLab) {
			l.many(1)
			l.set(dropping, "db0:1")
			time.Sleep(21 * time.Second)
			l.want("an interval, a timeout and a second later", catalog.Critical, "db0")
		})
	}
}

func TestLoneCheckerAndNone(t *testing.T) {
	withCheckers(t, []string{"a"}, func(t *testing.T, l *externalLab) {
		l.many(2)
		l.set(rejecting, "db0:1")
		time.Sleep(11 * time.Second)
		l.want("with a lone checker", catalog.Critical, "db0")
		l.stop("a")
		l.set(working, "db0:1")
		l.set(rejecting, "db1:1")
		l.quiet("without a checker", time.Hour)
		if s := l.status(); s.Checks != 2 || len(s.Checkers) != 0 {
			t.Errorf("status = %+v, want 2 checks and no checkers", s)
		}
		l.start("a", servertest.Master)
		time.Sleep(time.Second)
		l.want("when the checker is back", catalog.Passing, "db0")
		l.want("when the checker is back", catalog.Critical, "db1")
	})
}

// A broken checker must not count as the only one while the other restarts, or has yet to find a new leader.
func TestBrokenCheckerIsNotAloneAtOnce(t *testing.T) {
	for name, election := range map[string]bool{"restart": false, "election": true} {
		t.Run(name, func(t *testing.T) {
			withCheckers(t, []string{"a", "b"}, func(t *testing.T, l *externalLab) {
				all := l.many(20)
				l.set(rejecting, "a")
				time.Sleep(5 * time.Second)
				l.stop("b")
				if election {
					l.newTerm()
				}
				l.quiet("while the other is away", 9*time.Second)
				l.start("b", servertest.Master)
				l.quiet("when it is back", time.Minute)
				l.stop("b")
				time.Sleep(22 * time.Second)
				l.want("when it stays away", catalog.Critical, all...)
			})
		})
	}
}

// With two checkers a failure waits for the one that hangs, but a recovery does not.
func TestRecoveryDoesNotWaitForHangingChecker(t *testing.T) {
	withCheckers(t, []string{"a", "b"}, func(t *testing.T, l *externalLab) {
		l.set(dropping, "a")
		var all []string
		for _, name := range strings.Fields("db0 db1 db2 db3 db4 db5") {
			r := externalService(name)
			r.Checks[0].Definition.Interval, r.Checks[0].Status = catalog.Duration(2*time.Second), catalog.Passing
			l.set(rejecting, name+":1")
			l.write(r)
			all = append(all, name)
		}
		time.Sleep(13 * time.Second)
		l.want("after the timeout of the hanging checker", catalog.Critical, all...)
		for _, name := range all {
			l.set(working, name+":1")
		}
		time.Sleep(3 * time.Second)
		l.want("an interval after the recovery", catalog.Passing, all...)
	})
}

func TestCheckThatNobodyMayRun(t *testing.T) {
	withCheckers(t, nil, func(t *testing.T, l *externalLab) {
		p := servertest.Policy(t, l, "checker", `node "a" { policy = "write" } node_prefix "" { policy = "read" }
			service_prefix "" { policy = "write" } service "secret" { policy = "read" }`)
		set := &rpc.ACLTokenSetRequest{ACLWrite: servertest.Writing(servertest.Master), Set: acl.Token{Policies: []acl.Link{{ID: p.ID}}}}
		l.start("a", servertest.Do(t, l, rpc.ACLTokenSet, set).Token.SecretID)
		l.set(disallowed, "far:1")
		for _, name := range []string{"db", "secret", "far", "post"} {
			r := externalService(name)
			r.Checks[0].Status, r.Checks[0].Definition.Interval = catalog.Warning, catalog.Duration(time.Hour)
			if name == "post" {
				r.Checks[0].Definition = catalog.CheckDefinition{HTTP: "http://post/", Method: "POST"}
			}
			l.write(r)
		}
		time.Sleep(time.Second)
		l.want("beside the others", catalog.Passing, "db")
		l.quiet("afterwards", time.Minute)
		for node, why := range map[string]string{"secret": `service:write for "secret"`, "far": "checker a refuses it", "post": "only GET"} {
			l.want("without a checker for it", catalog.Warning, node)
			if output := l.check(node, "tcp").Output; !strings.Contains(output, why) {
				t.Errorf("the output of %s is %q", node, output)
			}
		}
		if s := l.status(); s.NotRun != 3 || len(s.Problems) != 3 || l.logs.Len() != 3 || l.ran("secret:1")+l.ran("http://post/") > 0 {
			t.Errorf("%+v, and the log has %v", s, l.logs.All())
		}
		l.set(working, "far:1")
		time.Sleep(11 * time.Second)
		l.want("once it is allowed", catalog.Passing, "far")
		servertest.Denied(t, l, rpc.ExternalTake, &rpc.ExternalTakeRequest{Target: servertest.By(servertest.Master), Node: "db"}, fault.Conflict, "no agent")
	})
}

func TestOnlyExternalNodesAreChecked(t *testing.T) {
	withCheckers(t, []string{"a"}, func(t *testing.T, l *externalLab) {
		plain, followed, agent := externalService("plain"), externalService("followed"), externalService("agent")
		plain.Node.Meta = nil
		followed.Node.Meta[catalog.MetaFollowed] = catalog.FollowedCurrent
		agent.Checks = append(agent.Checks, &catalog.Check{CheckID: catalog.SerfHealth, Status: catalog.Passing})
		for _, r := range []catalog.Registration{plain, followed, agent} {
			l.write(r)
		}
		l.quiet("with no external node", time.Minute)
		if n := l.ran("a"); n > 0 {
			t.Errorf("%d checks were run", n)
		}
	})
}

func TestLateResultChangesNothing(t *testing.T) {
	withCheckers(t, []string{"a"}, func(t *testing.T, l *externalLab) {
		l.many(2)
		l.set(dropping, "db0:1", "db1:1")
		time.Sleep(12 * time.Second) // both probes hang
		moved := externalService("db0")
		moved.Checks[0].Definition.TCP = "other:1"
		l.write(moved)
		servertest.Do(t, l, rpc.CatalogDeregister, &rpc.DeregisterRequest{
			Target: servertest.By(servertest.Master), Deregistration: catalog.Deregistration{Node: "db1", CheckID: "tcp"},
		})
		time.Sleep(time.Second)
		l.want("with the new definition", catalog.Passing, "db0")
		l.quiet("when the old probes end", time.Minute)
	})
}

func TestRestoredCheckRunsAtOnce(t *testing.T) {
	withCheckers(t, []string{"a"}, func(t *testing.T, l *externalLab) {
		l.many(1)
		var archive bytes.Buffer
		if err := l.st.Save(t.Context(), func(uint64) (io.Writer, error) { return &archive, nil }); err != nil {
			t.Fatal(err)
		}
		l.set(rejecting, "db0:1")
		time.Sleep(10 * time.Second)
		l.want("before the restore", catalog.Critical, "db0")
		if err := l.st.Restore(t.Context(), &archive); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		l.want("after the restore", catalog.Critical, "db0")
	})
}

func TestNodeProbe(t *testing.T) {
	withCheckers(t, []string{"a"}, func(t *testing.T, l *externalLab) {
		r := externalService("db")
		r.Node.Meta[extcheck.MetaProbe] = "true"
		l.set(disallowed, r.Node.Address)
		l.write(r)
		for _, step := range []struct {
			state targetState
			want  catalog.Status
		}{{disallowed, ""}, {working, catalog.Passing}, {rejecting, catalog.Critical}} {
			l.set(step.state, r.Node.Address)
			time.Sleep(11 * time.Second)
			if c := l.check("db", extcheck.ProbeID); c.Status != step.want {
				t.Errorf("the probe is %+v, want %q", c, step.want)
			}
		}
		l.set(working, r.Node.Address)
		time.Sleep(11 * time.Second)
		r.Node.Address = "10.30.0.9"
		for _, step := range []struct {
			state targetState
			want  catalog.Status
		}{{disallowed, catalog.Critical}, {working, catalog.Passing}} {
			l.set(step.state, r.Node.Address)
			l.write(r)
			time.Sleep(11 * time.Second)
			if c := l.check("db", extcheck.ProbeID); c.Status != step.want {
				t.Errorf("at a new address the probe is %+v, want %q", c, step.want)
			}
		}
		l.write(catalog.Registration{Node: externalService("db").Node})
		time.Sleep(time.Second)
		if c := l.check("db", extcheck.ProbeID); c.CheckID != "" {
			t.Errorf("the node asks for no probe, and keeps %+v", c)
		}
	})
}

func TestCriticalExternalServiceIsDeregistered(t *testing.T) {
	withCheckers(t, []string{"a"}, func(t *testing.T, l *externalLab) {
		r := externalService("db")
		r.Checks[0].Definition.DeregisterCriticalServiceAfter = catalog.Duration(2 * time.Minute)
		l.set(rejecting, "db:1", "other:1")
		l.write(r)
		l.write(externalService("other"))
		time.Sleep(115 * time.Second)
		l.want("before its time", catalog.Critical, "db")
		time.Sleep(20 * time.Second)
		if _, there := l.st.State().Inventory(nil).Service("db", "db"); there {
			t.Error("the service is still registered")
		}
		l.want("without that key", catalog.Critical, "other")
	})
}
