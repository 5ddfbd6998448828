//go:build linux

package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync"
	"time"
)

const allChecks = "/v1/health/state/any"

// A load is work for a cluster.
type load struct {
	name, about string
	prepare     func(*trial) error   // adds the clients
	undo        func(*cluster) error // optional; brings the answers back
	mayLack     []int                // the sorted nodes that the load takes out of the answers
	staleFor    time.Duration        // how long the answers may be stale in all rounds together; at most the 5 s of R3
	noRatio     bool                 // the goal for the 99th percentile does not apply
	finish      bool                 // its requests are never cancelled
	remote      bool                 // needs a second datacenter
	extra       bool                 // runs only where it is named
}

// allLoads returns the loads in the order in which they run. The steered port comes last, because its subscriptions stay.
func allLoads() []load {
	return []load{
		{name: "idle", about: "no work", prepare: func(*trial) error { return nil }},
		{name: "changes", about: "150 instances change each second", prepare: changes},
		{name: "snapshots", about: "a snapshot is saved each second", prepare: snapshots},
		{name: "drains", about: "a node is drained each second", prepare: drains, undo: undrain, mayLack: drainedNodes()},
		{name: "failures", about: "the checks of 1,000 nodes fail and pass", prepare: failures, undo: heal, mayLack: numbersBelow(failingNodes)},
		{name: "list8", about: "8 clients list all checks", prepare: listers(8)},
		{name: "list32", about: "32 clients list all checks", prepare: listers(32), extra: true},
		{name: "list64", about: "64 clients list all checks", prepare: listers(64)},
		{name: "list200", about: "200 clients list all checks", prepare: listers(200)},
		{name: "watch64", about: "64 blocking queries watch all checks", prepare: watchChecks},
		{name: "catalog200", about: "200 clients list services and nodes", prepare: listCatalog},
		{name: "wake2000", about: "2,000 blocking queries watch a service of 100 instances", prepare: wakeAtServer},
		{name: "relay-wake2000", about: "the same through the client agent", prepare: wakeAtClient, noRatio: true},
		{name: "relay64", about: "64 clients list all checks through the client agent", prepare: relayedListers(64)},
		{name: "relay200", about: "200 clients list all checks through the client agent", prepare: relayedListers(200)},
		{name: "https1000", about: "1,000 HTTPS clients reconnect for each request", prepare: reconnects},
		{name: "kv-scans", about: "64 clients read 20,000 keys with ?recurse and ?keys", prepare: scanKeys},
		{name: "ui", about: "32 clients load the web UI's overview and lists, and those of /v1/internal/ui", prepare: browse},
		{name: "remote64", about: "64 clients list all checks through a server of another datacenter", prepare: listRemotely, remote: true},
		{name: "restore", about: "a snapshot is restored", prepare: restore, finish: true, staleFor: 5 * time.Second},
		{name: "steered", about: "on the steered port, 16 clients get the lists, and 16 the health of random services", prepare: steered},
	}
}

// changeCheck changes the list of all checks, but no DNS answer.
func changeCheck() operation { return setCheck(nodes-1, "", "passing", fmt.Sprint(rand.Int())) }

// changeInstance gives an instance of a known name another port.
func changeInstance() operation {
	service := rand.IntN(knownNames)
	return setInstance(nodeOf(service, rand.IntN(perService)), serviceName(service), 1+rand.IntN(60000))
}

// changeLargeService gives an instance of the large service a port that it did not have a moment ago.
func changeLargeService() operation {
	return setInstance(failingNodes, largeService, 1+int(time.Now().UnixMilli()%60000))
}

// keepChanging makes ten changes a second, so that the agents cannot serve a list from a cache for long.
func (t *trial) keepChanging(change func() operation) {
	e := t.api(t.leader)
	t.every(100*time.Millisecond, func(int) { t.send(e, transaction(change())) })
}

func changes(t *trial) error {
	e := t.api(t.leader)
	t.every(time.Second/150, func(int) { t.operate(e, transaction(changeInstance())) })
	return nil
}

func snapshots(t *trial) error {
	e := t.api(t.leader)
	e.token = t.token(managementToken)
	t.every(time.Second, func(int) {
		t.send(e, transaction(changeCheck()))
		t.operate(e, get("/v1/snapshot"))
	})
	return nil
}

func restore(t *trial) (err error) {
	if t.snapshot == nil {
		if t.snapshot, err = t.administer(get("/v1/snapshot")); err != nil {
			return err
		}
	}
	e := t.api(t.leader)
	e.token = t.token(managementToken)
	t.every(5*time.Second, func(int) { t.operate(e, request{http.MethodPut, "/v1/snapshot", t.snapshot}) })
	return nil
}

