package steered

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/view"
)

func split() *catalog.Policy {
	return &catalog.Policy{Split: []catalog.Leg{{Weight: 90}, {Weight: 10, To: catalog.Target{Datacenter: "dc2"}}}}
}

func TestShares(t *testing.T) {
	l := newLab(t)
	l.want("", "")
	l.add("dc1", 1, "a", weight(3))
	l.add("dc1", 2, "b", status(catalog.Warning))
	l.add("dc1", 3, "a", status(catalog.Critical))
	l.add("dc2", 4, "a", func(i *catalog.Instance) { i.Node.TaggedAddresses = map[string]string{"wan": "192.0.2.4"} })
	l.want("", "dc1/n1 datacenter 0.75 65535, dc1/n2 datacenter 0.25 21845")

	l.steer("dc1", split())
	got := l.want("passing", "dc1/n1 datacenter 0.90 65535, dc2/n4 datacenter 0.10 7282")
	if a := got.entries[1].Node.Address; a != "192.0.2.4" {
		t.Errorf("the remote node has the address %s", a)
	}
	if w := l.dirs["dc1"].Service("web").Instances[0].Service.Weights.Passing; w != 3 {
		t.Errorf("the view's own instance now has the weight %d", w)
	}
	l.want("dc=dc1&passing", "dc1/n1 datacenter 1.00 65535")
	l.want("dc=DC2", "dc2/n4 datacenter 1.00 65535")
	for _, query := range []string{"tag=b", "node-meta=zone:b", "filter=Node.Node==n2"} {
		l.want(query, "dc1/n2 datacenter 1.00 65535")
	}
	for query, status := range map[string]string{"dc=dc9": "500", "filter=((": "400", "consistent": "400", "near=_agent": "400"} {
		l.want(query, status)
	}

	// Failing instances still count against their level with ?passing.
	l.add("dc1", 2, "b")
	l.steer("dc1", &catalog.Policy{Prefer: catalog.PreferZone, SpillBelow: 100, LastResort: catalog.ResortCritical})
	l.want("passing", "dc1/n1 zone 0.50 65535, dc1/n2 region 0.50 65535")
	l.want("filter=Node.Node==n3", "dc1/n3 last_resort 1.00 65535")
	l.want("filter=Node.Node==n3&passing", "")
	l.steer("dc1", &catalog.Policy{LastResort: catalog.ResortCritical, LastResortBelow: 100})
	l.want("filter=Node.Node!=n2", "dc1/n1 last_resort 0.75 65535, dc1/n3 last_resort 0.25 21845")
	l.want("filter=Node.Node!=n2&passing", "dc1/n1 datacenter 1.00 65535")

	l.add("dc1", 5, "a", func(i *catalog.Instance) { i.Service.Connect.Native = true })
	l.want("connect", "dc1/n5 datacenter 1.00 65535")
}

func TestStaleAndUnknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		l.add("dc1", 1, "a")
		const all = "dc1/n1 datacenter 1.00 65535"
		if h := l.want("", all).header; h.Get(StaleHeader) != "" {
			t.Errorf("a current answer has %v", h)
		}
		l.states["dc1"] = view.State{Stale: true, Age: 9 * time.Second}
		if h := l.want("", all).header; h.Get(StaleHeader) != "true" || h.Get("X-Consul-Lastcontact") != "9000" {
			t.Errorf("a stale answer has %v", h)
		}
		l.want("max_stale=10s", all)
		l.want("max_stale=5s", "503")
		l.steer("dc1", &catalog.Policy{MaxStale: 5 * time.Second})
		l.want("", "503")
		l.failures["dc2"] = fault.Unavailable
		l.want("dc=dc2", "503")
	})
}

func TestRights(t *testing.T) {
	const (
		web   = `service "web" { policy = "read" }` + "\n"
		nodes = `node_prefix "" { policy = "read" }` + "\n"
		local = "dc1/n1 datacenter 0.50 65535, dc1/n2 datacenter 0.50 65535"
	)
	l := newLab(t)
	l.h.deps.Rights = l.rights
	l.rules = map[string]string{
		"dns": web + nodes, "all": web + nodes, "nodes": nodes, "n2": web + `node "n2" { policy = "read" }`,
		"local@dc1": web + nodes, "scoped": "", "scoped@dc1": web + nodes,
	}
	l.add("dc1", 1, "a")
	l.add("dc1", 2, "a")
	l.add("dc2", 3, "a")
	l.steer("dc1", split())
	for token, want := range map[string]string{
		"all":   "dc1/n1 datacenter 0.45 65535, dc1/n2 datacenter 0.45 65535, dc2/n3 datacenter 0.10 14563",
		"n2":    "dc1/n2 datacenter 1.00 65535",
		"nodes": "", "local": local, "scoped": local,
	} {
		got := l.want("token="+token, want)
		if filtered := got.header.Get("X-Consul-Results-Filtered-By-Acls") != ""; filtered != (token != "all") {
			t.Errorf("the reply to %s is marked as filtered: %v", token, filtered)
		}
	}
	l.want("token=unknown", "403")
	l.want("token=local&dc=dc2", "403")
	l.want("token=all&tag=none", "")
	for _, rules := range []string{web, nodes} {
		l.rules["dns"] = rules
		l.want("token=all", "503")
		l.want("token=nodes", "")
	}
}

