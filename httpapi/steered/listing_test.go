package steered

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/condition"
	"consul.internal/test/harness"
	"consul.internal/view"
)

func named(name string) func(*catalog.Instance) {
	return func(i *catalog.Instance) { i.Service.ID, i.Service.Name = name, name }
}

// list reads the list of services once.
func (l *lab) list(ctx context.Context, token string) *result {
	return l.h.computeAll(ctx, &question{Form: Services, Token: token, Client: l.h.deps.Agent}, l.h.now(), nil)
}

// results returns the results of the only listing.
func (l *lab) results() map[string]*result {
	all := slices.Collect(maps.Values(l.h.listings.all))
	if len(all) != 1 {
		l.t.Fatalf("there are %d listings, want 1", len(all))
	}
	return maps.Clone(all[0].results)
}

const readCatalog = `service_prefix "" { policy = "read" } node_prefix "" { policy = "read" }`

// newCrowd returns a lab with so many services. The token "N" reads all of them, and also has the rule, with N in place of %d.
func newCrowd(t *testing.T, services, tokens int, rule string) *lab {
	l := newLab(t)
	for n := range services {
		l.add("dc1", n, "a", named(fmt.Sprint("s", n)))
	}
	l.h.deps.Rights, l.h.followed.limit, l.rules = l.rights, services+1, map[string]string{"dns": readCatalog}
	for n := range tokens {
		l.rules[fmt.Sprint(n)] = readCatalog + fmt.Sprintf(rule, n)
	}
	return l
}

func TestOneChangeRecomputesOneName(t *testing.T) {
	l := newCrowd(t, 3, 0, "")
	l.list(t.Context(), "dns")
	before := l.results()
	l.add("dc1", 9, "a", named("s1"))
	l.list(t.Context(), "dns")
	for _, name := range []string{"s0", "s1", "s2"} {
		if got, want := l.results()[name] != before[name], name == "s1"; got != want {
			t.Errorf("after a change of s1, %s was computed again: %t, want %t", name, got, want)
		}
	}
}

// TestEqualRightsShareTheirList also checks that the list outlasts the token of its first reader.
func TestEqualRightsShareTheirList(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const services, readers, seconds = 10, 2 * maxListings, 10
		l := newCrowd(t, services, readers, ` service "own%d" { policy = "write" }`)
		results := make([]*result, readers)
		var wg sync.WaitGroup
		for n := range readers {
			q := &question{Form: Services, Token: fmt.Sprint(n), Client: l.h.deps.Agent}
			if err := q.compile(t.Context()); err != nil {
				t.Fatal(err)
			}
			first := harness.Good(l.h.await(t.Context(), q, 0, 0))(t)
			wg.Go(func() { results[n], _ = l.h.await(t.Context(), q, first.index, time.Hour) })
			time.Sleep(recheck / readers)
		}
		l.locked(func() { delete(l.rules, "0") })
		l.lookups.Store(0)
		time.Sleep(seconds * time.Second)
		if got, most := l.lookups.Load(), int64(services*(seconds*time.Second/listPause+1)); got > most {
			t.Errorf("idle readers have made %d lookups, want at most %d", got, most)
		}
		l.add("dc1", 1, "a", named("new"))
		wg.Wait()
		if fault.Of(results[0].err) != fault.Denied {
			t.Errorf("the deleted token gets the error %v, want a denial", results[0].err)
		}
		if at := slices.IndexFunc(results[1:], func(r *result) bool { return r.err != nil || r.body != results[1].body }); at >= 0 {
			t.Errorf("reader %d gets %+v, want the same body as the others", at+1, results[at+1])
		}
	})
}

func TestDifferentRightsAreLimited(t *testing.T) {
	for services, admitted := range map[int]int{1: maxListings, 1024: maxListed / 1024} {
		synctest.Test(t, func(t *testing.T) {
			l := newCrowd(t, services, admitted+1, ` service "other%d" { policy = "deny" }`)
			var refusing atomic.Bool
			go l.h.Run(t.Context(), refusing.Store)
			want := func(when, token string, ok bool) {
				t.Helper()
				if err := l.list(t.Context(), token).err; (err == nil) != ok {
					t.Fatalf("%d services, %s: the list of token %s has the error %v", services, when, token, err)
				}
			}
			wantRefusing := func(after time.Duration, want bool) {
				t.Helper()
				if time.Sleep(after); refusing.Load() != want {
					t.Errorf("%d services: the port announces refusals: %t, want %t", services, !want, want)
				}
			}
			for n := range admitted {
				want("within the limit", fmt.Sprint(n), true)
			}
			wantRefusing(5*time.Second, false)
			want("beyond the limit", fmt.Sprint(admitted), false)
			wantRefusing(5*time.Second, true)
			l.add("dc1", 1, "a", named("new"))
			want("an admitted reader, after a new service", "0", true)
			want("a reader of the whole catalog", "dns", true)
			wantRefusing(listingIdle+5*time.Second, false)
			want("after the others have gone", fmt.Sprint(admitted), true)
		})
	}
}

