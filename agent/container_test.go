package agent

import (
	"context"
	"errors"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"consul.internal/agent/tokens"
	"consul.internal/internal/fault"
	"consul.internal/internal/reconcile"
	"consul.internal/model/catalog"
	"consul.internal/model/definition"
)

type containerChange = reconcile.Change[string, *ContainerInstance]

func withContainers(t *testing.T) Config {
	cfg := persistent(t)
	cfg.Containers, cfg.BootID = true, "boot-1"
	return cfg
}

// healthy returns an instance with a passing TTL check and a health check of its own.
func healthy(id string) *ContainerInstance {
	return &ContainerInstance{ContainerID: "c-" + id, ContainerName: id, Health: catalog.Passing, Service: &definition.Service{
		ID: id, Name: "web", Port: 80, Tags: []string{"a"}, Checks: []definition.Check{{TTL: time.Hour, Status: catalog.Passing}},
	}}
}

func (l *testLocal) put(all ...*ContainerInstance) map[string]error {
	var changes []containerChange
	for _, in := range all {
		changes = append(changes, containerChange{Key: in.Service.ID, Value: in})
	}
	errs := l.Containers().Apply(context.Background(), changes)
	maps.DeleteFunc(errs, func(_ string, err error) bool { return err == nil })
	synctest.Wait()
	return errs
}

func (l *testLocal) mustPut(all ...*ContainerInstance) {
	l.t.Helper()
	if errs := l.put(all...); len(errs) > 0 {
		l.t.Fatal(errs)
	}
}

func (l *testLocal) drop(id string) {
	l.t.Helper()
	if err := l.Containers().Apply(context.Background(), []containerChange{{Key: id, Value: healthy(id), Remove: true}})[id]; err != nil {
		l.t.Fatal(err)
	}
	synctest.Wait()
}

func (l *testLocal) owned() map[string]*ContainerInstance {
	owned, _ := l.Containers().Owned(context.Background())
	return owned
}

func (l *testLocal) ownedIDs() []string { return slices.Sorted(maps.Keys(l.owned())) }

func TestContainersSurviveRestartAndReload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg, s := withContainers(t), newServers()
		l := open(t, s, cfg)
		l.mustPut(healthy("a"), healthy("b"))
		if err := errors.Join(l.EnableServiceMaintenance(t.Context(), "b", "", ""), l.Reload(&Set{})); err != nil {
			t.Fatal(err)
		}
		l.close()
		s.take()
		for _, stopped := range []time.Duration{time.Second, 10 * time.Minute} {
			time.Sleep(stopped)
			l = open(t, s, cfg)
			synctest.Wait()
			want(t, "writes after a restart", s.take())
			if got := l.owned(); !reflect.DeepEqual(got, map[string]*ContainerInstance{"a": healthy("a"), "b": healthy("b")}) {
				t.Errorf("owned after a restart: %v", got)
			}
			if e, _ := l.state.check("service:a"); !e.def.Untrusted {
				t.Error("the check of a container is trusted")
			}
			l.close()
		}
		if n := count(t, cfg, servicesDir); n != 0 {
			t.Errorf("earlier releases would load %d services", n)
		}
		l = open(t, s, cfg)
		l.drop("b")
		want(t, "catalog", s.holds(), "service a", "check container:a=passing", "check service:a=passing")
		l.close()
		want(t, "owned", open(t, s, cfg).ownedIDs(), "a")
	})
}

func TestContainersGo(t *testing.T) {
	for name, change := range map[string]func(*Config){
		"turned off": func(c *Config) { c.Containers = false }, "machine restarted": func(c *Config) { c.BootID = "boot-2" },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cfg, s := withContainers(t), newServers()
				l := open(t, s, cfg)
				l.mustPut(healthy("a"))
				l.close()
				change(&cfg)
				open(t, s, cfg)
				synctest.Wait()
				want(t, "catalog", s.holds())
				if n := count(t, cfg, containersDir) + count(t, cfg, "checks/state"); n != 0 {
					t.Errorf("%d files remain", n)
				}
			})
		})
	}
}

func TestContainerReplacesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg, s := withContainers(t), newServers()
		cfg.Set = Set{Services: []definition.Service{{Name: "file"}}, Checks: []definition.Check{ttlCheck("container:x", time.Hour)}}
		l := open(t, s, cfg)
		l.service(`{"Name":"http","Meta":{"ContainerID":"c-http"},"Checks":[{"TTL":"1h"},{"TTL":"1h"}]}`)
		errs := l.put(healthy("file"), healthy("http"), healthy("http:1"), healthy("x"), healthy("free"), healthy("File"), healthy("X"))
		want(t, "refused", slices.Sorted(maps.Keys(errs)), "File", "X", "file", "http", "http:1", "x")
		want(t, "owned", l.ownedIDs(), "free")
		if err := errs["http"]; !strings.Contains(err.Error(), "deregister that service if registrator") {
			t.Errorf("no advice for what registrator leaves behind: %v", err)
		}
		l.drop("http")
		l.drop("file")
		want(t, "catalog", s.holds(), "service file", "service free", "service http", "check container:free=passing",
			"check container:x=critical", "check service:free=passing", "check service:http:1=critical", "check service:http:2=critical")
		onContainer := ttlCheck("mine", time.Hour)
		onContainer.ServiceID = "free"
		if l.Reload(&Set{Checks: []definition.Check{onContainer}}) == nil {
			t.Error("a reload accepts a check with which the agent would not start")
		}
	})
}

