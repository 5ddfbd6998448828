package containers

import (
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/agent"
)

// breakInspections makes the list succeed and the inspection of each named container fail.
func (m *mock) breakInspections(names ...string) {
	for _, name := range names {
		m.broken["/containers/id-"+name+"/json"] = say("{}")
	}
}

// TestEventsApplyWithoutAnswers checks an engine that still sends events while it answers no request, as at its shutdown.
func TestEventsApplyWithoutAnswers(t *testing.T) {
	names := []string{"dead", "killed", "paused", "quiet", "sick", "stopped"}
	for name, breakEngine := range map[string]func(*mock){
		"refused":     func(m *mock) { m.down = true },
		"list hangs":  func(m *mock) { m.broken["/containers/json"] = hang },
		"list fails":  func(m *mock) { m.broken["/containers/json"] = http.NotFound },
		"inspections": func(m *mock) { m.breakInspections(names...) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newMock(t)
				for _, name := range names {
					m.start(name, web)
				}
				m.open().do(func() { breakEngine(m) })
				m.emit("kill", "killed", "15")
				m.emit("kill", "quiet", "1")
				m.emit("die", "dead", "")
				m.emit("kill", "stopped", "15")
				m.emit("stop", "stopped", "")
				m.emit("pause", "paused", "")
				m.emit("health_status: unhealthy", "sick", "")
				m.pass(time.Second)
				m.want("after the events", "quiet", "sick critical")
				m.emit("die", "killed", "")
				m.emit("start", "dead", "")
				m.emit("health_status: healthy", "sick", "")
				m.pass(time.Hour)
				m.want("later", "quiet", "sick passing")
				if s := m.source.Status(); s.Removed != 4 {
					t.Errorf("Status() = %+v, want 4 removed", s)
				}
				m.start("killed", web)
				m.start("stopped", web)
				m.setDown(false)
				m.do(func() { clear(m.broken) })
				m.pass(compareTimeout + compareEvery)
				m.want("when the engine shows them as running", names...)
			})
		})
	}
}

// TestEventsApplyToSavedInstances checks an agent that has not read the containers since its start.
func TestEventsApplyToSavedInstances(t *testing.T) {
	for name, breakEngine := range map[string]func(*mock){
		"list":        func(m *mock) { m.broken["/containers/json"] = http.NotFound },
		"inspections": func(m *mock) { m.breakInspections("a", "b", "c") },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newMock(t)
				for _, name := range []string{"a", "b", "c"} {
					m.start(name, web)
					m.owned[name] = &agent.ContainerInstance{ContainerID: "id-" + name, ContainerName: name, Health: "passing"}
				}
				breakEngine(m)
				m.open().emit("die", "a", "")
				m.emit("health_status: unhealthy", "b", "")
				m.want("after the events", "b critical", "c passing")
			})
		})
	}
}

// TestOvertakenInspectionKeepsReport checks that a reply from before a container's end does not bring it back.
func TestOvertakenInspectionKeepsReport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMock(t)
		m.start("a", web)
		m.open().do(func() {
			m.broken["/containers/id-a/json"] = func(w http.ResponseWriter, r *http.Request) {
				m.do(func() { clear(m.broken) })
				time.Sleep(4 * compareGap)
				m.ServeHTTP(w, r)
			}
		})
		m.emit("rename", "a", "")
		m.do(func() { m.down = true })
		m.emit("die", "a", "")
		m.pass(time.Minute)
		m.want("after the reply")
	})
}
