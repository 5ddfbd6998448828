package agent

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"consul.internal/model/catalog"
	"consul.internal/model/definition"
)

// TestCompareKeepsNewTags checks that with EnableTagOverride the catalog's tags win,
// except over a definition that has changed since the last synchronisation.
func TestCompareKeepsNewTags(t *testing.T) {
	s := newState(&catalog.Node{Name: "n"}, 0, func(int64) int64 { return 0 }, func() {})
	svc := func(tag string) *catalog.Service {
		return &catalog.Service{ID: "w", Name: "w", Tags: []string{tag}, EnableTagOverride: true}
	}
	tags := func() string {
		e, _ := s.service("w")
		return e.service.Tags[0]
	}
	push := func() {
		jobs, _ := s.jobs()
		for _, j := range jobs {
			s.done(j, false)
		}
	}
	s.apply(change{from: fromAPI, service: &servicePlan{service: svc("old")}})
	push()
	s.apply(change{from: fromAPI, service: &servicePlan{service: svc("new")}})
	s.compare(&catalog.Node{Name: "n"}, []*catalog.Service{svc("old")}, nil) // read before the change was sent
	if jobs, _ := s.jobs(); tags() != "new" || len(jobs) == 0 {
		t.Errorf("tags %s, %d jobs: the change is lost", tags(), len(jobs))
	}
	push()
	s.compare(&catalog.Node{Name: "n"}, []*catalog.Service{svc("operator")}, nil)
	if tags() != "operator" {
		t.Errorf("tags %s: the catalog's are not taken over", tags())
	}
}

// TestDamagedServiceKeepsItsChecks checks that the checks of a service whose file is
// unreadable for a while are kept, so that the service does not return without them.
func TestDamagedServiceKeepsItsChecks(t *testing.T) {
	dir := t.TempDir()
	open := func() *Local {
		t.Helper()
		l, err := New(Config{NodeName: "n", Address: "10.0.0.1", DataDir: dir}, withStubs(Deps{Caller: noServers{}}))
		if err != nil {
			t.Fatal(err)
		}
		if err := l.Open(t.Context()); err != nil {
			t.Fatal(err)
		}
		return l
	}
	shut := func(l *Local) {
		t.Helper()
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
	}
	l := open()
	def, err := definition.DecodeService(strings.NewReader(`{"Name":"web","Port":1,"Check":{"TTL":"1h"}}`))
	if err != nil {
		t.Fatal(err)
	}
	gone, cancel := context.WithCancel(t.Context())
	cancel() // do not wait for the servers
	if err := l.RegisterService(gone, def, RegisterOptions{}); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, "services", fileName("web"))
	shut(l)
	good, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for _, content := range [][]byte{[]byte("x"), nil} {
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
		l = open()
		if len(l.Services()) != 0 || len(l.Checks()) != 0 {
			t.Errorf("of a damaged file: %v %v", l.Services(), l.Checks())
		}
		shut(l)
	}
	if err := os.WriteFile(path, good, 0o600); err != nil {
		t.Fatal(err)
	}
	l = open()
	if l.Services()["web"] == nil || l.Checks()["service:web"] == nil {
		t.Errorf("after the repair: %v %v", l.Services(), l.Checks())
	}
	shut(l)
}

// noServers is a Caller without servers.
type noServers struct{}

func (noServers) Call(context.Context, string, any, any) error { return errors.New("nobody is there") }

// TestChecksByService compares byService with checks after random changes.
func TestChecksByService(t *testing.T) {
	l := open(t, newServers(), testConfig())
	look := func() {
		t.Helper()
		s, n := l.state, 0
		for service, of := range s.byService {
			for id, e := range of {
				n++
				if s.checks[id] != e || e.check.ServiceID != service {
					t.Errorf("%s of %s is not what the state has", id, service)
				}
			}
		}
		if n != len(s.checks) {
			t.Errorf("%d checks are listed, there are %d", n, len(s.checks))
		}
	}
	l.service(`{"Name":"a","Check":{"TTL":"1h"}}`)
	l.service(`{"Name":"b","Checks":[{"TTL":"1h"},{"TTL":"1h","CheckID":"x"}]}`)
	l.check(`{"Name":"n","TTL":"1h"}`)
	look()
	l.service(`{"Name":"a","Check":{"TTL":"1h","CheckID":"x"}}`) // the check x belongs to b
	l.check(`{"Name":"n","TTL":"1h","ServiceID":"b"}`)
	look()
	for _, id := range []string{"b", "a"} {
		if err := l.DeregisterService(t.Context(), id); err != nil {
			t.Fatal(err)
		}
		look()
	}
}
