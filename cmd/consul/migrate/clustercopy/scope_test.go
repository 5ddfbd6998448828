package clustercopy

import (
	"strings"
	"testing"
)

func TestObjectsOfAnotherScopeAreBlocked(t *testing.T) {
	query := func(service string) scripted {
		return scripted{"/v1/query": `200 [{"ID":"1","Name":"q","Service":{"Service":"db",` + service + `}},{"ID":"2","Name":"r","Service":{}}]`}
	}
	node := func(node, service string) scripted {
		return scripted{
			"/v1/catalog/nodes": `200 [{"Node":"n"}]`, "/v1/health/state/any": "200 []", "/v1/health/node/n": "200 []",
			"/v1/catalog/node/n": `200 {"Node":{"Node":"n",` + node + `},"Services":{"a":{"ID":"a","Service":"a",` + service + `}}}`,
		}
	}
	const local = `"Partition":"default","Namespace":"default","PeerName":""`
	for _, c := range []struct {
		kind Kind
		from scripted
		want string // the beginning of each change
	}{
		{queries(), query(`"Peer":"east"`), `blocked q it uses the peer "east" | create r`},
		{queries(), query(`"Namespace":"team"`), `blocked q it uses the namespace "team" | create r`},
		{queries(), query(`"Peer":"","Failover":{"Targets":[{"Peer":"east"}]},` + local), "create q | create r"},
		{roles(), scripted{"/v1/acl/roles": `200 [{"ID":"1","Name":"r","Partition":"p"}]`}, `blocked r it uses the partition "p"`},
		{keys(), scripted{"/v1/kv/": `200 [{"Key":"a","Namespace":"team"},{"Key":"b",` + local + `}]`}, "blocked a it uses | create b"},
		{externalNodes(), node(`"Partition":"p"`, local), "blocked n it uses | blocked n/a it uses"},
		{externalNodes(), node(local, `"PeerName":"east"`), "create n | blocked n/a it uses"},
		{externalNodes(), node(local, local), "create n | create n/a"},
	} {
		plan := planOf(t, Migration{}, c.kind, c.from, nil)
		got, want := strings.Split(plan, " | "), strings.Split(c.want, " | ")
		for i := range want {
			if len(got) != len(want) || !strings.HasPrefix(got[i], want[i]) {
				t.Errorf("the plan for %v is %q, want %q", c.from, plan, c.want)
				break
			}
		}
	}
}
