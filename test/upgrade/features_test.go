package upgrade_test

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// upgradeFeature is a kind of object that is written during an upgrade. In its texts, NAME stands for the name of the
// object, and OUTSIDE for a loopback address without a server.
type upgradeFeature struct {
	name       string
	since      int    // the release that introduced it: 3 is 0.3.0
	write      string // method and path
	body       string
	read, want string // a path, and a text that its answer has once the object is stored
}

func upgradeFeatures() []upgradeFeature {
	return []upgradeFeature{
		{"key", 1, "PUT /v1/kv/NAME?dc=dc1", "NAME", "/v1/kv/NAME", "NAME"},
		{"session", 1, "PUT /v1/session/create?dc=dc1", `{"Name":"NAME","Node":"s0","NodeChecks":[]}`, "/v1/session/list", "NAME"},
		{"query", 1, "POST /v1/query?dc=dc1", `{"Name":"NAME","Service":{"Service":"web"}}`, "/v1/query", "NAME"},
		{"defaults", 2, "PUT /v1/config", `{"Kind":"service-defaults","Name":"NAME"}`, "/v1/config/service-defaults/NAME", "NAME"},
		{"policy", 3, "PUT /v1/config", `{"Kind":"traffic-policy","Name":"NAME","Failover":["dc2"]}`, "/v1/config/traffic-policy/NAME", "dc2"},
		{"drain", 3, "PUT /v1/drain?dc=dc1", `{"Service":"NAME","Zone":"z","For":"2h"}`, "/v1/drains", "NAME"},
		{"zone", 3, "PUT /v1/dns/zones/NAME.example", "{}", "/v1/dns/zones/NAME.example", "NAME"},
		{"record", 3, "PUT /v1/dns/records", `{"Changes":[{"Verb":"set","Name":"NAME.a.example","Type":"A","Data":["10.0.0.1"]}]}`,
			"/v1/dns/zones/a.example/records", "NAME"},
		{"tsig", 3, "PUT /v1/dns/keys/NAME", `{"Zone":"a.example"}`, "/v1/dns/keys", "NAME"},
		{"everywhere", 4, "PUT /v1/config", `{"Kind":"traffic-policy","Name":"*","Failover":["dc2"],"Everywhere":true}`,
			"/v1/config/traffic-policy/*", "Everywhere"},
		{"forwarded", 4, "PUT /v1/dns/zones/NAME.example", `{"Forward":{"Servers":["OUTSIDE"]}}`, "/v1/dns/zones/NAME.example", "OUTSIDE"},
		{"secondary", 4, "PUT /v1/dns/zones/NAME.example", `{"Source":{"Primaries":["OUTSIDE"]}}`, "/v1/dns/zones/NAME.example", "OUTSIDE"},
		{"shared-tsig", 4, "PUT /v1/dns/keys/NAME", `{"Zone":"a.example","MoreZones":["b.example"]}`, "/v1/dns/keys", "NAME"},
		{"threshold", 5, "PUT /v1/config", `{"Kind":"traffic-policy","Name":"NAME","LastResort":"critical","LastResortBelow":30}`,
			"/v1/config/traffic-policy/NAME", "LastResortBelow"},
	}
}

// object returns a feature with a name that no other object has.
func (u *upgradeCluster) object(f upgradeFeature) upgradeFeature {
	u.objects++
	f.name = fmt.Sprintf("%s-%03d", f.name, u.objects)
	fill := strings.NewReplacer("NAME", f.name, "OUTSIDE", u.outside).Replace
	f.write, f.body, f.read, f.want = fill(f.write), fill(f.body), fill(f.read), fill(f.want)
	return f
}

func (f upgradeFeature) send(ctx context.Context, at *harness.Agent) error {
	method, path, _ := strings.Cut(f.write, " ")
	_, err := at.Call(ctx, method, path, f.body)
	return err
}

// storedAt returns an error unless a server's own copy of the state has the object.
func (f upgradeFeature) storedAt(ctx context.Context, at *harness.Agent) error {
	text, err := at.Call(ctx, http.MethodGet, f.read+"?stale", "")
	if err == nil && !strings.Contains(text, f.want) {
		err = fmt.Errorf("%s lacks %s: %s", f.read, f.want, text)
	}
	return err
}

// try writes a feature. What the former release has must be stored. What is new must be refused until all servers know it.
func (u *upgradeCluster) try(try upgradeTry) {
	u.t.Helper()
	agents := u.agents()
	at := agents[try.agent%len(agents)]
	switch f := try.feature; {
	case f.since <= u.former, u.upgraded() && u.runsNewer(at):
		u.store(f, at)
	case f.since == u.former+1:
		want := fmt.Sprintf("0.%d.0", f.since)
		if !u.runsNewer(at) {
			want = http.StatusText(http.StatusBadRequest) // it does not know the field
		}
		u.refuses(f, at, want)
	}
}

// store writes an object that must survive the rest of the upgrade.
func (u *upgradeCluster) store(f upgradeFeature, at *harness.Agent) {
	u.t.Helper()
	f = u.object(f)
	harness.Eventually(u.t, "the write of "+f.name, func(ctx context.Context) error {
		err := f.send(ctx, at)
		if err != nil && f.storedAt(ctx, u.servers[u.leader()].Agent) == nil {
			return nil // only the answer was lost
		}
		return err
	})
	u.stored = append(u.stored, f)
}

// checkStored checks that each server has all objects that were stored.
func (u *upgradeCluster) checkStored() {
	u.t.Helper()
	for i, s := range u.servers {
		for _, f := range u.stored {
			harness.Eventually(u.t, fmt.Sprintf("%s at s%d", f.name, i), func(ctx context.Context) error { return f.storedAt(ctx, s.Agent) })
		}
	}
}

// refuses checks that a write is refused with a text that has want, and that it leaves nothing behind.
func (u *upgradeCluster) refuses(f upgradeFeature, at *harness.Agent, want string) {
	u.t.Helper()
	f = u.object(f)
	leader := u.servers[u.leader()].Agent
	held := func() (text string) {
		harness.Eventually(u.t, "a read of "+f.read, func(ctx context.Context) (err error) {
			text, err = leader.Call(ctx, http.MethodGet, f.read+"?consistent", "")
			if err != nil && strings.Contains(err.Error(), http.StatusText(http.StatusNotFound)) {
				return nil
			}
			return err
		})
		return text
	}
	before := held()
	logged := "" // Eventually reports only the last error, which may be its own timeout
	harness.Eventually(u.t, "the refusal of "+f.name, func(ctx context.Context) error {
		err := f.send(ctx, at)
		if err == nil {
			u.t.Fatalf("%s was accepted beside a server of the former release: %s", f.name, held())
		}
		if strings.Contains(err.Error(), want) {
			return nil
		}
		if err.Error() != logged {
			logged = err.Error()
			u.t.Logf("%s: the error lacks %q: %v", f.name, want, err)
		}
		return err
	})
	if after := held(); after != before {
		u.t.Fatalf("%s was refused, but has changed %s from %s to %s", f.name, f.read, before, after)
	}
}

// refusesNewData checks that a leader of this version stores nothing that the former release cannot read, and says why.
func (u *upgradeCluster) refusesNewData(leader int) {
	u.t.Helper()
	want := "on the servers of all datacenters"
	if slices.ContainsFunc(u.servers, func(s *lab.Process) bool { return !u.runsNewer(s.Agent) }) {
		want = "on all servers"
	}
	for _, f := range upgradeFeatures() {
		if f.since > u.former {
			u.refuses(f, u.servers[leader].Agent, want)
		}
	}
}
