package judge

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"consul.internal/test/judge/model"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

// This file checks in every plan that no server refuses another one, stops or gives way without cause.
//
// The only causes are a second history and a peers.json. A step that makes one opens a permit for its datacenter, and closes it
// before it ends. Within a permit, only the servers that the step lists may give way (G16). The judge reads the agents' logs and
// disks, because a question to the servers could itself start or end an alarm.

// diskPause is the time between two looks at the servers' disks.
const diskPause = time.Second

// alarm is something that a server does only because of another history.
type alarm struct {
	text string // for the failure
	// drops is set if the server gives way.
	drops bool
	// line is a part of the log line that shows the alarm, and files is a pattern below the data directory. Both are optional.
	line, files string
}

func alarms() []alarm {
	return []alarm{
		{text: "refuses another server", line: "different history"},
		{text: "has stopped", files: "raft/stopped"},
		{text: "gives way", drops: true, line: "drops committed log entries", files: savedHistories},
	}
}

// savedHistories matches the files in which a server has saved a history that it has dropped.
const savedHistories = "dropped-history-*.snap"

// stillness has the open permits, and the alarms that none has covered. It has its own mutex, because agents log under their locks.
type stillness struct {
	mu       sync.Mutex
	permits  [model.Datacenters]*permit
	breaches map[Promise]breach // the first of each promise
}

// permit allows the servers of one datacenter to refuse each other and to stop.
type permit struct {
	*world
	dc     model.Datacenter
	losers []*machine // may also give way; the mutex of stillness guards it
}

// breach is an alarm without a permit.
type breach struct {
	at   time.Duration
	text string
}

// permitAlarms opens the permit of a datacenter.
func (w *world) permitAlarms(dc model.Datacenter) *permit {
	w.stillness.mu.Lock()
	defer w.stillness.mu.Unlock()
	w.stillness.permits[dc] = &permit{world: w, dc: dc}
	return w.stillness.permits[dc]
}

// mayGiveWay allows a server to save and drop its history from now on.
func (p *permit) mayGiveWay(m *machine) {
	p.stillness.mu.Lock()
	defer p.stillness.mu.Unlock()
	p.losers = append(p.losers, m)
}

// end waits until the datacenter's servers report nothing more, and closes the permit.
func (p *permit) end() {
	p.by(Stillness, p.now()+recoveryLimit, func() error { return p.hasOneHistory(p.dc) })
	p.stillness.mu.Lock()
	defer p.stillness.mu.Unlock()
	p.stillness.permits[p.dc] = nil
}

// hasOneHistory returns an error while a server of a datacenter reports a second history, or its disk shows an alarm.
func (w *world) hasOneHistory(dc model.Datacenter) error {
	servers := w.servers(dc)
	if reports := servers[0].agent.Store.Forks().Reports(w.t.Context()); len(reports) > 0 {
		return fmt.Errorf("%s reports a second history: %+v", servers[0], reports)
	}
	for _, m := range servers {
		if found := alarmsOnDisk(w.dataDir(m)); len(found) > 0 {
			return fmt.Errorf("%s has the file %s", m, found[0].files)
		}
	}
	return nil
}

func alarmsOnDisk(dataDir string) []alarm {
	return slices.DeleteFunc(alarms(), func(a alarm) bool { return a.files == "" || len(filesIn(dataDir, a.files)) == 0 })
}

// filesIn returns the paths below a directory that match a valid pattern.
func filesIn(dir, pattern string) []string {
	found, _ := filepath.Glob(filepath.Join(dir, pattern))
	return found
}

// hasFile reports whether a path exists below a machine's data directory.
func (w *world) hasFile(m *machine, path string) bool {
	_, err := os.Stat(filepath.Join(w.dataDir(m), path))
	return err == nil
}

// agentLog returns the logger of a machine's agent, in which the judge looks for alarms.
func (w *world) agentLog(m *machine) *zap.Logger {
	return w.log.Named(m.Name).WithOptions(zap.Hooks(func(e zapcore.Entry) error {
		if e.Level < zap.WarnLevel {
			return nil
		}
		if strings.HasPrefix(e.Message, lostLine) {
			w.losses.Add(1)
		}
		for _, a := range alarms() {
			if a.line != "" && strings.Contains(e.Message, a.line) {
				w.noteAlarm(m, a)
			}
		}
		return nil
	}))
}

// watchDisks looks for alarms on the disks of the running servers until ctx is done.
func (w *world) watchDisks(ctx context.Context) {
	for w.rest(ctx, diskPause) {
		w.mu.Lock()
		for _, m := range slices.Concat(w.machines, w.beside) {
			if m.agent == nil || m.agent.Store == nil {
				continue
			}
			for _, a := range alarmsOnDisk(w.dataDir(m)) {
				w.noteAlarm(m, a)
			}
		}
		w.mu.Unlock()
	}
}

// noteAlarm records an alarm, unless a permit covers it.
func (w *world) noteAlarm(m *machine, a alarm) {
	s := &w.stillness
	s.mu.Lock()
	defer s.mu.Unlock()
	broken, reason := Stillness, "no step has made a second history or left a peers.json"
	if p := s.permits[m.DC]; p != nil {
		if !a.drops || slices.Contains(p.losers, m) {
			return
		}
		broken, reason = G16, "no majority holds another history, and no operator has asked for that"
	}
	if _, known := s.breaches[broken]; !known {
		s.breaches[broken] = breach{w.now(), fmt.Sprintf("%s %s, although %s", m, a.text, reason)}
	}
}

// judgeAlarms turns the alarms without a permit into failures.
func (w *world) judgeAlarms() {
	for _, p := range []Promise{G16, Stillness} {
		w.stillness.mu.Lock()
		b, broken := w.stillness.breaches[p]
		w.stillness.mu.Unlock()
		if broken {
			w.fail(Failure{p, fmt.Sprintf("at %s: %s\n%s", model.Clock(b.at), b.text, w.timeline(nil, b.at-2*timelineLength, b.at))})
		}
	}
}
