package agent

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/model/definition"
	"consul.internal/test/harness"
)

var (
	modelSeed  = flag.Uint64("model.seed", 1, "first seed of TestRegistrationModel")
	modelSeeds = flag.Uint64("model.seeds", 0, "number of seeds of TestRegistrationModel; 0 selects a quick run")
)

// TestRegistrationModel draws registrations, reloads, restarts, results and waits. After each step, the agent and the catalog must
// agree with the rules. In no commit between two steps may an instance enter or leave DNS, or a session end, without a reason.
func TestRegistrationModel(t *testing.T) {
	seeds := *modelSeeds
	if seeds == 0 {
		seeds = harness.Size[uint64](20, 60)
	}
	for seed := *modelSeed; seed < *modelSeed+seeds; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, seed)
				for range 80 {
					w.step()
				}
			})
		})
	}
}

// drafts are the definitions of one source: the files, or the programs.
type drafts struct {
	services map[string][]draft
	alone    map[string]draft // standalone checks
}

func serviceFrom(id string, list []draft) definition.Service {
	def := definition.Service{ID: id, Name: id}
	for _, d := range list {
		d.service = ""
		def.Checks = append(def.Checks, d.definition())
	}
	return def
}

func (f *drafts) set() (set Set) {
	for _, id := range slices.Sorted(maps.Keys(f.services)) {
		set.Services = append(set.Services, serviceFrom(id, f.services[id]))
	}
	for _, id := range slices.Sorted(maps.Keys(f.alone)) {
		set.Checks = append(set.Checks, f.alone[id].definition())
	}
	return set
}

// world is an agent with its servers, the targets of its checks, and the model.
type world struct {
	t       *testing.T
	random  *rand.Rand
	cfg     Config
	agent   *testLocal
	servers *servers
	targets targets
	rules   rules

	files, programs drafts
	serial          int
	steps           []string
	seen            []map[string]bool // the instances in DNS after each commit of this step; guarded by servers.mu
}

func newWorld(t *testing.T, seed uint64) *world {
	w := &world{
		t: t, random: rand.New(rand.NewPCG(seed, 0)), cfg: persistent(t), servers: newServers(),
		rules:    rules{services: map[string]origin{}, checks: map[string]*expected{}, started: time.Now()},
		files:    drafts{map[string][]draft{}, map[string]draft{}},
		programs: drafts{map[string][]draft{}, map[string]draft{}},
	}
	w.servers.committed = func() { w.seen = append(w.seen, w.servers.inDNS()) }
	w.open()
	synctest.Wait()
	return w
}

func (w *world) open() {
	w.cfg.Set = w.files.set()
	w.agent = open(w.t, w.servers, w.cfg, func(d *Deps) { d.CheckDial = w.targets.dial })
}

func (w *world) note(format string, args ...any) {
	w.steps = append(w.steps, fmt.Sprintf(format, args...))
}

func (w *world) failf(format string, args ...any) {
	w.t.Helper()
	w.t.Fatalf("%s\n\n%s", strings.Join(w.steps, "\n"), fmt.Sprintf(format, args...))
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.failf("%v", err)
	}
}

func pick[T any](w *world, from ...T) T { return from[w.random.IntN(len(from))] }

func (w *world) step() {
	pick(w, w.register, w.register, w.register, w.registerCheck, w.deregister, w.reload, w.reload, w.reload, w.restart,
		w.result, w.result, w.result, w.result, w.result, w.result, w.wait, w.wait)()
}

// verify runs an action, which changes the agent and the model, and compares them.
func (w *world) verify(action func()) {
	w.t.Helper()
	listed, dnsBefore := w.servers.statuses(), w.servers.answers()
	action()
	synctest.Wait()
	services := slices.Sorted(maps.Keys(w.rules.services))
	if got := slices.Sorted(maps.Keys(w.agent.Services())); !slices.Equal(got, services) {
		w.failf("the agent has the services %q, want %q", got, services)
	}
	own := map[string]catalog.Status{}
	for id, c := range w.agent.Checks() {
		own[id] = c.Status
	}
	if wanted := w.rules.statuses(true); !maps.Equal(own, wanted) {
		w.failf("the agent has the checks\n%v, want\n%v", own, wanted)
	}
	wanted := w.rules.statuses(false)
	if got := w.servers.statuses(); !maps.Equal(got, wanted) {
		w.failf("the catalog has the checks\n%v, want\n%v", got, wanted)
	}
	w.verifySessions(listed)
	w.verifyAnswers(dnsBefore)
}

