package bridge

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/model/kv"
	"consul.internal/store/state"
	"consul.internal/test/memnet"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
)

const sourceServices = 336

// source is a mock of Consul with one instance of each service. Like Consul, it has an index for each list.
type source struct {
	mu       sync.Mutex
	indexes  map[string]uint64 // by path; 10 if missing
	changed  chan struct{}
	port     int // of all instances
	requests int
	fault    func(http.ResponseWriter, *http.Request) bool // reports whether it has answered
}

func (s *source) change(do func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	do()
	close(s.changed)
	s.changed = make(chan struct{})
}

// move changes the port of all instances, and raises the index of one list.
func (s *source) move(list string) (port int) {
	s.change(func() {
		s.port++
		port = s.port
		s.indexes[list], s.indexes["instances"] = uint64(s.port), uint64(s.port)
	})
	return port
}

func (s *source) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.requests++; s.fault != nil && s.fault(w, r) {
		return
	}
	key := r.URL.Path
	name, instance := strings.CutPrefix(key, "/v1/health/service/")
	if instance {
		key = "instances"
	}
	after, _ := strconv.ParseUint(r.FormValue("index"), 10, 64)
	ctx, cancel := context.WithTimeout(r.Context(), blockingWait)
	defer cancel()
	for max(10, s.indexes[key]) <= after && ctx.Err() == nil {
		changed := s.changed
		s.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
		}
		s.mu.Lock()
	}
	w.Header().Set("X-Consul-Index", fmt.Sprint(max(10, s.indexes[key])))
	const node = `{"Node":"old","Address":"10.0.0.1","Locality":{"Region":"eu"}}`
	switch key {
	case "/v1/status/leader":
		fmt.Fprint(w, `"10.0.0.9:8300"`)
	case "/v1/catalog/nodes":
		fmt.Fprintf(w, "[%s]", node)
	case "/v1/catalog/services":
		names := map[string]any{}
		for i := range sourceServices {
			names[fmt.Sprint("s", i)] = nil
		}
		_ = json.NewEncoder(w).Encode(names)
	case "instances":
		fmt.Fprintf(w, `[{"Node":%s,"Service":{"Service":%q,"Port":%d,"EnableTagOverride":true,"Locality":{"Zone":"a"}}}]`, node, name, s.port)
	default:
		fmt.Fprint(w, "[]")
	}
}

type lab struct {
	*Bridge
	*source
	own, into memory
	logs      *observer.ObservedLogs
}

// follow starts a source and a bridge that publishes to it, and waits until the first reads are over.
func follow(t *testing.T) *lab {
	l := &lab{own: memory{state.New(nil)}, into: memory{state.New(nil)}}
	l.source = &source{indexes: map[string]uint64{}, changed: make(chan struct{}), port: 100}
	network := memnet.New(1)
	listener, err := network.Host("10.0.0.9").Listen(t.Context(), "10.0.0.9:8500")
	if err != nil {
		t.Fatal(err)
	}
	cfg := Config{Source: Source{Addresses: []string{"http://10.0.0.9:8500"}, Publish: true, Token: "t"}, Datacenter: "old", Own: "dc1"}
	transport, err := cfg.Transport(network.Host("10.0.0.2").Dial)
	if err != nil {
		t.Fatal(err)
	}
	core, logs := observer.New(zap.InfoLevel)
	l.Bridge, l.logs = New(cfg, Deps{Own: l.own, Into: l.into, Transport: transport, Log: zap.New(core)}), logs
	server := &http.Server{Handler: l.source}
	var wg sync.WaitGroup
	wg.Go(func() { _ = server.Serve(listener) })
	wg.Go(func() { l.Follow(t.Context()) })
	wg.Go(func() { l.Publish(t.Context()) })
	t.Cleanup(func() { _ = server.Close(); wg.Wait() })
	time.Sleep(15 * time.Second)
	return l
}

// copies returns the number of imported instances that have the port.
func (l *lab) copies(port int) (n int) {
	for _, s := range l.into.Nodes()[0].Services {
		if s.Port == port {
			n++
		}
	}
	return n
}

