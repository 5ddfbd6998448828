package judge

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"
)

// This file changes the services of all agents, over HTTP and in their files. The file registrations_check.go judges the result.

const (
	// listedService is the name of these services. They have no address, so package model does not see them.
	listedService = "listed"
	// registrationPause is the mean time between two changes at an agent that reaches no leader. Other agents make a change in
	// only one of calmTurns, because it costs a commit and tests less.
	registrationPause = time.Second
	calmTurns         = 12
	// reloadTurns is the number of changes for each reload. After a reload the agent compares all its services with the catalog,
	// so frequent reloads would repair lost changes before the judge sees them.
	reloadTurns = 16
	// The numbers of IDs that a machine uses over HTTP and in its file.
	requestedIDs = 6
	fileIDs      = 2
)

// registrations is the state of the workload. The mutex of the world guards it.
type registrations struct {
	held     bool // no change may begin
	changing sync.WaitGroup
	files    map[*machine][fileIDs]listing
}

// listing is one definition of a service. The zero value means that the service is not registered.
type listing struct {
	Version int  // is the port, and is in the tag, the metadata and the notes of the checks
	Checks  int  // how many
	Renamed bool // only over HTTP, because the token for an enrolled machine's files allows no other name
}

func (l listing) service() string {
	if l.Renamed {
		return "re" + listedService
	}
	return listedService
}

func (l listing) label() string { return fmt.Sprint("v", l.Version) }

func requestedID(n int) string            { return fmt.Sprint("requested-", n) }
func fileID(n int) string                 { return fmt.Sprint("file-", n) }
func listedCheck(id string, n int) string { return fmt.Sprintf("%s-check%d", id, n) }

// request returns the call that gives an ID this listing.
func (l listing) request(id string) call {
	if l.Version == 0 {
		return put(mayAll, "/v1/agent/service/deregister/"+id, nil)
	}
	var checks []object
	for n := range l.Checks {
		checks = append(checks, object{"CheckID": listedCheck(id, n), "TTL": "24h", "Status": "passing", "Notes": l.label()})
	}
	return put(mayAll, "/v1/agent/service/register?replace-existing-checks", object{
		"ID": id, "Name": l.service(), "Port": l.Version, "Tags": []string{l.label()}, "Meta": object{"v": l.label()}, "Checks": checks,
	})
}

// hcl returns the block that gives an ID this listing.
func (l listing) hcl(id string) string {
	if l.Version == 0 {
		return ""
	}
	var checks strings.Builder
	for n := range l.Checks {
		fmt.Fprintf(&checks, `{ id = %q, ttl = "24h", status = "passing", notes = %q },`, listedCheck(id, n), l.label())
	}
	return fmt.Sprintf("services { id = %q, name = %q, port = %d, tags = [%q], meta = { v = %[4]q }, checks = [%s] }\n",
		id, listedService, l.Version, l.label(), &checks)
}

func (w *world) listedPath(m *machine) string { return filepath.Join(w.dir, m.Name+"-listed.hcl") }

// listedArgument returns the flag for the file with the changing services of a machine. The flag stays the same when they change,
// so that does not look like a setting that awaits a restart. The caller holds w.mu.
func (w *world) listedArgument(m *machine) string {
	if _, exists := w.registrations.files[m]; !exists {
		w.onFile(w.writeListed(m, [fileIDs]listing{}))
	}
	return "-config-file=" + w.listedPath(m)
}

// writeListed replaces the file of a machine. The caller holds w.mu.
func (w *world) writeListed(m *machine, file [fileIDs]listing) error {
	if w.registrations.files == nil {
		w.registrations.files = map[*machine][fileIDs]listing{}
	}
	w.registrations.files[m] = file
	var text strings.Builder
	for n, l := range file {
		text.WriteString(l.hcl(fileID(n)))
	}
	return os.WriteFile(w.listedPath(m), []byte(text.String()), 0o600)
}

// onFile notes that an operation on a file of the workload has failed. The caller holds w.mu.
func (w *world) onFile(err error) {
	if err != nil {
		w.failures = append(w.failures, Failure{Simulation, fmt.Sprintf("could not use a file of the registrations: %v", err)})
	}
}

// receipts has, by ID, the listings that an agent may have after the requests so far. An ID has several only if the agent was
// stopped during a request. The receipts are a file in the data directory, so they share the fate of the agent's own data when the
// machine crashes, and when its disk is erased or put back.
type receipts map[string][]listing

func (r receipts) of(id string) []listing {
	if len(r[id]) == 0 {
		return []listing{{}}
	}
	return r[id]
}

func (w *world) receiptsPath(m *machine) string {
	return filepath.Join(w.dataDir(m), "judge-receipts.json")
}

// readReceipts returns the receipts of a machine. The caller holds w.mu.
func (w *world) readReceipts(m *machine) receipts {
	r := receipts{}
	data, err := os.ReadFile(w.receiptsPath(m))
	if err == nil {
		err = json.Unmarshal(data, &r)
	}
	if !errors.Is(err, fs.ErrNotExist) {
		w.onFile(err)
	}
	return r
}