// verifySessions fails if the step has ended the sessions of a check that is still there and has not failed.
func (w *world) verifySessions(listed map[string]catalog.Status) {
	w.t.Helper()
	ended := w.servers.takeEnded()
	for _, call := range w.servers.take() {
		if _, id, ok := strings.Cut(call, " deregister "); ok {
			ended = append(ended, id)
		}
	}
	for id, e := range w.rules.checks {
		_, existed := listed[id]
		failed := e.now == catalog.Critical && !e.graced
		switch has := slices.Contains(ended, id); {
		case existed && has && !failed:
			w.failf("the sessions of %s have ended", id)
		case existed && !has && failed && !e.hidden && listed[id] != catalog.Critical:
			w.failf("the sessions of %s have outlived its failure", id)
		}
	}
}

// verifyAnswers fails if an instance has entered or left DNS for a moment.
func (w *world) verifyAnswers(before map[string]bool) {
	w.t.Helper()
	after := w.servers.answers()
	w.servers.mu.Lock()
	seen := w.seen
	w.seen = nil
	w.servers.mu.Unlock()
	for id := range w.rules.services {
		for _, between := range seen {
			if before[id] == after[id] && between[id] != after[id] {
				w.failf("%s is in DNS before and after the step: %t, but in between: %t", id, after[id], between[id])
			}
		}
	}
}

// newDraft returns a check that is unlike all others.
func (w *world) newDraft(service, id string) draft {
	w.serial++
	return draft{
		serial: w.serial, target: w.serial, id: id, service: service, ttl: pick(w, 15*time.Second, 40*time.Second, 5*time.Minute),
		kind:   pick(w, definition.TTLCheck, definition.TCPCheck, definition.HTTPCheck),
		status: pick(w, "", "", "", catalog.Passing), deadline: w.random.IntN(3) == 0,
	}
}

// edited returns the check d with one change.
func (w *world) edited(d draft) draft {
	other := w.newDraft("", "")
	switch w.random.IntN(4) {
	case 0:
		d.notes = other.serial
	case 1:
		d.target = other.target
	case 2:
		d.kind, d.target = other.kind, other.target
	default:
		d.status, d.deadline = other.status, other.deadline
	}
	return d
}

// editList returns the checks of a service after one change. The change affects the IDs of existing checks only if renumber is
// true.
func (w *world) editList(service string, list []draft, renumber bool) []draft {
	list = slices.Clone(list)
	at := w.random.IntN(len(list) + 1)
	switch action := w.random.IntN(7); {
	case len(list) == 0, renumber && action < 2 && len(list) < 3:
		id := pick(w, "", "", "", "named-"+service)
		if slices.ContainsFunc(list, func(d draft) bool { return d.id == id && id != "" }) {
			id = ""
		}
		return slices.Insert(list, at, w.newDraft(service, id))
	case at == len(list):
	case renumber && action == 2:
		return slices.Delete(list, at, at+1)
	case renumber && action == 3:
		list[0], list[at] = list[at], list[0]
	case renumber && action == 4 && list[at].id != "": // an unrelated check replaces it
		return slices.Insert(slices.Delete(list, at, at+1), 0, w.newDraft(service, ""))
	case renumber && action == 4:
		list[at] = w.newDraft(service, fmt.Sprint("own-", w.serial))
	default:
		list[at] = w.edited(list[at])
	}
	return list
}

// current reports whether the agent has exactly the checks that a source has registered for a service last. Only then does a new
// order of them have one meaning.
func (w *world) current(service string, list []draft) bool {
	count := 0
	for _, e := range w.rules.checks {
		if e.service == service && !strings.HasPrefix(e.id, "alone") {
			count++
		}
	}
	return count == len(list) && !slices.ContainsFunc(numbered(service, list), func(d draft) bool {
		e := w.rules.checks[d.id]
		return e == nil || e.draft != d
	})
}

