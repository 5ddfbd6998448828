package server_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/agent/checker"
	"consul.internal/model/catalog"
	"consul.internal/model/extcheck"
	"consul.internal/rpc"
	"consul.internal/server"
	"consul.internal/server/backend"
	"consul.internal/store"
	"consul.internal/test/servertest"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
)

func externalCalls() map[string]call {
	return map[string]call{
		"External.Take": plain(rpc.ExternalTake, func(_ *matrix, s string) *rpc.ExternalTakeRequest {
			return &rpc.ExternalTakeRequest{Target: servertest.By(s), Node: "n1"}
		}),
		"External.Report": plain(rpc.ExternalReport, func(_ *matrix, s string) *rpc.ExternalReportRequest {
			return &rpc.ExternalReportRequest{Target: servertest.By(s), Node: "n1"}
		}),
		"External.Status": plain(rpc.ExternalStatus, func(_ *matrix, s string) *rpc.ExternalStatusRequest {
			return &rpc.ExternalStatusRequest{Target: servertest.By(s)}
		}),
	}
}

// targetState is how a target or the network of a checker behaves.
type targetState int

const (
	working targetState = iota
	rejecting
	dropping
	disallowed // of a checker: its list of networks lacks all targets
)

// externalLab is a leader with ACLs and real checkers, whose probes are simulated.
type externalLab struct {
	*server.Server
	t        *testing.T
	st       *store.Store
	logs     *observer.ObservedLogs
	endTerm  func()
	checkers map[string]*checker.Checker

	mu         sync.Mutex
	conditions map[string]targetState // by target or checker
	runs       map[string]int         // likewise
}

// withCheckers runs a test in fake time, after the checkers have found the leader.
func withCheckers(t *testing.T, names []string, test func(t *testing.T, l *externalLab)) {
	synctest.Test(t, func(t *testing.T) {
		core, logs := observer.New(zap.WarnLevel)
		l := &externalLab{
			t: t, logs: logs, endTerm: func() {},
			checkers: map[string]*checker.Checker{}, conditions: map[string]targetState{}, runs: map[string]int{},
		}
		l.Server, l.st = servertest.OpenAs(t, true, time.Second, func(c *backend.Config, d *server.Deps) {
			c.ACL, d.Log = backend.ACL{Enabled: true, InitialManagement: servertest.Master}, zap.New(core)
		})
		l.ACLs.BootstrapACL(t.Context())
		l.newTerm()
		defer func() {
			for name := range l.checkers {
				l.stop(name)
			}
			l.endTerm()
		}()
		for _, name := range names {
			l.start(name, servertest.Master)
		}
		time.Sleep(15 * time.Second)
		test(t, l)
	})
}

// newTerm has the leader forget all that is not in the catalog.
func (l *externalLab) newTerm() {
	l.endTerm()
	ctx, cancel := context.WithCancel(l.t.Context())
	var wg sync.WaitGroup
	wg.Go(func() { l.RunCheckers(ctx) })
	l.endTerm = func() {
		cancel()
		wg.Wait()
	}
}

func (l *externalLab) write(r catalog.Registration) {
	l.t.Helper()
	servertest.Do(l.t, l, rpc.CatalogRegister, &rpc.RegisterRequest{Target: servertest.By(servertest.Master), Registration: r})
}

func (l *externalLab) start(name, token string) {
	l.write(catalog.Registration{
		Node: &catalog.Node{Name: name, Address: "10.0.0.1"}, Checks: []*catalog.Check{{CheckID: catalog.SerfHealth, Status: catalog.Passing}},
	})
	l.checkers[name] = checker.New(checker.Deps{
		Node: name, Caller: l, Token: func() string { return token }, Logger: zap.NewNop(),
		Run: func(ctx context.Context, task *extcheck.Task) extcheck.Result { return l.probe(ctx, name, task) },
	})
	if err := l.checkers[name].Open(l.t.Context()); err != nil {
		l.t.Fatal(err)
	}
}

func (l *externalLab) stop(name string) {
	_ = l.checkers[name].Close()
	delete(l.checkers, name)
}

func (l *externalLab) probe(ctx context.Context, name string, task *extcheck.Task) extcheck.Result {
	target := task.Ping + task.Definition.TCP + task.Definition.HTTP
	l.mu.Lock()
	l.runs[name]++
	l.runs[target]++
	count, state := l.runs[target], max(l.conditions[name], l.conditions[target])
	l.mu.Unlock()
	switch state {
	case working:
		return extcheck.Result{Status: catalog.Passing, Output: "connected"}
	case disallowed:
		return extcheck.Result{Output: "not allowed"}
	case dropping:
		select {
		case <-time.After(task.Timeout()):
		case <-ctx.Done():
		}
	}
	return extcheck.Result{Status: catalog.Critical, Output: fmt.Sprint("failed from port ", count)}
}

func (l *externalLab) set(state targetState, names ...string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, name := range names {
		l.conditions[name] = state
	}
}

func (l *externalLab) ran(name string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.runs[name]
}

// externalService returns a service on a node of the same name. Its check "tcp" connects to NAME:1 every ten seconds.
func externalService(name string) catalog.Registration {
	return catalog.Registration{
		Node:    &catalog.Node{Name: name, Address: "10.20.0.1", Meta: map[string]string{extcheck.MetaNode: "true"}},
		Service: &catalog.Service{ID: name, Name: name},
		Checks: []*catalog.Check{{
			CheckID: "tcp", ServiceID: name, Definition: catalog.CheckDefinition{TCP: name + ":1", Interval: catalog.Duration(10 * time.Second)},
		}},
	}
}

// many registers passing services, and returns their names.
func (l *externalLab) many(n int) (names []string) {
	l.t.Helper()
	for i := range n {
		names = append(names, fmt.Sprint("db", i))
		l.write(externalService(names[i]))
	}
	time.Sleep(time.Second)
	l.want("a second after the registration", catalog.Passing, names...)
	return names
}

// check returns a check, or an empty one if it does not exist.
func (l *externalLab) check(node, id string) catalog.Check {
	if c, ok := l.st.State().Inventory(nil).Check(node, id); ok {
		return *c
	}
	return catalog.Check{}
}

func (l *externalLab) want(when string, status catalog.Status, nodes ...string) {
	l.t.Helper()
	for _, node := range nodes {
		if c := l.check(node, "tcp"); c.Status != status {
			l.t.Fatalf("%s: %s is %q (%s), want %q", when, node, c.Status, c.Output, status)
		}
	}
}

// quiet fails the test if any check is written in the given time.
func (l *externalLab) quiet(when string, d time.Duration) {
	l.t.Helper()
	before, _ := l.st.State().ChecksInState(nil, catalog.Any)
	time.Sleep(d)
	after, all := l.st.State().ChecksInState(nil, catalog.Any)
	for _, c := range all {
		if c.ModifyIndex > before {
			l.t.Fatalf("%s: %s of %s was written: %s, %s", when, c.CheckID, c.Node, c.Status, c.Output)
		}
	}
	if after != before {
		l.t.Fatalf("%s: a check was deleted", when)
	}
}

func (l *externalLab) status() *rpc.ExternalStatusReply {
	return servertest.Do(l.t, l, rpc.ExternalStatus, &rpc.ExternalStatusRequest{Target: servertest.By(servertest.Master)})
}
