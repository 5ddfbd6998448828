package judge

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"consul.internal/model/kv"
	"consul.internal/test/judge/model"
)

// This file has programs that contend for a lock, as Patroni does, and judges what they are told. The file locks_check.go judges the
// sessions and locks that the servers store.
//
// A holder cannot know that it still has the lock, because its session may end at any time. It only knows that nobody else gets the
// lock for lockDelay after that end. Each grant therefore gives a claim: until the holder releases the lock, a rival gets it only
// if the holder's session has ended, and no sooner than lockDelay after the holder has asked. For example, A asks at 10 s and is told
// "true". If B is told "true" at 12 s, the lock has two holders. If B is told so at 14 s, the session of A must be gone.

const (
	lockKey = "lock"
	// lockWrite is the name of a grant in Counts.Writes.
	lockWrite = "grant of a lock"
	// contenders is the number of programs in each datacenter, and contenderPause the mean time between two turns of a program.
	contenders     = 2
	contenderPause = 3 * time.Second
	lockDelay      = 3 * time.Second
	// These are on the node of each contender, which only the catalog knows.
	contenderService, serviceCheck, nodeCheck = "contender", "program", "disk"
)

// era identifies a time in which the state of a datacenter cannot go back. The zero value means a time in which it can.
type era struct {
	steady            bool
	cluster, closings int
	epoch             uint64
}

// eraOf returns the present era of a datacenter.
func (w *world) eraOf(dc model.Datacenter) era {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.ledger.open || w.ledger.restored[dc] || w.rebuilding[dc] {
		return era{}
	}
	return era{true, w.truth[dc].cluster, w.ledger.closings, w.truth[dc].epoch}
}

// lasts reports whether a datacenter has kept all writes that it has acknowledged in an era.
func (w *world) lasts(dc model.Datacenter, e era) bool { return e.steady && e == w.eraOf(dc) }

// tenure is one session of a contender. A contender never asks for the lock again after a release, because a release that has timed
// out may take effect much later.
type tenure struct {
	session  string
	home     *machine // its node, or nil for the contender's own node
	endings  []call   // each of them ends the session
	held     bool     // the last answer was "true"
	endedBy  *call    // an acknowledged ending
	endedIn  era
	released bool // a release was sent; the mutex of the world guards it
}

// claim is what a contender knows after a grant.
type claim struct {
	*tenure
	era   era
	asked time.Duration
}

// contest is the lock of one datacenter.
type contest struct {
	*world
	dc     model.Datacenter
	claims [contenders]claim // the newest of each contender; the mutex of the world guards them
}

// contender is one program.
type contender struct {
	*contest
	number int
	random *rand.Rand
	tenure *tenure // nil without a session
}

// startContenders lets programs contend for a lock in each datacenter, while the ledger is open and until ctx is done.
func (w *world) startContenders(ctx context.Context, wg *sync.WaitGroup) {
	for dc := range w.layout.datacenters() {
		shared := &contest{world: w, dc: dc}
		for n := range contenders {
			c := &contender{contest: shared, number: n, random: w.generator(contenderStream, int(dc)*contenders+n)}
			w.repeat(ctx, wg, c.random, contenderPause, func(*rand.Rand) { w.whileOpen(func() { c.turn(ctx) }) })
		}
		audit := &lockAudit{world: w, dc: dc}
		w.repeat(ctx, wg, w.generator(auditStream, int(dc)), auditPause, func(*rand.Rand) { audit.check() })
	}
}

func (c *contender) node() string { return fmt.Sprint("contender", c.number) }

func (c *contender) turn(ctx context.Context) {
	if c.tenure == nil && !c.createSession(ctx) {
		return
	}
	t := c.tenure
	// A session on a silent node stays, so that the leader has to end it.
	if t.held && t.endedBy == nil && c.random.IntN(2) == 0 && (t.home == nil || c.running(t.home) != nil) {
		c.giveUp(ctx)
		return
	}
	c.acquire(ctx)
	_, stored := c.stateOf(c.dc).Sessions().Get(nil, t.session)
	if t.endedBy != nil && (t.held || stored != nil) && c.lasts(c.dc, t.endedIn) {
		c.failIn(Locks, c.dc, "the session %s has outlived the request %s with %v; it is stored: %t; it gets the lock: %t",
			t.session, t.endedBy.path, t.endedBy.body, stored != nil, t.held)
	}
	if t.endedBy != nil || stored == nil {
		c.tenure = nil
		return
	}
	c.try(ctx, c.anyOwnServer(), http.MethodPut, "/v1/session/renew/"+t.session, nil)
}

