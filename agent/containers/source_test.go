package containers

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/agent"
)

func hang(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }

func say(text string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, text) }
}

func TestFollowsEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMock(t)
		m.start("a", web)
		m.start("plain", "p:1:80/tcp")
		m.open().want("at the start", "a")
		m.do(func() { m.inspected = 0 }) // the first stream of events may have caused a second round
		m.start("b", web)
		m.emit("start", "b", "")
		m.want("after a start", "a", "b")
		m.emit("exec_start: true", "a", "")
		m.do(func() {
			if m.inspected != 1 {
				t.Errorf("%d inspections for one new container", m.inspected)
			}
		})
		for _, step := range [][2]string{{"starting", "b critical"}, {"healthy", "b passing"}, {"unhealthy", "b critical"}} {
			m.do(func() { m.containers["b"].State.Health.Status = step[0] })
			m.emit("health_status: "+step[0], "b", "")
			m.want(step[0], "a", step[1])
		}
		m.end("b")
		m.emit("die", "b", "")
		m.want("after an exit", "a")
		m.do(func() { m.containers["a"].State.Paused = true })
		m.emit("pause", "a", "")
		m.want("while paused")
		m.wantLines()
	})
}

func TestStopSignal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMock(t)
		m.start("a", web)
		m.start("nginx", web)
		m.containers["nginx"].Config.StopSignal, m.containers["nginx"].Config.StopTimeout = "SIGQUIT", new(600)
		m.open()
		m.emit("kill", "a", "1")
		m.emit("kill", "a", "") // Podman names no signal
		m.emit("kill", "nginx", "15")
		m.want("after other signals", "a", "nginx")
		m.emit("kill", "a", "15")
		m.emit("kill", "nginx", "3")
		m.want("while they stop")
		m.start("a", web)
		m.emit("start", "a", "")
		m.want("after a restart", "a")
		m.pass(10 * time.Minute)
		m.want("within the stop timeout", "a")
		m.wantLines()
		m.pass(time.Hour)
		m.want("having survived the signal", "a")
		m.wantLines("still runs after its stop signal")
	})
}

func TestMissedEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMock(t)
		m.start("a", web)
		m.start("b", web)
		m.open()
		m.end("a")
		m.start("c", web)
		m.do(func() { m.containers["b"].State.Health.Status = "unhealthy" })
		m.pass(compareEvery)
		m.want("without events", "b critical", "c")
		for _, step := range [][3]string{{"not JSON", "healthy", "b passing"}, {strings.Repeat("x", maxEvent+1), "unhealthy", "b critical"}} {
			m.do(func() { m.containers["b"].State.Health.Status = step[1] })
			m.send(step[0])
			m.pass(time.Second)
			m.want("after an unreadable event", step[2], "c")
		}
		m.wantLines()
	})
}

func TestEngineRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMock(t)
		m.start("a", web)
		m.start("b", web)
		m.open().setDown(true)
		m.end("a")
		m.start("c", web)
		m.pass(time.Hour)
		m.want("while the engine is down", "a", "b")
		m.wantLines("/run/engine.sock")
		if m.source.Status().Error == "" {
			t.Error("the status has no error")
		}
		m.setDown(false)
		m.pass(lastRedial + 2*compareGap)
		m.want("after its start", "b", "c")
		if s := m.source.Status(); s.Error != "" || s.Written != 3 || s.Removed != 1 {
			t.Errorf("Status() = %+v, want 3 written, 1 removed and no error", s)
		}
	})
}

func TestBadList(t *testing.T) {
	for name, reply := range map[string]http.HandlerFunc{
		"hangs": hang, "null": say("null"), "cut off": say(`[{"Id":"id-a"}`), "an object": say("{}"), "not found": http.NotFound,
		"too many": say("[" + strings.Repeat("{},", maxContainers) + "{}]"),
		"redirect": http.RedirectHandler("/empty", http.StatusFound).ServeHTTP,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newMock(t)
				m.owned["saved"] = &agent.ContainerInstance{ContainerName: "saved"}
				m.broken["/containers/json"], m.broken["/empty"] = reply, say("[]")
				m.open().pass(2 * time.Minute)
				m.want("without a list", "saved")
				m.wantLines("/run/engine.sock")
			})
		})
	}
}

