package view

import (
	"testing"
	"time"

	"go.uber.org/zap"

	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
)

// loadingCopy returns a full copy without a mirror that has just subscribed, and a function that passes it an event.
func loadingCopy(t *testing.T, budget int) (*fullCopy, func(Event)) {
	u := newUpstream("secret")
	session := u.activate(Peer{})
	session.serves = true
	f := newFullCopy(fullDeps{
		datacenter: "dc1", budget: NewFullBudget(budget, false, nil), upstream: &u, restore: new(restoreWindow),
		onState: func() {}, herdTime: func() time.Duration { return 0 }, log: zap.NewNop(),
	})
	f.plan(0)
	f.subscribe()
	if a, _ := f.nextAsk(); a.Subject != fullSubject() || a.Secret != "secret" || f.state != FullLoading {
		t.Fatalf("the copy is %s, and asks %+v", f.state, a)
	}
	return &f, func(e Event) {
		e.Position = Position{"c1", 0, 5}
		if err := f.handle(session, e, time.Now()); err != nil {
			t.Fatal(err)
		}
	}
}

func nodeEvent(s Subject) Event {
	return Event{Subject: s, Reset: true, Changes: []changefeed.Change{{Op: changefeed.NodeSet, Node: &catalog.Node{Name: s.Name}}}}
}

func TestFullCopyProvesAbsenceOnlyWhenComplete(t *testing.T) {
	f, receive := loadingCopy(t, 1<<20)
	known, missing := Subject{KindNode, "a"}, Subject{KindNode, "b"}
	receive(nodeEvent(known))
	if f.value(known) == nil || f.value(missing) != nil {
		t.Error("a partial copy must know only the names that it has received")
	}
	receive(Event{Full: &Progress{State: FullCurrent}})
	f.upstream.deactivate()
	f.detach()
	if v := f.value(missing); v == nil || !v.absent() || f.state != FullWaiting {
		t.Errorf("after its session the copy is %s, and has %+v for a missing name", f.state, v)
	}
}

func TestFullCopyStopsBeyondItsBudget(t *testing.T) {
	f, receive := loadingCopy(t, 1)
	receive(nodeEvent(Subject{KindNode, "a"}))
	if f.state != FullMemory || len(f.names) > 0 || f.budget.used != 0 {
		t.Errorf("the copy is %s with %d names and %d bytes", f.state, len(f.names), f.budget.used)
	}
	if a, _ := f.nextAsk(); !a.Stop || f.due.IsZero() {
		t.Errorf("the copy asks %+v and is due at %v, want a stop and a retry", a, f.due)
	}
}