// startRegistrations changes the services of every agent until ctx is done.
func (w *world) startRegistrations(ctx context.Context, wg *sync.WaitGroup) {
	for _, m := range w.machines {
		r := &registrant{world: w, m: m, random: w.generator(registrationStream, m.index)}
		wg.Go(func() {
			for w.rest(ctx, between(r.random, registrationPause/2, registrationPause*3/2)) {
				r.step(ctx)
			}
		})
	}
}

// registrant changes the services of one machine, one at a time.
type registrant struct {
	*world
	m       *machine
	random  *rand.Rand
	version int // of the last listing
}

func (r *registrant) step(ctx context.Context) {
	agent := r.begin()
	if agent == nil {
		return
	}
	defer r.registrations.changing.Done()
	if r.random.IntN(reloadTurns) == 0 {
		r.editFile(agent)
	} else {
		r.request(ctx, agent, requestedID(r.random.IntN(requestedIDs)))
	}
}

// begin returns the agent if it is to make a change now, and counts that change as running.
func (r *registrant) begin() *Agent {
	calm := r.random.IntN(calmTurns) > 0
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.registrations.held || r.m.agent == nil || r.m.frozen || (calm && r.reachesLeader(r.m)) {
		return nil
	}
	r.registrations.changing.Add(1)
	return r.m.agent
}

// reachesLeader reports whether nothing is between a machine and a running leader of its datacenter. The caller holds w.mu.
func (w *world) reachesLeader(m *machine) bool {
	return slices.ContainsFunc(w.servers(m.DC), func(s *machine) bool {
		cuts := w.cuts[cut{m, s, allPorts}] + w.cuts[cut{s, m, allPorts}] + w.cuts[cut{m, s, serverPort}]
		return s.leads && !s.frozen && cuts == 0
	})
}

// next draws the listing that follows one: none, the same again, or a new one.
func (r *registrant) next(former listing) listing {
	switch n := r.random.IntN(5); {
	case former.Version > 0 && n < 2:
		return listing{}
	case former.Version > 0 && n == 2:
		return former
	}
	r.version++
	return listing{Version: r.version, Checks: r.random.IntN(3)}
}

// request changes a service over HTTP, and may then change the status of its first check. An agent keeps a change that it has
// acknowledged, and keeps its previous state if it refuses one (docs/reference/api.md).
func (r *registrant) request(ctx context.Context, agent *Agent, id string) {
	r.mu.Lock()
	before := r.readReceipts(r.m).of(id)
	r.mu.Unlock()
	l := r.next(before[0])
	if l.Version > 0 && r.version%2 == 0 { // the name may be all that changes
		l.Renamed = !before[0].Renamed
	}
	if !r.keep(agent, id, append(slices.Clone(before), l)) {
		return
	}
	if !r.call(ctx, l.request(id)) {
		r.keep(agent, id, before)
		return
	}
	r.count(&r.counts.Writes, "service at an agent")
	if r.keep(agent, id, []listing{l}) && l.Checks > 0 && r.random.IntN(2) == 0 {
		r.call(ctx, put(mayAll, "/v1/agent/check/"+pick(r.random, []string{"pass", "warn", "fail"})+"/"+listedCheck(id, 0), nil))
	}
}

// call reports whether the agent has acknowledged a request.
func (r *registrant) call(ctx context.Context, c call) bool {
	ctx, cancel := context.WithTimeout(ctx, writeLimit)
	defer cancel()
	_, err := r.send(ctx, r.m, c)
	r.log.Named("judge").Sugar().Debugf("%s at %s with %v: %v", c.path, r.m, c.body, err)
	return err == nil
}

// keep stores the receipt for an ID, and reports true, unless the agent has been stopped.
func (r *registrant) keep(agent *Agent, id string, possible []listing) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.m.agent != agent {
		return false
	}
	all := r.readReceipts(r.m)
	all[id] = possible
	data, _ := json.Marshal(all) // it has only strings and numbers
	r.onFile(os.WriteFile(r.receiptsPath(r.m), data, 0o600))
	return true
}

// editFile changes a service in the file, and reloads the agent as SIGHUP does. It leaves out an agent whose other settings have
// changed since its start, because a reload could then keep it from moving (docs/reference/cluster.md).
func (r *registrant) editFile(agent *Agent) {
	args, n := r.arguments(r.m), r.random.IntN(fileIDs)
	r.mu.Lock()
	edits := r.m.agent == agent && !r.m.departing && slices.Equal(args, r.m.args)
	if edits {
		file := r.registrations.files[r.m]
		file[n] = r.next(file[n])
		r.onFile(r.writeListed(r.m, file))
	}
	r.mu.Unlock()
	if !edits {
		return
	}
	settings, err := r.load(r.m)
	if err == nil {
		err = agent.Reload(settings)
	}
	if err != nil {
		r.fail(Failure{Registrations, fmt.Sprintf("at %v %s could not reload its services: %v", r.now(), r.m, err)})
	}
	r.count(&r.counts.Writes, "service in a file")
}