// leaving is a lab whose reader leaves at the first lookup.
type leaving struct {
	*lab
	leave context.CancelFunc
}

func (l leaving) Service(ctx context.Context, dc, name string) (*view.Service, view.State, error) {
	l.leave()
	return l.lab.Service(ctx, dc, name)
}

func TestWorkEndsWithItsClient(t *testing.T) {
	const services = 4 * parallelNames
	l := newCrowd(t, services, 0, "")
	ctx, cancel := context.WithCancel(t.Context())
	l.h.deps.Views = leaving{l, cancel}
	if res, done := l.list(ctx, "dns"), len(l.results()); res != nil || done == 0 || done > 2*parallelNames {
		t.Errorf("a reader that has left got %v after %d names, want nothing after 1 to %d", res, done, 2*parallelNames)
	}
	if res, done := l.list(t.Context(), "dns"), len(l.results()); res.err != nil || done != services {
		t.Errorf("the next reader got the error %v after %d names, want all %d", res.err, done, services)
	}
}

func TestRemoteTargetsCountTowardsTheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		l.h.followed.limit = 4
		want := func(when string, severity condition.Severity) {
			t.Helper()
			err := l.list(t.Context(), "").err
			if got := l.h.PortStatus().Conditions(); (err != nil) != severity.IsFault() || len(got) != 1 || got[0].Severity != severity {
				t.Errorf("%s: the list's error is %v, and the conditions are %v; want severity %v", when, err, got, severity)
			}
		}
		l.add("dc1", 1, "a", status(catalog.Critical))
		l.add("dc1", 2, "a", named("b"))
		want("two names", condition.OK)
		l.add("dc1", 3, "a", named("c"))
		want("three names", condition.Advice)
		l.add("dc1", 4, "a", named("d"))
		want("four names", condition.Advice)
		l.add("dc2", 5, "a")
		l.steer("dc1", &catalog.Policy{Own: true, Failover: []string{"dc2"}})
		want("a failover", condition.Degraded)
		l.steer("dc1", nil)
		time.Sleep(followedIdle + time.Second)
		want("after the failover", condition.Advice)
		l.add("dc1", 6, "a", named("e"))
		want("five names", condition.Degraded)
		l.add("dc1", 6, "a", named("e"), func(i *catalog.Instance) { i.Service.Name = "d" })
		want("four names again", condition.Advice)
	})
}

// TestListOmitsSwitchWhoseReadFails has a name that only a Traefik with exposedByDefault=false cannot read.
func TestListOmitsSwitchWhoseReadFails(t *testing.T) {
	l := newLab(t)
	l.h.followed.limit = 10
	l.add("dc1", 1, "a")
	l.add("dc1", 2, "a", status(catalog.Critical), func(i *catalog.Instance) { i.Service.Tags = []string{"traefik.enable=true"} })
	l.steer("dc1", &catalog.Policy{Failover: []string{"dc2"}})
	for _, tt := range []struct {
		standby error
		want    string
	}{{nil, `{"web":["a","traefik.enable=true"]}`}, {fault.Unavailable, `{"web":["a"]}`}} {
		l.failures["dc2"] = tt.standby
		if got, _ := l.list(t.Context(), "").body.JSON(t.Context(), nil); string(got) != tt.want {
			t.Errorf("with the error %v in dc2, the list is %s, want %s", tt.standby, got, tt.want)
		}
	}
}

// TestFrozenAgentRefusesNobody lets a listing expire in the middle of a request.
func TestFrozenAgentRefusesNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ls := &newLab(t).h.listings
		l := harness.Good(ls.of(new(question), acl.Unguarded()))(t)
		time.Sleep(2 * listingIdle)
		ls.expire()
		if err := ls.resize(l, 1); err != nil || ls.crowded() {
			t.Errorf("resize = %v, and the port is crowded: %t; want neither", err, ls.crowded())
		}
	})
}

func TestListWaitsOnceForFrozenTarget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		l.h.followed.limit = 100
		l.add("dc1", 1, "a", status(catalog.Critical))
		l.add("dc2", 2, "a")
		l.steer("dc1", &catalog.Policy{Own: true, Failover: []string{"dc2"}})
		l.locked(func() { l.frozen = "dc2" })
		l.list(t.Context(), "")
		for n := range 10 {
			name := fmt.Sprint("new", n)
			time.Sleep(recheck)
			l.add("dc1", 10+n, "a", named(name))
			began := time.Now()
			if l.list(t.Context(), ""); time.Since(began) > 0 || len(l.results()[name].entries) != 1 {
				t.Fatalf("after %v, %s has the entries %v; want one at once", time.Since(began), name, l.results()[name].entries)
			}
		}
		l.locked(func() { l.frozen = "" })
		if l.list(t.Context(), ""); len(l.results()["web"].entries) != 1 {
			t.Errorf("web has the entries %v after its target has arrived, want one", l.results()["web"].entries)
		}
	})
}