func TestEndlessReply(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMock(t)
		m.broken["/containers/json"] = func(w http.ResponseWriter, _ *http.Request) {
			_, err := io.WriteString(w, `["`)
			for more := strings.Repeat("x", 1<<20); err == nil; {
				_, err = io.WriteString(w, more)
			}
		}
		if _, err := m.source.engine.list(t.Context()); err == nil || !strings.Contains(err.Error(), "larger than 16 MiB") {
			t.Error(err)
		}
	})
}

func TestUnreadableContainer(t *testing.T) {
	for name, c := range map[string]struct {
		path  string
		reply http.HandlerFunc
	}{
		"hangs": {"/containers/id-a/json", hang}, "empty": {"/containers/id-a/json", say("{}")},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newMock(t)
				m.owned["saved"] = &agent.ContainerInstance{ContainerID: "id-a", ContainerName: "a", Health: "warning"}
				m.start("a", web)
				m.start("b", web)
				m.broken[c.path] = c.reply
				m.open().pass(inspectTimeout)
				m.want("at the start", "a warning", "b")
				m.do(func() { clear(m.broken) })
				m.pass(2 * inspectTimeout)
				m.want("after a retry", "a", "b")
				m.wantLines("container a")
				m.do(func() { m.broken[c.path] = c.reply })
				m.pass(5 * time.Minute)
				m.want("later", "a", "b")
				m.wantLines("container a")
			})
		})
	}
}

func TestEventsAreRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMock(t)
		m.broken["/events"] = http.NotFound
		m.open().start("a", web)
		m.pass(compareEvery)
		m.want("without events", "a")
		m.wantLines("allow GET /events")
	})
}

func TestBadContainers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMock(t)
		m.start("older", web+"ID=one")
		m.start("name", "NAME=a_b p:1:80/tcp")
		m.start("port", "0_NAME=web p:1:80/tcp")
		m.start("image", "i:NAME=db p:1:80/tcp")
		m.start("good", web)
		m.open().start("newer", web+"ID=One")
		m.pass(time.Hour)
		m.want("with bad labels", "good", "older")
		m.wantLines("container name", "container port", "container image", `the container older already has the service ID "One"`)
		if s := m.source.Status(); s.Troubled != 4 || s.Written != 2 {
			t.Errorf("Status() = %+v, want 4 troubled and 2 written", s)
		}
		m.end("older")
		m.emit("die", "older", "")
		m.want("when the ID is free", "good", "newer")
	})
}

// TestEventDuringInspection checks that a reply which an event has overtaken is not reused.
func TestEventDuringInspection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMock(t)
		m.start("a", web)
		m.broken["/containers/id-a/json"] = func(w http.ResponseWriter, r *http.Request) {
			time.Sleep(2 * time.Second)
			say(`{"Id":"id-a","State":{"Running":false}}`)(w, r)
		}
		m.open().do(func() { clear(m.broken) })
		m.emit("start", "a", "")
		m.pass(2 * time.Second)
		m.want("after the event", "a")
	})
}

func TestTooManyInstances(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, words := newMock(t), "NAME=web"
		for port := range maxPorts {
			words += fmt.Sprintf(" p:%d:%[1]d/tcp", port+1)
		}
		for i := range maxInstances / maxPorts {
			m.start(fmt.Sprint("c", i), words)
		}
		m.open().start("last", web)
		m.emit("start", "last", "")
		m.wantLines("container last")
		if n := m.source.Status().Entries; n != maxInstances {
			t.Errorf("%d instances", n)
		}
	})
}

func TestHealthIsStoredAfterItsEvent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMock(t)
		m.start("a", web)
		m.open().emit("health_status", "a", "")
		m.do(func() { m.containers["a"].State.Health.Status = "unhealthy" })
		m.pass(healthDelay)
		m.want("after the delay", "a critical")
		m.do(func() { m.inspected = 0 })
		m.pass(compareEvery / 2)
		m.do(func() {
			if m.inspected != 0 {
				t.Errorf("%d further inspections", m.inspected)
			}
		})
	})
}
