package agent

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/definition"
)

// runningSidecars is a Proxy, and a Caller without servers.
type runningSidecars map[string]string

func (r runningSidecars) Set(svc *catalog.Service, local definition.Sidecar, _ func() string) {
	r[svc.ID] = fmt.Sprint(svc.Port, local.User)
}
func (r runningSidecars) Remove(id string) { delete(r, id) }
func (runningSidecars) Call(context.Context, string, any, any) error {
	return fault.Newf(fault.NoLeader, "No cluster leader")
}

func TestSidecarLife(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ok := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		def := func(name, user string) definition.Service {
			s, err := definition.DecodeService(strings.NewReader(`{"Name":"` + name +
				`","Connect":{"User":"` + user + `","SidecarService":{"Check":{"TTL":"1h"}}}}`))
			ok(err)
			return *s
		}
		cfg, running := DefaultConfig(), runningSidecars{}
		cfg.NodeName, cfg.Address, cfg.DataDir, cfg.SidecarPorts = "n", "192.0.2.1", t.TempDir(), PortRange{1, 3}
		open := func(services ...definition.Service) *Local {
			clear(running)
			cfg.Set.Services = services
			l, err := New(cfg, withStubs(Deps{Caller: running}))
			ok(err)
			l.UseProxy(running)
			ok(l.Open(t.Context()))
			t.Cleanup(func() { _ = l.Close() })
			return l
		}
		expect := func(want string) {
			t.Helper()
			if got := strings.ReplaceAll(fmt.Sprint(running), definition.SidecarSuffix, ""); got != "map["+want+"]" {
				t.Fatalf("%s, want %s", got, want)
			}
		}
		l := open(def("b", ""))
		ok(l.RegisterService(t.Context(), new(def("c", "")), RegisterOptions{}))
		if l.Reload(&Set{Services: []definition.Service{def("b", ""), def("x", ""), def("y", "")}}) == nil ||
			l.RegisterService(t.Context(), new(def("c", "root")), RegisterOptions{}) == nil {
			t.Error("a fourth sidecar, or a user over HTTP, was accepted")
		}
		ok(l.Reload(&Set{Services: []definition.Service{def("a", ""), def("b", "bob")}}))
		expect("a:3 b:1bob c:2")
		ok(l.Close())
		l = open(def("a", ""), def("b", "bob"))
		expect("a:3 b:1bob c:2")
		ok(l.DeregisterService(t.Context(), "c"))
		ok(l.Reload(&Set{Services: []definition.Service{{Name: "a"}, def("d", "")}}))
		expect("d:2")
	})
}

func TestExposedChecks(t *testing.T) {
	s, err := definition.DecodeService(strings.NewReader(`{"Name":"a","Checks":[{"TTL":"1h"},{"HTTP":"http://localhost:81/up?x","Interval":"1s"}],
		"Connect":{"SidecarService":{"Proxy":{"Expose":{"Checks":true,"Paths":[{"Path":"/m","ListenerPort":21500}]}}}}}`))
	if err != nil {
		t.Fatal(err)
	}
	plan, err := new(DefaultConfig()).plan(&Set{Services: []definition.Service{*s}}, &ports{files: new(files)})
	if err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprint(plan.services[0].checks[1].check.ExposedPort, plan.services[1].sidecar.Checks); got != "21501 [{/up 21501 localhost:81 false true}]" {
		t.Error(got)
	}
}

// openWithSidecars opens an agent without servers and registers services in it. proxy may be nil.
func openWithSidecars(t *testing.T, dir string, scripts bool, proxy Proxy, services ...string) *Local {
	cfg := DefaultConfig()
	cfg.NodeName, cfg.Address, cfg.DataDir, cfg.EnableScriptChecks = "n", "192.0.2.1", dir, scripts
	l, err := New(cfg, withStubs(Deps{Caller: runningSidecars{}}))
	if err == nil {
		l.UseProxy(proxy)
		err = l.Open(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	for _, text := range services {
		s, err := definition.DecodeService(strings.NewReader(text))
		if err == nil {
			err = l.RegisterService(t.Context(), s, RegisterOptions{})
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return l
}

func TestSavedSidecarWithASocket(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		_ = openWithSidecars(t, dir, false, nil, `{"Name":"a","SocketPath":"`+dir+`/s","Connect":{"SidecarService":{"Check":{"TTL":"1h"}}}}`).Close()
		for _, scripts := range []bool{false, true} {
			running := runningSidecars{}
			l := openWithSidecars(t, dir, scripts, running)
			if (len(running) == 1) != scripts {
				t.Errorf("with enable_script_checks = %t the proxy runs %v", scripts, running)
			}
			_ = l.Close()
		}
	})
}

func TestPortOfAnExposedPathIsNotAssigned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := openWithSidecars(t, t.TempDir(), false, nil,
			`{"Name":"a","Connect":{"SidecarService":{"Check":{"TTL":"1h"},"Proxy":{"Expose":{"Paths":[{"Path":"/m","ListenerPort":21500}]}}}}}`)
		if port, err := l.reg.ports.take("b-sidecar-proxy", "service:b", l.cfg.ExposePorts, namedPorts()); port != 21501 {
			t.Errorf("got port %d and error %v, want 21501", port, err)
		}
	})
}
