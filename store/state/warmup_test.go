package state

import (
	"strings"
	"testing"

	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
	"consul.internal/model/configentry"
	"consul.internal/model/kv"
)

// stamp returns the stamp of a service's only instance, and checks that every way to read it agrees.
func (f *fixture) stamp(t *testing.T, service string) int64 {
	t.Helper()
	last := func(changes []changefeed.Change, since int64) int64 {
		for _, c := range changes {
			if c.Op == changefeed.InstanceSet && c.Instance.Service.Name == service {
				since = c.Instance.HealthySince
			}
		}
		return since
	}
	var fed int64
	for _, b := range f.batches {
		fed = last(b.Changes, fed)
	}
	restored := New(nil)
	copyState(t, f.State, restored)
	_, list := f.ServiceInstances(nil, service, false)
	if read, saved := list[0].HealthySince, last(restored.AllChanges(), 0); read != fed || saved != fed {
		t.Fatalf("%s: the feed has the stamp %d, a read %d and a snapshot %d", service, fed, read, saved)
	}
	if text := asJSON(t, list); strings.Contains(text, "HealthySince") {
		t.Fatalf("the stamp is in %s", text)
	}
	return fed
}

func TestWarmupStamps(t *testing.T) {
	f := newFixture(t)
	f.putPolicy(t, "web", `"Warmup":"30s"`)
	register := func(service string, checks ...*catalog.Check) func(*Txn) error {
		return func(tx *Txn) error { return tx.EnsureRegistration(reg("n1", service, checks...)) }
	}
	own := func(s catalog.Status) *catalog.Check {
		return &catalog.Check{CheckID: "c", ServiceID: "web", Status: s}
	}
	ofNode := func(id string, s catalog.Status) func(*Txn) error {
		return register("", &catalog.Check{CheckID: id, Status: s})
	}
	inTxn := func(statuses ...catalog.Status) func(*Txn) error {
		return func(tx *Txn) error {
			var ops []kv.Op
			for _, s := range statuses {
				op := &kv.CheckOp{Verb: kv.Set, Check: *own(s)}
				op.Check.Node = "n1"
				ops = append(ops, kv.Op{Check: op})
			}
			_, err := Operations{tx}.Apply(ops)
			return err
		}
	}
	moved := reg("n1", "web")
	moved.Service.Port, moved.Node.Address = 81, "10.0.0.2"
	var want int64
	for i, step := range []struct {
		name    string
		do      func(*Txn) error
		stamped bool
	}{
		{"registered as critical", register("web", own(catalog.Critical)), false},
		{"passing", register("", own(catalog.Passing)), true},
		{"warning", register("", own(catalog.Warning)), false},
		{"passing after a warning", register("web", own(catalog.Passing)), false},
		{"another port and address", func(tx *Txn) error { return tx.EnsureRegistration(moved) }, false},
		{"a dead agent", ofNode(catalog.SerfHealth, catalog.Critical), false},
		{"maintenance", ofNode(catalog.NodeMaintenance, catalog.Critical), false},
		{"alive in maintenance", ofNode(catalog.SerfHealth, catalog.Passing), false},
		{"the end of maintenance", func(tx *Txn) error { tx.DeleteCheck("n1", catalog.NodeMaintenance); return nil }, true},
		{"dead again", ofNode(catalog.SerfHealth, catalog.Critical), false},
		{"alive", ofNode(catalog.SerfHealth, catalog.Passing), true},
		{"critical only inside a transaction", inTxn(catalog.Critical, catalog.Passing), false},
		{"critical by a transaction", inTxn(catalog.Critical), false},
		{"warning by a transaction", inTxn(catalog.Warning), true},
		{"registered again", func(tx *Txn) error { tx.DeleteService("n1", "web"); return register("web")(tx) }, true},
	} {
		now := int64(1000 + i)
		if _, err := f.do(func(tx *Txn) error { tx.SetTime(now); return step.do(tx) }); err != nil {
			t.Fatalf("step %s failed: %v", step.name, err)
		}
		if step.stamped {
			want = now
		}
		if got := f.stamp(t, "web"); got != want {
			t.Fatalf("%s at %d: the stamp is %d, want %d", step.name, now, got, want)
		}
	}
}

func TestStampsNeedWarmup(t *testing.T) {
	f := newFixture(t)
	f.putPolicy(t, "db", `"Warmup":"0s"`)
	if f.UsesWarmup() {
		t.Error("a Warmup that is turned off is in use")
	}
	f.putPolicy(t, "*", `"Warmup":"30s"`)
	if !f.UsesWarmup() {
		t.Error("the Warmup of the defaults is not in use")
	}
	services := []string{"web", "web-proxy", "db", "db-proxy", "api"}
	_, err := f.do(func(tx *Txn) error { // one log entry for each service
		for i, name := range services {
			r := reg("n1", name)
			if to, proxy := strings.CutSuffix(name, "-proxy"); proxy {
				r.Service.Kind, r.Service.Proxy.DestinationServiceName = "connect-proxy", to
			}
			tx.SetTime(int64(i + 1))
			if err := tx.EnsureRegistration(r); err != nil {
				return err
			}
			f.next++
			tx.Next(f.next)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	expect := func(when string, want ...int64) {
		t.Helper()
		for i, name := range services {
			if got := f.stamp(t, name); got != want[i] {
				t.Errorf("%s: %s has the stamp %d, want %d", when, name, got, want[i])
			}
		}
	}
	expect("registered", 1, 2, 0, 0, 5)
	f.putPolicy(t, "web", `"Warmup":"0s"`)
	expect("turned off for web", 0, 0, 0, 0, 5)
	if _, err := f.deleteConfig(configentry.KindTrafficPolicy, "*", nil); err != nil || f.UsesWarmup() {
		t.Errorf("after the deletion: %v, in use: %v", err, f.UsesWarmup())
	}
	expect("without a Warmup", 0, 0, 0, 0, 0)
}
