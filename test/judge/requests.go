package judge

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"time"
)

// running returns the agent of a machine, or nil if it is down or frozen.
func (w *world) running(m *machine) *Agent {
	w.mu.Lock()
	defer w.mu.Unlock()
	if m.frozen {
		return nil
	}
	return m.agent
}

// request sends an HTTP request to an agent. A body other than bytes is sent as JSON.
func request(ctx context.Context, agent *Agent, token, method, path string, body any) (reply *httptest.ResponseRecorder) {
	defer func() {
		if v := recover(); v == http.ErrAbortHandler { // net/http would cut the connection
			reply.Code = http.StatusBadGateway
		} else if v != nil {
			panic(v)
		}
	}()
	data, raw := body.([]byte)
	if !raw && body != nil {
		data, _ = json.Marshal(body) // the bodies are maps of strings and numbers
	}
	r := httptest.NewRequestWithContext(ctx, method, "http://127.0.0.1"+path, bytes.NewReader(data))
	r.RemoteAddr = "127.0.0.1:1"
	if agent.branch != dc1 {
		token = localSecret(agent.branch, token)
	}
	r.Header.Set("X-Consul-Token", token)
	reply = httptest.NewRecorder()
	agent.handler.ServeHTTP(reply, r)
	return reply
}

// operate sends a request with all rights.
func (w *world) operate(ctx context.Context, m *machine, method, path string, body any) ([]byte, error) {
	return w.send(ctx, m, call{mayAll, method, path, body})
}

func (w *world) send(ctx context.Context, m *machine, c call) ([]byte, error) {
	if c.rights != mayAll && !slices.Contains(allRights(), c.rights) {
		w.fail(Failure{Simulation, fmt.Sprintf("no token has the rights %q: add them to allRights", c.rights)})
	}
	agent := w.running(m)
	if agent == nil {
		return nil, fmt.Errorf("%s does not run", m.Name)
	}
	reply := request(ctx, agent, c.rights.secret(), c.method, c.path, c.body)
	if agent.crashed.Load() {
		return nil, fmt.Errorf("%s has crashed", m.Name)
	}
	if c.path == promotePath && reply.Code/100 == 4 {
		w.count(&w.counts.Rare, rareRefused)
	}
	if reply.Code != http.StatusOK {
		return nil, fmt.Errorf("%s %s at %s: %d %s", c.method, c.path, m.Name, reply.Code, reply.Body)
	}
	return reply.Body.Bytes(), nil
}

// patience is how long the world waits for something that must succeed without faults. It covers the
// longest backoff of TCP after a cut.
const patience = 2 * time.Minute

// await repeats try until it succeeds, and ends the run if it does not.
func (w *world) await(try func() error) { w.by(Progress, w.now()+patience, try) }

// by repeats try until it succeeds. A promise is broken if it still fails at a deadline.
func (w *world) by(p Promise, deadline time.Duration, try func() error) {
	for {
		late, err := w.now() > deadline, try()
		if err == nil {
			return
		}
		if late {
			w.abort(p, "%v", err)
		}
		time.Sleep(500 * time.Millisecond)
	}
}

// during repeats check for some time, and at least once. A promise is broken as soon as it fails.
func (w *world) during(p Promise, d time.Duration, check func() error) {
	for end := w.now() + d; ; time.Sleep(min(500*time.Millisecond, end-w.now())) {
		if err := check(); err != nil {
			w.abort(p, "%v", err)
		}
		if w.now() >= end {
			return
		}
	}
}

// must repeats a request until it succeeds.
func (w *world) must(m *machine, method, path string, body any) (reply []byte) {
	w.await(func() (err error) {
		reply, err = w.operate(w.t.Context(), m, method, path, body)
		return err
	})
	return reply
}