// TestBlocking checks that each kind of change wakes a request in time, and gives it a higher index.
func TestBlocking(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		l.h.deps.Rights = l.rights
		const all = `service_prefix "" { policy = "read" }` + "\n" + `node_prefix "" { policy = "read" }`
		l.rules = map[string]string{"dns": all, "": all}
		l.add("dc1", 1, "a")
		last := l.get("")
		wakes := func(what string, within time.Duration, want string, change func()) {
			t.Helper()
			done := make(chan reply, 1)
			go func() { done <- l.get(fmt.Sprint("index=", last.index)) }()
			synctest.Wait()
			if len(done) > 0 {
				t.Fatalf("the request did not block before %s", what)
			}
			start := time.Now()
			change()
			got := <-done
			if got.text != want || time.Since(start) > within || (got.header != nil && got.index <= last.index) {
				t.Fatalf("%s: got %q after %v with index %d after %d, want %q", what, got.text, time.Since(start), got.index, last.index, want)
			}
			last = got
		}
		const one, both = "dc1/n1 datacenter 1.00 65535", "dc1/n1 datacenter 0.90 65535, dc2/n2 datacenter 0.10 7282"
		wakes("another datacenter", 0, both, func() {
			l.steer("dc1", split())
			synctest.Wait() // the empty leg changes nothing
			l.add("dc2", 2, "a")
		})
		wakes("a drain", 0, one, func() { l.steer("dc2", nil, &catalog.Drain{Until: time.Now().Add(2500 * time.Millisecond)}) })
		wakes("the drain's end", 2500*time.Millisecond, both, func() {})
		wakes("staleness", time.Second, both, func() { l.locked(func() { l.states["dc2"] = view.State{Stale: true} }) })
		wakes("a verdict", time.Second, one, func() { l.locked(func() { l.states["dc2"] = view.State{Stale: true, Lost: true} }) })
		time.Sleep(time.Until(time.Now().Truncate(time.Second).Add(time.Second)))
		wakes("a new instance", 0, "dc1/n1 datacenter 0.80 65535, dc1/n3 datacenter 0.20 16384", func() {
			l.steer("dc1", &catalog.Policy{Warmup: 4 * time.Second})
			l.add("dc1", 3, "a", func(i *catalog.Instance) { i.HealthySince = time.Now().UnixMilli() })
		})
		wakes("a warmup step", time.Second, "dc1/n1 datacenter 0.67 65535, dc1/n3 datacenter 0.33 32768", func() {})
		time.Sleep(time.Minute)
		last = l.get("")

		start := time.Now()
		if got := l.get(fmt.Sprint("wait=16s&index=", last.index)); got.index != last.index || time.Since(start).Truncate(2*time.Second) != 16*time.Second {
			t.Errorf("without a change: index %d after %d, in %v", got.index, last.index, time.Since(start))
		}
		start = time.Now()
		if l.get(fmt.Sprint("index=", last.index+1)); time.Since(start) > 0 {
			t.Error("the index of another agent blocks")
		}
		if restarted := newLab(t).get(""); restarted.index <= last.index {
			t.Errorf("the index fell from %d to %d in a restart", last.index, restarted.index)
		}
		wakes("the token's deletion", time.Second, "403", func() { l.locked(func() { delete(l.rules, "") }) })
	})
}

// TestManyWatchers checks that equal requests share their work, also after the first has left, and leave nothing behind.
func TestManyWatchers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		l.add("dc1", 1, "a")
		index := l.get("").index
		var wg sync.WaitGroup
		wg.Go(func() { l.get(fmt.Sprint("wait=1s&index=", index)) })
		synctest.Wait()
		for range 2000 {
			wg.Go(func() { l.want(fmt.Sprint("index=", index), "") })
		}
		synctest.Wait()
		l.lookups.Store(0)
		time.Sleep(10 * time.Second)
		start := time.Now()
		l.add("dc1", 1, "a", status(catalog.Critical))
		wg.Wait()
		if n := l.lookups.Load(); n > 15 || time.Since(start) > 0 {
			t.Errorf("%d lookups, and the last reply came after %v", n, time.Since(start))
		}
		if len(l.h.watches)+len(l.h.readers) > 0 {
			t.Errorf("left behind: %v, %v", l.h.watches, l.h.readers)
		}
	})
}
