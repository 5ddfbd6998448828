//go:build linux

package operations

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

// writes has three servers and a client agent.
func writes(l *lab) (func(), []operation) {
	leader, follower, third, client := l.agent("s1", 1), l.agent("s2", 2), l.agent("s3", 3), l.agent("client", 4)
	newSession := func() string {
		return leader.create(http.MethodPut, "/v1/session/create", `{"Node":"n0","NodeChecks":[],"TTL":"1h"}`).ID
	}
	var session string
	start := func() {
		client.start(l.joining(3))
		l.startCluster(leader, follower, third)
		client.useFollower()
		leader.register(0, "x", 80)
		session = newSession()
	}
	return start, slices.Concat(keyWrites(leader, follower, client), []operation{
		l.timed("session create and destroy", 60, 1, func(int) { leader.put("/v1/session/destroy/"+newSession(), "", stored) }),
		l.timed("session renew, at client", 300, 4, func(int) { client.put("/v1/session/renew/"+session, "", has(session)) }),
		l.timed("lock and unlock", 60, 1, func(int) {
			leader.put("/v1/kv/lock?acquire="+session, "", stored)
			leader.put("/v1/kv/lock?release="+session, "", stored)
		}),
		l.timed("catalog register, 1 writer", 100, 1, func(i int) { leader.register(i, fmt.Sprint("a", i%50), 80) }),
		l.timed("catalog register, 16 writers", 300, 16, func(i int) { leader.register(i, fmt.Sprint("b", i%50), 80) }),
		l.timed("catalog register, unchanged", 100, 1, func(int) { leader.register(0, "x", 80) }),
		l.timed("catalog deregister", 60, 1,
			func(i int) { leader.put("/v1/catalog/deregister", fmt.Sprintf(`{"Node":"n%d"}`, 5000+i), stored) },
			func(i int) { leader.register(5000+i, "gone", 80) }),
		l.timed("config entry write", 50, 1, func(i int) {
			leader.put("/v1/config", fmt.Sprintf(`{"Kind":"service-defaults","Name":"d%d","Protocol":"tcp"}`, i), stored)
		}),
		l.timed("query create", 50, 1, func(i int) {
			leader.create(http.MethodPost, "/v1/query", fmt.Sprintf(`{"Name":"q%d","Service":{"Service":"x"}}`, i))
		}),
		l.timed("event fire", 50, 1, func(int) { client.create(http.MethodPut, "/v1/event/fire/e", "x") }),
	}, registrations(follower, client))
}

// useFollower restarts a client agent until it calls a follower. It chooses its server at random, and the leader would save it a hop.
func (a *agent) useFollower() {
	for range 20 {
		a.awaitWrites("")
		for range 10 { // a follower that has just heard from the leader also reports 0
			_, header, err := a.try(a.lab.t.Context(), http.MethodGet, "/v1/kv/ready?stale", "")
			if err == nil && header.Get("X-Consul-Lastcontact") != "0" {
				return
			}
			a.lab.pause(20 * time.Millisecond)
		}
		a.stop(syscall.SIGKILL)
		a.resume()
	}
	a.lab.check(errors.New("the client agent always calls the leader"))
}

func keyWrites(leader, follower, client *agent) []operation {
	l := leader.lab
	set := func(a *agent, key string, i int) { a.put(fmt.Sprintf("/v1/kv/%s/%d", key, i), value, stored) }
	put := func(name string, n, clients int, a *agent) operation {
		return l.timed(name, n, clients, func(i int) { set(a, url.PathEscape(name), i) })
	}
	ready := has(`"Key":"ready"`)
	return []operation{
		put("kv put, 1 writer", 150, 1, leader), put("kv put, 16 writers", 600, 16, leader), put("kv put, 64 writers", 1000, 64, leader),
		put("kv put, 1 writer, at client", 150, 1, client), put("kv put, 16 writers, at client", 600, 16, client),
		l.timed("kv put, 20 a second", 30, 1, func(i int) {
			leader.put("/v1/kv/slow", fmt.Sprint(i), stored)
			l.pause(50 * time.Millisecond)
		}),
		l.timed("kv put 200 KB", 10, 1, func(i int) { leader.put("/v1/kv/large", fmt.Sprint(i, strings.Repeat(value, 2000)), stored) }),
		l.timed("kv put, same value", 150, 1, func(int) { set(leader, "same", 0) }),
		follower.getter("kv get, at follower", 400, "/v1/kv/ready", ready),
		client.getter("kv get, at client", 400, "/v1/kv/ready", ready),
		leader.getter("kv get, consistent", 400, "/v1/kv/ready?consistent", ready),
		l.timed("kv delete", 100, 1, func(i int) { leader.delete(fmt.Sprint("/v1/kv/gone/", i), stored) }, func(i int) { set(leader, "gone", i) }),
		l.timed("kv delete tree of 1000", 2, 1,
			func(i int) { leader.delete(fmt.Sprintf("/v1/kv/tree%d/?recurse", i), stored) },
			func(i int) { leader.fillKeys(fmt.Sprint("tree", i), 1000) }),
		l.timed("txn of 50 sets", 20, 1, func(i int) { leader.fillKeys(fmt.Sprint("txn", i), 50) }),
		l.timed("command kv import 300", 1, 1, func(round int) {
			entries := list(300, ",", func(i int) string {
				return fmt.Sprintf(`{"key":"import%d/%d","flags":0,"value":%q}`, round, i, encodedValue)
			})
			client.command(mark{"Imported:", 300}, "kv", "import", "@"+client.write("import.json", "["+entries+"]"))
		}),
	}
}

// registrations returns the writes of an agent's own services. Their replies have no body.
func registrations(follower, client *agent) []operation {
	const ttl = `,"Check":{"TTL":"1h","Status":"passing"}`
	l := client.lab
	register := func(kind, check string) func(int) {
		return func(i int) {
			client.put("/v1/agent/service/register", fmt.Sprintf(`{"ID":"%s%d","Name":"%[1]s%[3]d","Port":80%s}`, kind, i, i%20, check))
		}
	}
	registerBeats := sync.OnceFunc(func() { l.parallel(0, 20, 4, register("beat", ttl)) })
	beats := func(int) { registerBeats() }
	return []operation{
		l.timed("agent register", 40, 1, register("plain", "")),
		l.timed("agent register, at follower", 40, 1, func(i int) { follower.put("/v1/agent/service/register", fmt.Sprintf(`{"Name":"own%d"}`, i)) }),
		l.timed("agent register with check", 40, 1, register("checked", ttl)),
		l.timed("agent register with check, 16 writers", 64, 16, register("many", ttl)),
		l.timed("agent register, unchanged", 40, 1, func(int) { register("beat", ttl)(0) }, beats),
		l.timed("agent deregister with check", 30, 1,
			func(i int) { client.put(fmt.Sprint("/v1/agent/service/deregister/gone", i), "") }, register("gone", ttl)),
		l.timed("TTL pass", 300, 1, func(i int) { client.put(fmt.Sprint("/v1/agent/check/pass/service:beat", i%20), "") }, beats),
		l.timed("TTL status change", 40, 1, func(i int) { client.put("/v1/agent/check/"+[]string{"fail", "pass"}[i%2]+"/service:beat1", "") }, beats),
		l.timed("maintenance on or off", 30, 1, func(i int) { client.put(fmt.Sprint("/v1/agent/service/maintenance/beat2?enable=", i%2 == 0), "") }, beats),
	}
}
