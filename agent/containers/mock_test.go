package containers

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"consul.internal/agent"
	"consul.internal/internal/reconcile"
)

// mock is an engine in memory, and the target of a Source that follows it.
type mock struct {
	t      *testing.T
	source *Source
	logs   *observer.ObservedLogs
	conns  chan net.Conn
	closed chan struct{}

	mu         sync.Mutex
	containers map[string]*fixture
	past       map[int64]string            // events that a new stream can ask for, by their second
	broken     map[string]http.HandlerFunc // by path
	down       bool
	streams    map[chan string]bool
	inspected  int
	owned      map[string]*agent.ContainerInstance
}

// newMock returns an engine without containers. The Source is not open yet.
func newMock(t *testing.T) *mock {
	core, logs := observer.New(zap.WarnLevel)
	m := &mock{
		t: t, logs: logs, conns: make(chan net.Conn), closed: make(chan struct{}), containers: map[string]*fixture{},
		past:   map[int64]string{},
		broken: map[string]http.HandlerFunc{}, streams: map[chan string]bool{}, owned: map[string]*agent.ContainerInstance{},
	}
	server := &http.Server{Handler: m}
	go server.Serve(m)
	cfg := testConfig()
	cfg.File = filepath.Join(t.TempDir(), "containers.json")
	m.source = New(cfg, Deps{Target: m, Dial: m.dial, Logger: zap.New(core)})
	t.Cleanup(func() {
		m.source.Close()
		server.Close()
	})
	return m
}

func (m *mock) open() *mock {
	if err := m.source.Open(m.t.Context()); err != nil {
		m.t.Fatal(err)
	}
	m.pass(time.Second)
	return m
}

// restart closes the Source, calls meanwhile, and opens another with the same file.
func (m *mock) restart(meanwhile func()) {
	m.source.Close()
	m.pass(time.Second)
	meanwhile()
	m.source = New(m.source.cfg, Deps{Target: m, Dial: m.dial, Logger: m.source.log})
	m.open()
}

func (m *mock) pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func (m *mock) do(f func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f()
}

func (m *mock) Addr() net.Addr { return &net.UnixAddr{} }

func (m *mock) Close() error {
	close(m.closed)
	return nil
}

func (m *mock) Accept() (net.Conn, error) {
	select {
	case conn := <-m.conns:
		return conn, nil
	case <-m.closed:
		return nil, net.ErrClosed
	}
}

func (m *mock) dial(context.Context, string, string) (net.Conn, error) {
	var down bool
	m.do(func() { down = m.down })
	if down {
		return nil, syscall.ECONNREFUSED
	}
	client, server := net.Pipe()
	select {
	case m.conns <- server:
		return client, nil
	case <-m.closed:
		return nil, net.ErrClosed
	}
}

func (m *mock) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodGet {
		m.t.Errorf("the mock received %s %s, want only GET requests", r.Method, r.URL)
	}
	var broken http.HandlerFunc
	var reply []byte
	m.do(func() {
		if broken = m.broken[r.URL.Path]; broken == nil {
			reply, _ = json.Marshal(m.answer(strings.Split(r.URL.Path, "/")[1:]))
		}
	})
	switch {
	case broken != nil:
		broken(w, r)
	case r.URL.Path == "/events":
		m.serveEvents(w, r)
	case string(reply) == "null":
		http.NotFound(w, r)
	default:
		w.Write(reply)
	}
}

func (m *mock) answer(path []string) any {
	all := []listEntry{}
	for _, c := range m.containers {
		all = append(all, listEntry{c.ID, []string{c.Name}})
		switch {
		case len(path) == 3 && path[1] == c.ID:
			m.inspected++
			return c
		case len(path) == 3 && path[1] == c.Image:
			return map[string]any{"Config": c.image}
		}
	}
	if len(path) == 2 {
		return all
	}
	return nil
}

func (m *mock) serveEvents(w http.ResponseWriter, r *http.Request) {
	lines := make(chan string, 100)
	m.do(func() { m.streams[lines] = true })
	defer m.do(func() { delete(m.streams, lines) })
	since, _ := strconv.ParseInt(r.FormValue("since"), 10, 64)
	m.do(func() {
		for _, second := range slices.Sorted(maps.Keys(m.past)) {
			if second >= since {
				lines <- m.past[second]
			}
		}
	})
	for {
		w.(http.Flusher).Flush()
		select {
		case line, ok := <-lines:
			if !ok {
				return
			}
			fmt.Fprintln(w, line)
		case <-r.Context().Done():
			return
		}
	}
}

// setDown stops or starts the engine's API. The containers go on running.
func (m *mock) setDown(down bool) {
	m.do(func() {
		m.down = down
		for lines := range m.streams {
			close(lines)
		}
		clear(m.streams)
	})
}

// start adds a container without an event.
func (m *mock) start(name, words string) {
	c := run(strings.Fields(words)...)
	c.ID, c.Name, c.Image, c.State.StartedAt = "id-"+name, "/"+name, "image-"+name, time.Now()
	m.do(func() { m.containers[name] = c })
}

// end removes a container without an event.
func (m *mock) end(name string) { m.do(func() { delete(m.containers, name) }) }

// emit sends an event, and lets the time of two comparisons pass.
func (m *mock) emit(action, name, signal string) {
	m.send(eventLine(action, name, signal))
}

// record keeps an event for later streams, and lets a few seconds pass.
func (m *mock) record(action, name, signal string) {
	m.do(func() { m.past[time.Now().Unix()] = eventLine(action, name, signal) })
	m.pass(3 * time.Second)
}

func eventLine(action, name, signal string) string {
	return fmt.Sprintf(`{"Action":%q,"Actor":{"ID":"id-%s","Attributes":{"signal":%q}},"timeNano":%d}`,
		action, name, signal, time.Now().UnixNano())
}

func (m *mock) send(line string) {
	m.do(func() {
		for lines := range m.streams {
			lines <- line
		}
	})
	m.pass(2 * compareGap)
}

func (m *mock) Owned(context.Context) (owned map[string]*agent.ContainerInstance, err error) {
	m.do(func() { owned = maps.Clone(m.owned) })
	return owned, nil
}

func (m *mock) Apply(_ context.Context, changes []reconcile.Change[string, *agent.ContainerInstance]) map[string]error {
	m.do(func() {
		for _, c := range changes {
			m.owned[c.Key] = c.Value
			if c.Remove {
				delete(m.owned, c.Key)
			}
		}
	})
	return nil
}

// want checks the names of the containers that have instances, each followed by its health.
func (m *mock) want(when string, names ...string) {
	m.t.Helper()
	var got []string
	m.do(func() {
		for _, in := range m.owned {
			got = append(got, strings.TrimSpace(in.ContainerName+" "+string(in.Health)))
		}
	})
	if slices.Sort(got); !slices.Equal(got, names) {
		m.t.Errorf("%s: registered are %q, want %q", when, got, names)
	}
}

// wantLines checks that there was one warning for each of texts since the last call.
func (m *mock) wantLines(texts ...string) {
	m.t.Helper()
	var got []string
	for _, line := range m.logs.TakeAll() {
		got = append(got, fmt.Sprint(line.Message, line.ContextMap()))
	}
	all := strings.Join(got, "\n")
	if len(got) != len(texts) || slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(all, text) }) {
		m.t.Errorf("logged:\n%s\nwant one line for each of %q", all, texts)
	}
}