// nextList returns the next version of a source's checks for a service. If the other source has interfered, the author starts
// again with one check that has an explicit ID.
func (w *world) nextList(service string, list []draft, renumber bool) []draft {
	if w.current(service, list) || w.current(service, nil) {
		return w.editList(service, list, renumber)
	}
	return []draft{w.newDraft(service, pick(w, "named-"+service, fmt.Sprint("own-", w.serial)))}
}

func (w *world) register() {
	service, replace := pick(w, "program", "program", "shared"), w.random.IntN(3) > 0
	list := w.programs.services[service]
	if repeats := w.random.IntN(2) == 0 && len(list) > 0 && w.current(service, list); !repeats {
		// Two sources that both number several checks leave it open which check continues which.
		list = w.nextList(service, list, replace && service != "shared")
	}
	if !replace && w.random.IntN(4) == 0 && w.rules.services[service] == fromFile && w.current(service, nil) {
		list = []draft{w.newDraft(service, "")}
	}
	if old := w.programs.services[service]; !replace && service == "program" && len(old) == 1 && w.current(service, old) {
		list = slices.Insert(slices.Clone(old), w.random.IntN(2), w.newDraft(service, "")) // the old ID stays beside its copy
	}
	w.programs.services[service] = list
	w.note("register %s, replace %t: %+v", service, replace, list)
	w.verify(func() {
		w.rules.register(service, list, replace)
		w.must(w.agent.RegisterService(w.t.Context(), new(serviceFrom(service, list)), RegisterOptions{ReplaceExistingChecks: replace}))
	})
}

// nextAlone returns the next version of one of a source's standalone checks.
func (w *world) nextAlone(source *drafts, service string) draft {
	id := "alone-" + service
	d, ok := source.alone[id]
	switch {
	case !ok:
		d = w.newDraft(service, id)
	case w.random.IntN(3) > 0:
		d = w.edited(d)
	}
	source.alone[id] = d
	return d
}

func (w *world) registerCheck() {
	d := w.nextAlone(&w.programs, pick(w, append(slices.Sorted(maps.Keys(w.rules.services)), "")...))
	w.note("register check %+v", d)
	w.verify(func() {
		w.rules.registerCheck(d)
		w.must(w.agent.RegisterCheck(w.t.Context(), new(d.definition())))
	})
}

func (w *world) deregister() {
	id := pick(w, append(slices.Sorted(maps.Keys(w.rules.checks)), "file", "program", "shared")...)
	w.note("deregister %s", id)
	w.verify(func() {
		if w.rules.services[id] != 0 {
			w.rules.deregister(id)
			w.must(w.agent.DeregisterService(w.t.Context(), id))
		} else if w.rules.checks[id] != nil {
			delete(w.rules.checks, id)
			w.must(w.agent.DeregisterCheck(w.t.Context(), id))
		}
	})
}

// editFiles changes one thing in the files, or nothing.
func (w *world) editFiles() {
	service := pick(w, "file", "file", "shared")
	switch list, action := w.files.services[service], w.random.IntN(12); {
	case action == 0:
		delete(w.files.services, service)
	case action == 1:
		delete(w.files.alone, "alone-")
	case action == 2:
		w.nextAlone(&w.files, "")
	case action == 3 && service == "shared":
		w.files.services[service] = nil
	case action < 10:
		w.files.services[service] = w.nextList(service, list, true)
	}
	w.note("files: %+v", w.files)
}

func (w *world) reload() {
	w.editFiles()
	w.note("reload")
	w.verify(func() {
		w.rules.reload(&w.files)
		w.must(w.agent.Reload(new(w.files.set())))
	})
}

func (w *world) restart() {
	w.sleep(2) // heartbeats reach the disk within stateFlushTime
	w.editFiles()
	crash, away := w.random.IntN(4) == 0, pick(w, time.Second, time.Second, 20*time.Second, time.Minute)
	w.note("restart after %s, crash %t", away, crash)
	listed := w.servers.statuses()
	w.verify(func() {
		if crash {
			w.agent.StopSync() // Close then saves no results
		}
		w.agent.close()
		w.useFakeFileTimes()
		time.Sleep(away)
		w.rules.restart(&w.files, !crash && away <= resultLife, listed)
		w.open()
	})
}

