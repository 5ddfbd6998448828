package api_test

import (
	"testing"

	"github.com/hashicorp/consul/api"

	"consul.internal/test/lab"
)

// TestKeysOfDatacenter uses keys, locks, transactions, sessions and events of another
// datacenter through the official client.
func TestKeysOfDatacenter(t *testing.T) {
	lab.Bubble(t, func(t *testing.T) {
		cluster, one, two := startDatacenters(t)
		w := &api.WriteOptions{Datacenter: "dc2"}

		kv, sessions := one.Client.KV(), one.Client.Session()
		if _, err := kv.Put(&api.KVPair{Key: "a/b", Value: []byte("v"), Flags: 7}, w); err != nil {
			t.Fatal(err)
		}
		if e, _, err := kv.Get("a/b", nil); err != nil || e != nil {
			t.Errorf("dc1 has the key of dc2: %v, %v", e, err)
		}
		for name, q := range map[string]*api.QueryOptions{
			"default": {Datacenter: "dc2"}, "consistent": {Datacenter: "dc2", RequireConsistent: true},
			"stale": {Datacenter: "dc2", AllowStale: true},
		} {
			if e, _, err := kv.Get("a/b", q); err != nil || e == nil || string(e.Value) != "v" || e.Flags != 7 {
				t.Errorf("%s: Get(a/b) = %v, %v; want value v with flags 7", name, e, err)
			}
			if names, _, err := kv.Keys("a/", "", q); err != nil || len(names) != 1 {
				t.Errorf("%s: names %v, %v", name, names, err)
			}
			ok, out, _, err := kv.Txn(api.KVTxnOps{{Verb: api.KVGet, Key: "a/b"}}, q)
			if err != nil || !ok || len(out.Results) != 1 || string(out.Results[0].Value) != "v" {
				t.Errorf("%s: transaction %v %+v, %v", name, ok, out, err)
			}
		}
		// A session needs a node of its own datacenter; the default is the agent's node,
		// which is in dc1.
		if _, _, err := sessions.Create(&api.SessionEntry{Name: "s"}, w); err == nil {
			t.Error("a session in dc2 was created on a node of dc1")
		}
		id, _, err := sessions.Create(&api.SessionEntry{Name: "s", Node: "two", TTL: "10s", Behavior: api.SessionBehaviorDelete}, w)
		if err != nil {
			t.Fatal(err)
		}
		if s, _, err := sessions.Info(id, nil); err != nil || s != nil {
			t.Errorf("dc1 has the session of dc2: %v, %v", s, err)
		}
		if s, _, err := sessions.Renew(id, w); err != nil || s == nil {
			t.Errorf("renewed: %v, %v", s, err)
		}
		if done, _, err := kv.Acquire(&api.KVPair{Key: "lock", Session: id}, w); err != nil || !done {
			t.Fatalf("acquire: %v, %v", done, err)
		}
		if e, _, err := two.Client.KV().Get("lock", nil); err != nil || e == nil || e.Session != id {
			t.Errorf("the lock in dc2: %v, %v", e, err)
		}
		if _, err := sessions.Destroy(id, w); err != nil {
			t.Error(err)
		}
		if e, _, err := two.Client.KV().Get("lock", nil); err != nil || e != nil {
			t.Errorf("after the session's end: %v, %v", e, err)
		}
		if _, err := kv.DeleteTree("a/", w); err != nil {
			t.Error(err)
		}
		if e, _, err := two.Client.KV().Get("a/b", nil); err != nil || e != nil {
			t.Errorf("after the deletion: %v, %v", e, err)
		}
		if _, _, err := one.Client.Event().Fire(&api.UserEvent{Name: "deploy", Payload: []byte("x")}, w); err != nil {
			t.Fatal(err)
		}
		cluster.Eventually(lab.Freshness, "the event", func() error {
			list, _, err := two.Client.Event().List("deploy", nil)
			return lab.Unless(err == nil && len(list) == 1 && string(list[0].Payload) == "x",
				"got %d events, %v; want one with the payload x", len(list), err)
		})
		if list, _, err := one.Client.Event().List("deploy", nil); err != nil || len(list) != 0 {
			t.Errorf("dc1 has the event of dc2: %v, %v", list, err)
		}
		if _, err := kv.Put(&api.KVPair{Key: "k"}, &api.WriteOptions{Datacenter: "dc9"}); err == nil {
			t.Error("a write to an unknown datacenter succeeded")
		} else {
			lab.Refused(t, err, 500, "No path to datacenter")
		}
	})
}