// anyOwnServer returns the agent for a request that starts a TTL. A run ends with a cut of the client agents, whose requests could
// arrive too late for noSessions.
func (c *contender) anyOwnServer() *machine { return pick(c.random, c.servers(c.dc)) }

// createSession reports whether it has created a session. That depends on an agent, on a node check, on the check of a service, or
// only on its node.
func (c *contender) createSession(ctx context.Context) bool {
	deregister := func(part, id string) call {
		return put(mayAll, "/v1/catalog/deregister", object{"Node": c.node(), part: id})
	}
	t := new(tenure)
	body := object{
		"Node": c.node(), "NodeChecks": []string{}, "TTL": sessionTTL.String(), "LockDelay": lockDelay.String(),
		"Behavior": pick(c.random, []kv.Behavior{kv.Release, kv.DeleteEntries}),
	}
	switch c.random.IntN(4) {
	case 0:
		t.home = pick(c.random, c.all(c.dc))
		body["Node"] = c.nodeOf(t.home)
		delete(body, "NodeChecks") // the default is serfHealth
	case 1:
		body["NodeChecks"] = []string{nodeCheck}
		t.endings = []call{c.registration(nodeCheck), deregister("CheckID", nodeCheck)}
	case 2:
		body["ServiceChecks"] = []object{{"ID": serviceCheck}}
		t.endings = []call{c.registration(serviceCheck), deregister("ServiceID", contenderService)}
	default:
		t.endings = []call{put(mayAll, "/v1/catalog/deregister", object{"Node": c.node()})}
	}
	if t.home == nil && !c.succeeds(ctx, c.registration("")) {
		return false
	}
	var created struct{ ID string }
	if json.Unmarshal(c.try(ctx, c.anyOwnServer(), http.MethodPut, "/v1/session/create", body), &created) != nil {
		return false
	}
	t.session, c.tenure = created.ID, t
	return true
}

func (w *world) nodeOf(m *machine) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return m.node
}

// registration returns the call that registers the contender's node. All checks pass, except the one with the ID failing.
func (c *contender) registration(failing string) call {
	checks := []object{{"CheckID": nodeCheck}, {"CheckID": serviceCheck, "ServiceID": contenderService}}
	for _, check := range checks {
		check["Name"], check["Status"] = check["CheckID"], "passing"
		if check["CheckID"] == failing {
			check["Status"] = "critical"
		}
	}
	return put(mayAll, "/v1/catalog/register", object{
		"Node": c.node(), "Address": "10.9.0.5", "Service": object{"Service": contenderService}, "Checks": checks,
	})
}

// succeeds sends a write to any agent, and reports whether the answer was "true".
func (c *contender) succeeds(ctx context.Context, x call) bool {
	return strings.TrimSpace(string(c.try(ctx, pick(c.random, c.all(c.dc)), x.method, x.path, x.body))) == "true"
}

// acquire asks for the lock, and judges a grant by the claims that the rivals had before.
func (c *contender) acquire(ctx context.Context) {
	own := claim{c.tenure, c.eraOf(c.dc), c.now()}
	c.mu.Lock()
	earlier := c.claims
	c.mu.Unlock()
	if own.held = c.succeeds(ctx, put(mayAll, "/v1/kv/"+lockKey+"?acquire="+own.session, []byte(c.node()))); !own.held {
		return
	}
	c.count(&c.counts.Writes, lockWrite)
	c.mu.Lock()
	c.claims[c.number] = own
	rivals := slices.DeleteFunc(earlier[:], func(r claim) bool { return r.tenure == nil || r.tenure == own.tenure || r.released })
	c.mu.Unlock()
	for _, rival := range rivals {
		_, stored := c.stateOf(c.dc).Sessions().Get(nil, rival.session)
		if (stored != nil || c.now() < rival.asked+lockDelay) && c.lasts(c.dc, rival.era) {
			c.failIn(Locks, c.dc, "the session %s has got the lock, which the session %s had at %s and has not released; that session is stored: %t",
				own.session, rival.session, model.Clock(rival.asked), stored != nil)
		}
	}
}

// giveUp releases the lock, or ends the session in one of the ways that the manual lists (docs/reference/kv.md).
func (c *contender) giveUp(ctx context.Context) {
	t := c.tenure
	if c.random.IntN(5) == 0 {
		c.mu.Lock()
		t.released, c.tenure = true, nil
		c.mu.Unlock()
		c.succeeds(ctx, put(mayAll, "/v1/kv/"+lockKey+"?release="+t.session, nil))
		return
	}
	ending, began := pick(c.random, append(t.endings, put(mayAll, "/v1/session/destroy/"+t.session, nil))), c.eraOf(c.dc)
	if c.succeeds(ctx, ending) {
		t.endedBy, t.endedIn = &ending, began
	}
}