// useFakeFileTimes resets the modification times that the file system has set from the real clock, which the agent would take for
// deadlines.
func (w *world) useFakeFileTimes() {
	paths, _ := filepath.Glob(filepath.Join(w.cfg.DataDir, "checks", "state", "*")) // the pattern is valid
	for _, path := range paths {
		info, err := os.Stat(path)
		w.must(err)
		if time.Until(info.ModTime()) > time.Hour {
			w.must(os.Chtimes(path, time.Now(), time.Now()))
		}
	}
}

func (w *world) result() {
	w.sleep(1) // every network check is now waiting for its target
	e := w.rules.checks[pick(w, append(slices.Sorted(maps.Keys(w.rules.checks)), "")...)]
	if e == nil {
		return
	}
	status := pick(w, catalog.Passing, catalog.Passing, catalog.Passing, catalog.Warning, catalog.Critical)
	if e.kind == definition.TCPCheck && status == catalog.Warning {
		status = catalog.Critical
	}
	w.note("result of %s: %s", e.id, status)
	w.verify(func() {
		e.set(status, time.Now())
		if e.kind != definition.TTLCheck {
			for _, twin := range w.rules.checks { // a check and its copy have one target
				if twin.kind == e.kind && twin.target == e.target {
					twin.set(status, time.Now())
				}
			}
			w.targets.answer(e.address(), e.kind, status)
			return
		}
		e.expires = time.Now().Add(e.ttl)
		w.must(w.agent.UpdateTTL(w.t.Context(), e.id, status, ""))
	})
}

func (w *world) wait() {
	seconds := pick(w, 5, 25, 25, 70)
	w.note("wait %d s", seconds)
	w.sleep(seconds)
}

// sleep lets time pass, and verifies the timers every second.
func (w *world) sleep(seconds int) {
	for range seconds {
		w.verify(func() {
			time.Sleep(time.Second)
			w.rules.tick()
		})
	}
}

// statuses returns the status of each check in the catalog.
func (s *servers) statuses() map[string]catalog.Status {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := map[string]catalog.Status{}
	for id, c := range s.checks {
		out[id] = c.Status
	}
	return out
}

func (s *servers) answers() map[string]bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.inDNS()
}

// inDNS reports for each service whether it is without a critical check of its own. mu must be held.
func (s *servers) inDNS() map[string]bool {
	out := map[string]bool{}
	for id := range s.services {
		out[id] = true
	}
	for _, c := range s.checks {
		if c.Status == catalog.Critical {
			delete(out, c.ServiceID)
		}
	}
	return out
}

// targets is the network of the checks. A connection hangs until the test gives its address a result.
type targets struct {
	mu      sync.Mutex
	waiting map[string][]chan net.Conn
}

func (n *targets) dial(ctx context.Context, _, address string) (net.Conn, error) {
	result := make(chan net.Conn)
	n.mu.Lock()
	if n.waiting == nil {
		n.waiting = map[string][]chan net.Conn{}
	}
	n.waiting[address] = append(n.waiting[address], result)
	n.mu.Unlock()
	select {
	case conn := <-result:
		if conn == nil {
			return nil, errors.New("connection refused")
		}
		return conn, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// answer ends the runs that are waiting for address.
func (n *targets) answer(address string, kind definition.CheckKind, status catalog.Status) {
	n.mu.Lock()
	waiting := n.waiting[address]
	delete(n.waiting, address)
	n.mu.Unlock()
	for _, result := range waiting {
		var client, server net.Conn
		if status != catalog.Critical {
			client, server = net.Pipe()
		}
		select {
		case result <- client:
		default:
			continue // the run was cancelled
		}
		if server == nil {
			continue
		}
		if kind == definition.HTTPCheck {
			code := map[catalog.Status]int{catalog.Passing: http.StatusOK, catalog.Warning: http.StatusTooManyRequests}[status]
			_, _ = http.ReadRequest(bufio.NewReader(server)) // the model notices a check that gets no result
			_, _ = io.WriteString(server, fmt.Sprintf("HTTP/1.1 %d Status\r\nContent-Length: 0\r\n\r\n", code))
		}
		_ = server.Close()
	}
}