func TestContainerYieldsToOtherSpelling(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := open(t, newServers(), withContainers(t))
		l.mustPut(healthy("a"))
		l.service(`{"Name":"A"}`)
		if !l.owned()["a"].Incomplete || l.put(healthy("a"))["a"] == nil {
			t.Error("the container keeps its ID")
		}
		want(t, "owned", l.ownedIDs())
	})
}

func TestContainerInheritsNoHeartbeat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServers()
		l := open(t, s, withContainers(t))
		l.mustPut(healthy("a"))
		next := healthy("a")
		next.ContainerID, next.Service.Checks[0].Status = "next", ""
		l.mustPut(next)
		want(t, "catalog", s.holds(), "service a", "check container:a=passing", "check service:a=critical")
	})
}

func TestContainerIsTakenOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg, s := withContainers(t), newServers()
		l := open(t, s, cfg)
		l.mustPut(healthy("file"), healthy("http"), healthy("tried"))
		l.service(`{"Name":"http"}`)
		cfg.Set = Set{Services: []definition.Service{{Name: "file"}}}
		if err := l.Reload(&cfg.Set); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		s.deny["token:bad"] = fault.Newf(fault.Denied, "no")
		refused := &definition.Service{Name: "tried", Token: "bad", Checks: []definition.Check{{TTL: time.Minute}}}
		if l.RegisterService(t.Context(), refused, RegisterOptions{}) == nil {
			t.Fatal("registered with a bad token")
		}
		for range 2 {
			l.drop("file")
			l.drop("http")
			if got := l.owned(); !reflect.DeepEqual(got, map[string]*ContainerInstance{"tried": healthy("tried")}) {
				t.Errorf("owned: %v", got)
			}
			want(t, "catalog", s.holds(), "service file", "service http", "service tried",
				"check container:tried=passing", "check service:tried=passing")
			if c, h := count(t, cfg, containersDir), count(t, cfg, servicesDir)+count(t, cfg, "checks"); c != 1 || h != 1 {
				t.Errorf("%d files of containers, %d of the HTTP API", c, h)
			}
			l.close()
			l = open(t, s, cfg)
		}
	})
}

func TestContainerChecksChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServers()
		l := open(t, s, withContainers(t))
		l.mustPut(healthy("a"))
		l.ttl("service:a", catalog.Warning, "")
		sick := healthy("a")
		sick.Health = catalog.Critical
		l.mustPut(sick)
		want(t, "catalog", s.holds(), "service a", "check container:a=critical", "check service:a=warning")

		if err := l.DeregisterCheck(t.Context(), "container:a"); err != nil || !l.owned()["a"].Incomplete {
			t.Errorf("a missing check is not noticed: %v", err)
		}
		l.check(`{"ID":"service:a","Name":"mine","ServiceID":"a","TTL":"2h"}`)
		l.mustPut(healthy("a"))
		if l.owned()["a"].Incomplete || s.check("service:a").Name != "mine" {
			t.Errorf("the check from HTTP was replaced or does not count: %+v", s.check("service:a"))
		}
		bare := healthy("a")
		bare.Health, bare.Service.Checks = "", nil
		l.mustPut(bare)
		want(t, "catalog", s.holds(), "service a", "check service:a=warning")
	})
}

func TestContainerToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServers()
		store, _ := tokens.New(map[tokens.Kind]string{tokens.Agent: "agent", tokens.Default: "default"}, "", tokens.Never, zap.NewNop())
		l := open(t, s, withContainers(t), func(d *Deps) { d.Tokens = store })
		synctest.Wait()
		s.take()
		l.mustPut(healthy("a"))
		if err := l.Reload(&Set{ContainerToken: "own"}); err != nil {
			t.Fatal(err)
		}
		l.mustPut(healthy("b"))
		want(t, "writes", s.take(), "0s register a container:a=passing service:a=passing token:anonymous",
			"0s register b container:b=passing service:b=passing token:own")

		s.deny["secret"] = fault.Newf(fault.Denied, "no")
		for range 3 {
			errs := l.put(healthy("secret"), healthy("c"))
			if len(errs) != 1 || !errors.Is(errs["secret"], fault.Denied) {
				t.Fatal(errs)
			}
			time.Sleep(time.Minute)
		}
		want(t, "owned", l.ownedIDs(), "a", "b", "c")
		for _, line := range l.logs.All() {
			for _, field := range line.Context {
				if strings.Contains(field.String, "secret") {
					t.Errorf("the source logs a refusal, and the agent too: %v", line)
				}
			}
		}

		s.deny["token:own"] = fault.Newf(fault.Denied, "no")
		moved := healthy("a")
		moved.Service.Port = 81
		if errs := l.put(moved); len(errs) != 1 || s.service("a") != nil {
			t.Errorf("the old port stays in the catalog: %v", errs)
		}
	})
}

// TestContainerIsRefusedLater checks that a refusal is noticed although no server answered during the registration.
func TestContainerIsRefusedLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServers()
		s.deny["a"] = fault.Newf(fault.Denied, "no")
		s.fail(fault.Newf(fault.Unavailable, "no leader"))
		l := open(t, s, withContainers(t))
		l.mustPut(healthy("a"))
		s.fail(nil)
		time.Sleep(time.Minute)
		if !l.owned()["a"].Incomplete || !errors.Is(l.put(healthy("a"))["a"], fault.Denied) {
			t.Error("the refusal is not reported")
		}
	})
}