func TestQuietSourceIsNotPolled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := follow(t)
		l.change(func() { l.requests = 0 })
		time.Sleep(2 * time.Minute)
		l.change(func() {
			if rate := l.requests / 120; rate > 10 {
				t.Errorf("%d requests a second while nothing changes", rate)
			}
		})
		for _, list := range []string{"/v1/catalog/nodes", "/v1/catalog/services", "/v1/health/state/any"} {
			for _, pause := range []time.Duration{5 * time.Second, 0} {
				time.Sleep(pause)
				l.move(list)
				time.Sleep(300 * time.Millisecond) // the next change falls between two blocking queries
				port := l.move(list)
				time.Sleep(staleAfter)
				if n := l.copies(port); n != sourceServices || l.Status().Stale {
					t.Errorf("%s: %d services are current, status %+v", list, n, l.Status())
				}
			}
		}
		time.Sleep(5 * time.Second)
		port := l.move("no list")
		time.Sleep(75 * time.Second)
		if n := l.copies(port); n != sourceServices {
			t.Errorf("%d services are current after a change that no list shows", n)
		}
	})
}

func TestPollsWithoutIndexOfChecks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := follow(t)
		l.change(func() {
			l.fault = func(w http.ResponseWriter, r *http.Request) bool {
				fails := r.URL.Path == "/v1/health/state/any"
				if fails {
					http.Error(w, "blocked", http.StatusForbidden)
				}
				return fails
			}
		})
		time.Sleep(blockingWait + 5*time.Second)
		port := l.move("no list")
		time.Sleep(staleAfter)
		if n := l.copies(port); n != sourceServices || len(l.Status().Problems) > 0 {
			t.Errorf("%d services are current, status %+v", n, l.Status())
		}
	})
}

// With discovery_max_stale, any server answers a read that does not ask for the leader.
func TestLaggingServerIsNotRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := follow(t)
		l.change(func() {
			l.fault = func(w http.ResponseWriter, r *http.Request) bool {
				lags := strings.HasPrefix(r.URL.Path, "/v1/health/service/") && !r.URL.Query().Has("leader")
				if lags {
					w.Header().Set("X-Consul-Index", "9")
					fmt.Fprint(w, "[]")
				}
				return lags
			}
		})
		port := l.move("/v1/catalog/services")
		time.Sleep(5 * time.Second)
		if n, restores := l.copies(port), l.logs.FilterMessageSnippet("backwards").Len(); n != sourceServices || restores > 0 {
			t.Errorf("%d services are current, %d restores were assumed", n, restores)
		}
	})
}

func TestCopiesKeepFields(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := follow(t)
		n, index := l.into.Nodes()[0], l.into.Index()
		if s := n.Services[0]; locality(n.Node).Region != "eu" || s.Locality == nil || s.Locality.Zone != "a" || !s.EnableTagOverride {
			t.Errorf("node %+v, service %+v", n.Node, s)
		}
		time.Sleep(2 * time.Minute)
		if l.into.Index() != index {
			t.Error("copies that have not changed are written again")
		}
		if notes := l.Status().Notes; len(notes) != 1 || !strings.Contains(notes[0], "web-1-new-dc1") {
			t.Errorf("notes %q", notes)
		}
	})
}

func TestStatus500(t *testing.T) {
	for _, c := range []struct {
		name      string
		fails     func(r *http.Request, writes int) bool
		published int
		problem   string
	}{
		{"once", func(r *http.Request, writes int) bool { return r.Method == http.MethodPut && writes == 1 }, 1, ""},
		{"for one entry", func(r *http.Request, writes int) bool { return r.Method == http.MethodPut && writes > 1 }, 0, `publishing "web" on`},
		{"for everything", func(r *http.Request, writes int) bool {
			return writes > 0 && strings.HasPrefix(r.URL.Path, "/v1/catalog/")
		},
			0, "publishing: could not update"},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, writes := follow(t), 0
				l.change(func() {
					l.fault = func(w http.ResponseWriter, r *http.Request) bool {
						if r.Method == http.MethodPut {
							writes++
						}
						fails := c.fails(r, writes)
						if fails {
							http.Error(w, "rpc error making call: EOF", http.StatusInternalServerError)
						}
						return fails
					}
				})
				if err := l.own.Transact(t.Context(), []kv.Op{
					{Node: &kv.NodeOp{Verb: kv.Set, Node: catalog.Node{Name: "web-1", Address: "10.0.0.2"}}},
					{Service: &kv.ServiceOp{Verb: kv.Set, Node: "web-1", Service: catalog.Service{ID: "web", Name: "web"}}},
				}); err != nil {
					t.Fatal(err)
				}
				l.Changed()
				time.Sleep(900 * time.Millisecond)
				s := l.Status()
				problems := strings.Join(s.Problems, "\n")
				if s.Published != c.published || !strings.Contains(problems, c.problem) || (c.problem == "" && problems != "") {
					t.Errorf("status %+v", s)
				}
			})
		})
	}
}