// drainedNodes returns nodes that share no service, so that each service keeps instances.
func drainedNodes() []int { return []int{20, 40} }

func drains(t *trial) error {
	e := t.api(t.leader)
	t.every(time.Second, func(call int) {
		if call < len(drainedNodes()) {
			order := fmt.Appendf(nil, `{"Node": %q, "For": "1h"}`, nodeName(drainedNodes()[call]))
			t.operate(e, request{http.MethodPut, "/v1/drain", order})
		}
	})
	return nil
}

// undrain checks that the drains have reached the answers, and cancels them.
func undrain(c *cluster) error {
	return retry(patience, func(ctx context.Context) error {
		active, err := decode[[]struct{ ID string }](ctx, c.admin(c.leader), "/v1/drains")
		if err != nil {
			return err
		}
		for _, a := range c.asked() {
			if err := askKnownNames(a.dns(), drainedNodes()[:min(len(active), len(drainedNodes()))]); err != nil {
				return err
			}
		}
		for _, drain := range active {
			if _, err := c.administer(request{method: http.MethodDelete, path: "/v1/drain/" + drain.ID}); err != nil {
				return err
			}
		}
		return nil
	})
}

// failures reports each node's check in a request of its own, as the nodes' agents would.
func failures(t *trial) error {
	const writers = 50
	e := t.api(t.leader)
	t.every(time.Second/2, func(call int) {
		status := []string{"critical", "passing"}[call%2]
		var wg sync.WaitGroup
		for writer := range writers {
			wg.Go(func() {
				for node := writer; node < failingNodes && t.period.Err() == nil; node += writers {
					t.operate(e, transaction(setCheck(node, "", status, "")))
				}
			})
		}
		wg.Wait()
	})
	return nil
}

func heal(c *cluster) error {
	var ops []operation
	for node := range failingNodes {
		ops = append(ops, setCheck(node, "", "passing", ""))
	}
	return c.transact(ops)
}

func numbersBelow(limit int) (numbers []int) {
	for n := range limit {
		numbers = append(numbers, n)
	}
	return numbers
}

func listers(count int) func(*trial) error {
	return func(t *trial) error {
		t.readers(count, t.api(t.leader), allChecks)
		t.keepChanging(changeCheck)
		return nil
	}
}

func relayedListers(count int) func(*trial) error {
	return func(t *trial) error {
		t.readers(count, t.api(t.client), allChecks)
		t.keepChanging(changeCheck)
		return nil
	}
}

func listRemotely(t *trial) error {
	t.readers(64, t.api(t.remote), allChecks+"?dc=dc1")
	t.keepChanging(changeCheck)
	return nil
}

func listCatalog(t *trial) error {
	t.readers(200, t.api(t.leader), "/v1/catalog/services", "/v1/catalog/nodes")
	t.keepChanging(changeInstance)
	return nil
}

func watchChecks(t *trial) error { return t.watchers(64, t.leader, allChecks, changeCheck) }

func wakeAtServer(t *trial) error {
	return t.watchers(2000, t.leader, "/v1/health/service/"+largeService, changeLargeService)
}

func wakeAtClient(t *trial) error {
	return t.watchers(2000, t.client, "/v1/health/service/"+largeService, changeLargeService)
}

func reconnects(t *trial) error {
	e := t.api(t.leader)
	e.base = t.leader.url("https", httpsPort)
	e.transport.DisableKeepAlives = true
	t.readers(1000, e, "/v1/status/leader")
	return nil
}

func scanKeys(t *trial) error {
	t.readers(64, t.api(t.leader), "/v1/kv/tree/?recurse", "/v1/kv/tree/?keys")
	return nil
}

func browse(t *trial) error {
	t.readers(32, t.api(t.leader), "/ui/dc1/overview", "/ui/dc1/services", "/ui/dc1/nodes",
		"/v1/internal/ui/catalog-overview", "/v1/internal/ui/services", "/v1/internal/ui/nodes")
	t.keepChanging(changeInstance)
	return nil
}

// steered reads at the server, because a client agent refuses to list so many services.
func steered(t *trial) error {
	e := t.api(t.leader)
	e.base = t.leader.url("http", steeredPort)
	t.readers(16, e, "/v1/catalog/services", allChecks)
	t.clients(16, func(int, int) { t.operate(e, get("/v1/health/service/"+serviceName(rand.IntN(services)))) })
	t.keepChanging(changeInstance)
	return nil
}
