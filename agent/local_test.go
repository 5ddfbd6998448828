package agent

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"consul.internal/agent/tokens"
	"consul.internal/checks"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/definition"
)

// sameJSON compares a value's JSON with a text.
func sameJSON(t *testing.T, what string, v any, text string) {
	t.Helper()
	got, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	var a, b any
	if err := errors.Join(json.Unmarshal(got, &a), json.Unmarshal([]byte(text), &b)); err != nil {
		t.Fatal(err)
	}
	x, _ := json.Marshal(a)
	y, _ := json.Marshal(b)
	if string(x) != string(y) {
		t.Errorf("%s\n%s\nwant\n%s", what, x, y)
	}
}

func TestServicesAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServers()
		l := open(t, s, testConfig())
		sameJSON(t, "no services", l.Services(), `{}`)
		l.service(`{"Name":"web"}`)
		l.service(`{"ID":"web-2","Name":"web","Tags":["primary","v1"],"Address":"10.0.0.2","Port":8080,"Meta":{"version":"4"},
			"TaggedAddresses":{"lan":{"address":"10.0.0.2","port":8080},"wan":{"address":"198.18.0.1","port":80}},
			"EnableTagOverride":true,"Weights":{"Passing":10,"Warning":2}}`)
		l.service(`{"id":"snake","name":"snake","enable_tag_override":true,"tagged_addresses":{"lan":{"address":"1.2.3.4","port":5}},"meta":{"a_B":"b"}}`)
		l.service(`{"Name":"six","Address":"2001:db8::1","Port":1}`)
		l.service(`{"Kind":"connect-proxy","Name":"p","Port":1,"Proxy":{"DestinationServiceName":"web","Config":{"a":1}},"Connect":{"SidecarService":{}}}`)
		l.service(`{"Name":"native","Connect":{"Native":true},"SocketPath":"/run/x"}`)
		sameJSON(t, "services", l.Services(), `{
			"web":{"ID":"web","Service":"web","Tags":[],"Meta":{},"Port":0,"Address":"","Weights":{"Passing":1,"Warning":1},"EnableTagOverride":false,"Datacenter":"dc1"},
			"web-2":{"ID":"web-2","Service":"web","Tags":["primary","v1"],"Meta":{"version":"4"},"Port":8080,"Address":"10.0.0.2",
				"TaggedAddresses":{"lan":{"Address":"10.0.0.2","Port":8080},"lan_ipv4":{"Address":"10.0.0.2","Port":8080},"wan":{"Address":"198.18.0.1","Port":80},"wan_ipv4":{"Address":"10.0.0.2","Port":8080}},
				"Weights":{"Passing":10,"Warning":2},"EnableTagOverride":true,"Datacenter":"dc1"},
			"snake":{"ID":"snake","Service":"snake","Tags":[],"Meta":{"a_B":"b"},"Port":0,"Address":"","TaggedAddresses":{"lan":{"Address":"1.2.3.4","Port":5}},
				"Weights":{"Passing":1,"Warning":1},"EnableTagOverride":true,"Datacenter":"dc1"},
			"six":{"ID":"six","Service":"six","Tags":[],"Meta":{},"Port":1,"Address":"2001:db8::1",
				"TaggedAddresses":{"lan_ipv6":{"Address":"2001:db8::1","Port":1},"wan_ipv6":{"Address":"2001:db8::1","Port":1}},
				"Weights":{"Passing":1,"Warning":1},"EnableTagOverride":false,"Datacenter":"dc1"},
			"p":{"Kind":"connect-proxy","ID":"p","Service":"p","Tags":[],"Meta":{},"Port":1,"Address":"","Weights":{"Passing":1,"Warning":1},"EnableTagOverride":false,"Datacenter":"dc1",
				"Proxy":{"DestinationServiceName":"web","Config":{"a":1},"MeshGateway":{},"Expose":{}}},
			"native":{"ID":"native","Service":"native","Tags":[],"Meta":{},"Port":0,"Address":"","SocketPath":"/run/x","Connect":{"Native":true},
				"Weights":{"Passing":1,"Warning":1},"EnableTagOverride":false,"Datacenter":"dc1"}}`)
		one, err := l.Service("web")
		if err != nil || one.ContentHash == "" {
			t.Fatal(one, err)
		}
		again, _ := l.Service("web")
		l.service(`{"Name":"web","Port":81}`)
		other, _ := l.Service("web")
		if one.ContentHash != again.ContentHash || one.ContentHash == other.ContentHash {
			t.Errorf("hashes %s, %s and after a change %s", one.ContentHash, again.ContentHash, other.ContentHash)
		}
	})
}

func TestWaitService(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := open(t, newServers(), testConfig())
		l.service(`{"Name":"web"}`)
		one, _ := l.Service("web")
		wait := func(hash string) (*ServiceInfo, time.Duration, error) {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			start := time.Now()
			info, err := l.WaitService(ctx, "web", hash)
			return info, time.Since(start), err
		}
		if _, took, err := wait("other"); err != nil || took != 0 {
			t.Errorf("another hash: %v after %v", err, took)
		}
		if info, took, err := wait(one.ContentHash); err != nil || took != 10*time.Second || info.ContentHash != one.ContentHash {
			t.Errorf("no change: %v %v after %v", info, err, took)
		}
		time.AfterFunc(2*time.Second, func() { l.service(`{"Name":"else"}`) })
		time.AfterFunc(3*time.Second, func() { l.service(`{"Name":"web","Port":1}`) })
		if info, took, err := wait(one.ContentHash); err != nil || took != 3*time.Second || info.Port != 1 {
			t.Errorf("a change: %v %v after %v", info, err, took)
		}
		info, _ := l.Service("web")
		time.AfterFunc(time.Second, func() { _ = l.DeregisterService(context.Background(), "web") })
		if _, took, err := wait(info.ContentHash); !errors.Is(err, fault.NotFound) || took != time.Second {
			t.Errorf("deregistered: %v after %v", err, took)
		}
	})
}

func TestRegistrationsRefused(t *testing.T) {
	cfg := testConfig()
	cfg.EnableScriptChecks, cfg.EnableLocalScriptChecks = false, true
	l, err := New(cfg, withStubs(Deps{Caller: newServers()}))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	for _, tt := range []struct{ what, body, err string }{
		{"service", ``, "EOF"},
		{"service", `{"Name":`, "unexpected EOF"},
		{"service", `{"Name":"x"} trailing`, "after top-level value"},
		{"service", `[]`, "expected a JSON object, found a list"},
		{"service", `{"Port":1}`, "Missing service name"},
		{"service", `{"Name":"x","Port":"http"}`, `Port: expected a whole number, found the text "http"`},
		{"service", `{"Name":"x","Port":1.5}`, "Port: expected a whole number, found the number 1.5"},
		{"service", `{"Name":"x","Port":70000}`, "Invalid service port 70000"},
		{"service", `{"Name":"x","Tags":"a"}`, "Tags: expected a list"},
		{"service", `{"Name":"x","Tags":["a",1]}`, "Tags[1]: expected a text, found the number 1"},
		{"service", `{"Name":"x","Weights":{"Passing":0,"Warning":-1}}`, "Invalid Weights: Passing must be greater than 0"},
		{"service", `{"Name":"x","Weights":{"Passing":1,"Warning":-1}}`, "Invalid Weights: Warning must be greater"},
		{"service", `{"Name":"x","Address":"0.0.0.0"}`, "Invalid service address"},
		{"service", `{"Name":"x","Address":"::"}`, "Invalid service address"},
		{"service", `{"Name":"x","Meta":{"a b":"c"}}`, "Invalid Service Meta: Couldn't load metadata pair ('a b', 'c'): Key contains invalid characters"},
		{"service", `{"Name":"x","Bogus":1}`, `unknown field "Bogus"`},
		{"service", `{"Name":"x","name":"y"}`, `field "name" is given twice`},
		{"service", `{"Name":"x","Meta":{"a":"1","a":"2"}}`, `field "Meta.a" is given twice`},
		{"service", `{"Name":"x","Kind":"connect-proxy"}`, "DestinationServiceName must be non-empty"},
		{"service", `{"Name":"x","Check":{"HTTP":"http://x/"}}`, "Invalid check: Interval must be > 0"},
		{"service", `{"Name":"x","Check":{"Bogus":1}}`, `unknown field "Check.Bogus"`},
		{"service", `{"Name":"x","Checks":[{"CheckID":"a","TTL":"1s"},{"CheckID":"a","TTL":"1s"}]}`, `duplicate check ID "a"`},
		{"service", `{"Name":"x","Check":{"Args":["true"],"Interval":"1s"}}`, "Scripts are disabled on this agent from remote calls"},
		{"service", `{"Name":"x","Check":{"CheckID":"serfHealth","TTL":"1s"}}`, "reserved"},
		{"service", `{"Name":"x","Proxy":{"Config":` + strings.Repeat(`{"a":`, 100) + "1" + strings.Repeat("}", 100) + `}}`, "nested deeper"},
		{"service", `{"Name":"` + strings.Repeat("x", definition.MaxBody) + `"}`, "larger than"},
		{"check", `{"Name":"x","HTTP":"http://localhost/"}`, "Invalid check: Interval must be > 0"},
		{"check", `{"Name":"x"}`, "Invalid check: TTL must be > 0 for TTL checks"},
		{"check", `{"TTL":"10s"}`, "Missing check name"},
		{"check", `{"Name":"x","TTL":"10s","Interval":"10s","HTTP":"http://localhost/"}`, "Invalid check: Interval and TTL cannot both be specified"},
		{"check", `{"Name":"x","TTL":"10s","Status":"superb"}`, "Bad check status"},
		{"check", `{"Name":"x","TTL":"abc"}`, `time: invalid duration "abc"`},
		{"check", `{"Name":"x","Header":{"a":"b"}}`, "Header.a: expected a list"},
		{"update", `{`, "unexpected EOF"},
		{"update", `{"Status":1}`, "Status: expected a text"},
	} {
		var err error
		switch tt.what {
		case "service":
			var def *definition.Service
			if def, err = definition.DecodeService(strings.NewReader(tt.body)); err == nil {
				err = l.RegisterService(context.Background(), def, RegisterOptions{})
			}
		case "check":
			var def *definition.Check
			if def, err = definition.DecodeCheck(strings.NewReader(tt.body)); err == nil {
				err = l.RegisterCheck(context.Background(), def)
			}
		case "update":
			_, err = definition.DecodeCheckUpdate(strings.NewReader(tt.body))
		}
		if err == nil || !strings.Contains(err.Error(), tt.err) || !errors.Is(err, fault.Invalid) {
			t.Errorf("%.80s: error %v, want an invalid one with %q", tt.body, err, tt.err)
		}
	}
	if n := len(l.Services()) + len(l.Checks()); n != 0 {
		t.Errorf("%d refused registrations have left something", n)
	}
}

// TestOSServiceNeedsSystemd checks that a machine without systemd is not reported as a
// mistake in the request.
func TestOSServiceNeedsSystemd(t *testing.T) {
	dir := t.TempDir()
	for _, tt := range []struct{ runDir, err string }{{dir, ""}, {filepath.Join(dir, "none"), "not implemented"}} {
		cfg := testConfig()
		cfg.Systemd = checks.Systemd{RunDir: tt.runDir, Command: "/bin/true"}
		l := open(t, newServers(), cfg)
		def, err := definition.DecodeCheck(strings.NewReader(`{"Name":"x","OSService":"y","Interval":"1h"}`))
		if err != nil {
			t.Fatal(err)
		}
		err = l.RegisterCheck(context.Background(), def)
		if tt.err == "" {
			if err != nil || l.Checks()["x"] == nil || l.Checks()["x"].Type != "os_service" {
				t.Errorf("with systemd: %v, %v", err, l.Checks())
			}
			continue
		}
		if err == nil || fault.Of(err) != "" || !strings.HasPrefix(err.Error(), tt.err) || len(l.Checks()) != 0 {
			t.Errorf("without systemd: %v, %v", err, l.Checks())
		}
	}
}

func TestUnknownIDs(t *testing.T) {
	l, err := New(testConfig(), withStubs(Deps{Caller: newServers()}))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	service := `Unknown service ID "nope". Ensure that the service ID is passed, not the service name.`
	check := `Unknown check ID "nope". Ensure that the check ID is passed, not the check name.`
	_, one := l.Service("nope")
	_, health := l.ServiceHealth("nope")
	_, _, named := l.ServicesHealth("nope")
	for text, err := range map[string]error{
		service:                           l.DeregisterService(context.Background(), "nope"),
		service + " ":                     l.EnableServiceMaintenance(context.Background(), "nope", "", ""),
		service + "  ":                    l.DisableServiceMaintenance(context.Background(), "nope", ""),
		check:                             l.DeregisterCheck(context.Background(), "nope"),
		check + " ":                       l.UpdateTTL(context.Background(), "nope", catalog.Passing, ""),
		"unknown service ID: nope":        one,
		"ServiceId nope not found":        health,
		"ServiceName nope Not Found":      named,
		`ServiceID "nope" does not exist`: l.RegisterCheck(context.Background(), &definition.Check{Name: "x", TTL: time.Hour, ServiceID: "nope"}),
	} {
		if err == nil || err.Error() != strings.TrimSpace(text) || !errors.Is(err, fault.NotFound) {
			t.Errorf("error %v, want %q", err, text)
		}
	}
}

func TestChecksAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := testConfig()
		cfg.Set = Set{
			Checks:   []definition.Check{ttlCheck("filecheck", time.Hour)},
			Services: []definition.Service{{Name: "f", Checks: []definition.Check{{TCP: "127.0.0.1:1", Interval: time.Hour}}}},
		}
		l := open(t, newServers(), cfg)
		l.check(`{"Name":"mem","TTL":"3600000000000ns","Notes":"memory"}`)
		l.check(`{"ID":"tcp","Name":"tcp","TCP":"127.0.0.1:1","Interval":"1h","Timeout":"1s"}`)
		l.service(`{"Name":"db","ID":"db1","Tags":["a"],"Checks":[{"TTL":"1h"},{"Name":"named","check_id":"mine","ttl":3600000000000,"Status":"passing"}]}`)
		l.check(`{"ID":"dbttl","Name":"db ttl","ServiceID":"db1","TTL":"1h","Status":"passing"}`)
		common := `"Node":"n1","CreateIndex":0,"ModifyIndex":0,"Definition":{},"ExposedPort":0,`
		sameJSON(t, "checks", l.Checks(), `{
			"filecheck":{`+common+`"CheckID":"filecheck","Name":"filecheck","Notes":"","Output":"","ServiceID":"","ServiceName":"","ServiceTags":[],"Status":"critical","Type":"","Interval":"0s","Timeout":"0s"},
			"service:f":{`+common+`"CheckID":"service:f","Name":"Service 'f' check","Notes":"","Output":"","ServiceID":"f","ServiceName":"f","ServiceTags":[],"Status":"critical","Type":"tcp","Interval":"1h0m0s","Timeout":""},
			"mem":{`+common+`"CheckID":"mem","Name":"mem","Notes":"memory","Output":"","ServiceID":"","ServiceName":"","ServiceTags":[],"Status":"critical","Type":"ttl","Interval":"0s","Timeout":"0s"},
			"tcp":{`+common+`"CheckID":"tcp","Name":"tcp","Notes":"","Output":"","ServiceID":"","ServiceName":"","ServiceTags":[],"Status":"critical","Type":"tcp","Interval":"1h0m0s","Timeout":"1s"},
			"service:db1:1":{`+common+`"CheckID":"service:db1:1","Name":"Service 'db' check","Notes":"","Output":"","ServiceID":"db1","ServiceName":"db","ServiceTags":["a"],"Status":"critical","Type":"ttl","Interval":"","Timeout":""},
			"mine":{`+common+`"CheckID":"mine","Name":"named","Notes":"","Output":"","ServiceID":"db1","ServiceName":"db","ServiceTags":["a"],"Status":"passing","Type":"ttl","Interval":"","Timeout":""},
			"dbttl":{`+common+`"CheckID":"dbttl","Name":"db ttl","Notes":"","Output":"","ServiceID":"db1","ServiceName":"db","ServiceTags":["a"],"Status":"passing","Type":"ttl","Interval":"0s","Timeout":"0s"}}`)
		if err := l.UpdateTTL(context.Background(), "tcp", catalog.Passing, ""); err == nil ||
			err.Error() != `CheckID "tcp" does not have associated TTL` || fault.Of(err) != "" {
			t.Errorf("passing a check that is no TTL check: %v", err)
		}
		if err := l.UpdateTTL(context.Background(), "mem", "great", ""); !errors.Is(err, fault.Invalid) || err.Error() != "Invalid check status: 'great'" {
			t.Errorf("a status that is none: %v", err)
		}
	})
}

func TestReregistration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := open(t, newServers(), testConfig())
		l.service(`{"Name":"web","Checks":[{"CheckID":"a","TTL":"1h"},{"CheckID":"b","TTL":"1h"}]}`)
		l.check(`{"ID":"c","Name":"c","ServiceID":"web","TTL":"1h"}`)
		l.check(`{"ID":"n","Name":"n","TTL":"1h"}`)
		for _, id := range []string{"a", "b", "c", "n"} {
			l.ttl(id, catalog.Passing, "ok")
		}
		// A repeated registration keeps the status, and restarts the TTL of the checks that it contains.
		time.Sleep(50 * time.Minute)
		l.service(`{"Name":"web","Tags":["new"],"Checks":[{"CheckID":"a","TTL":"1h"}]}`)
		l.check(`{"ID":"n","Name":"n","TTL":"1h"}`)
		want(t, "checks", l.states(), "a=passing ok", "b=passing ok", "c=passing ok", "n=passing ok")
		if tags := l.Checks()["c"].ServiceTags; !slices.Equal(tags, []string{"new"}) {
			t.Errorf("tags of a check that stayed: %q", tags)
		}
		time.Sleep(11 * time.Minute)
		const expired = "=critical TTL expired (last output before timeout follows): ok"
		want(t, "after the first TTL", l.states(), "a=passing ok", "b"+expired, "c"+expired, "n=passing ok")
		time.Sleep(50 * time.Minute)
		want(t, "after the second TTL", l.states(), "a"+expired, "b"+expired, "c"+expired, "n"+expired)
		// A changed definition of a service's check keeps the status; a single check
		// takes the status of its definition.
		l.ttl("b", catalog.Warning, "so so")
		l.service(`{"Name":"web","Checks":[{"CheckID":"b","TTL":"2h","Status":"passing"}]}`)
		l.check(`{"ID":"n","Name":"n","TTL":"1h","Status":"passing"}`)
		if b, n := l.Checks()["b"], l.Checks()["n"]; b.Status != catalog.Warning || n.Status != catalog.Passing || n.Output != "" {
			t.Errorf("check b = %+v, check n = %+v; want b warning, and n passing without output", b, n)
		}
		// replace-existing-checks removes the checks that are not in the request,
		// except maintenance.
		if err := l.EnableServiceMaintenance(context.Background(), "web", "", ""); err != nil {
			t.Fatal(err)
		}
		if err := l.RegisterService(context.Background(),
			&definition.Service{Name: "web", Checks: []definition.Check{ttlCheck("d", time.Hour)}}, RegisterOptions{ReplaceExistingChecks: true}); err != nil {
			t.Fatal(err)
		}
		want(t, "checks", slices.Sorted(maps.Keys(l.Checks())), "_service_maintenance:web", "d", "n")
		if err := l.DeregisterService(context.Background(), "web"); err != nil {
			t.Fatal(err)
		}
		want(t, "checks", slices.Sorted(maps.Keys(l.Checks())), "n")
	})
}

// TestCheckInheritsToken checks that a check without a token is written with its service's token,
// also after a restart.
func TestCheckInheritsToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, cfg := newServers(), testConfig()
		cfg.DataDir = t.TempDir()
		cfg.Set.Services = []definition.Service{{Name: "web", Token: "secret"}}
		for i, status := range []catalog.Status{catalog.Passing, catalog.Warning} {
			l := open(t, s, cfg)
			if i == 0 {
				l.check(`{"Name":"c","ServiceID":"web","TTL":"1h"}`)
			}
			time.Sleep(time.Second)
			s.take()
			l.ttl("c", status, "")
			if got := s.take(); len(got) != 1 || !strings.HasSuffix(got[0], " token:secret") {
				t.Errorf("start %d: %q", i+1, got)
			}
			l.close()
		}
	})
}

// TestMaintenanceTokens checks that the maintenance of a service is written with the token that the
// service is registered with, and that of the node with the agent's token.
func TestMaintenanceTokens(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		own, err := tokens.New(map[tokens.Kind]string{
			tokens.Default: "default", tokens.Agent: "agent", tokens.FileService: "files",
		}, "", tokens.Never, zap.NewNop())
		if err != nil {
			t.Fatal(err)
		}
		s, cfg := newServers(), testConfig()
		cfg.Set.Services = []definition.Service{{Name: "filed"}, {Name: "own", Token: "secret"}}
		l := open(t, s, cfg, func(d *Deps) { d.Tokens = own })
		l.service(`{"Name":"web"}`)
		time.Sleep(time.Second)
		s.take()
		for id, token := range map[string]string{"filed": "files", "own": "secret", "web": "default"} {
			if err := l.EnableServiceMaintenance(t.Context(), id, "", ""); err != nil {
				t.Error(err)
			}
			if got := s.take(); len(got) != 1 || !strings.HasSuffix(got[0], " register _service_maintenance:"+id+"=critical token:"+token) {
				t.Errorf("calls for %s = %q, want one registration of a critical maintenance check with token %q", id, got, token)
			}
		}
		if err := l.EnableNodeMaintenance(t.Context(), "", ""); err != nil {
			t.Error(err)
		}
		if got := s.take(); len(got) != 1 || !strings.HasSuffix(got[0], " token:agent") {
			t.Errorf("node: %q", got)
		}
	})
}

func TestMaintenance(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServers()
		l := open(t, s, testConfig())
		do := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		l.service(`{"Name":"web","Port":80}`)
		do(l.EnableServiceMaintenance(context.Background(), "web", "broken disk", ""))
		do(l.EnableServiceMaintenance(context.Background(), "web", "other", ""))
		sameJSON(t, "checks", l.Checks(), `{"_service_maintenance:web":{"CheckID":"_service_maintenance:web","CreateIndex":0,"Definition":{},"ExposedPort":0,
			"Interval":"","ModifyIndex":0,"Name":"Service Maintenance Mode","Node":"n1","Notes":"broken disk","Output":"","ServiceID":"web","ServiceName":"web",
			"ServiceTags":[],"Status":"critical","Timeout":"","Type":"maintenance"}}`)
		h, err := l.ServiceHealth("web")
		do(err)
		sameJSON(t, "health", h, `{"AggregatedStatus":"maintenance","Checks":[{"CheckID":"_service_maintenance:web","CreateIndex":0,"Definition":{"Body":"",
			"DeregisterCriticalServiceAfter":"0s","GRPC":"","GRPCUseTLS":false,"HTTP":"","Header":null,"Interval":"0s","Method":"","OSService":"","TCP":"","TCPUseTLS":false,
			"TLSServerName":"","TLSSkipVerify":false,"Timeout":"0s","UDP":""},"ExposedPort":0,"ModifyIndex":0,"Name":"Service Maintenance Mode","Node":"n1",
			"Notes":"broken disk","Output":"","ServiceID":"web","ServiceName":"web","ServiceTags":null,"Status":"critical","Type":""}],
			"Service":{"Address":"","Datacenter":"dc1","EnableTagOverride":false,"ID":"web","Meta":{},"Port":80,"Service":"web","Tags":[],"Weights":{"Passing":1,"Warning":1}}}`)
		do(l.EnableNodeMaintenance(context.Background(), "", ""))
		time.Sleep(time.Second)
		want(t, "catalog", s.holds(), "service web", "check _node_maintenance=critical", "check _service_maintenance:web=critical")
		if c := l.Checks()["_node_maintenance"]; c.Name != "Node Maintenance Mode" ||
			c.Notes != "Maintenance mode is enabled for this node, but no reason was provided. This is a default message." {
			t.Errorf("node maintenance check = %+v, want the default name and notes", c)
		}
		do(l.DisableServiceMaintenance(context.Background(), "web", ""))
		do(l.DisableServiceMaintenance(context.Background(), "web", ""))
		do(l.DisableNodeMaintenance(context.Background(), ""))
		do(l.EnableServiceMaintenance(context.Background(), "web", "", ""))
		if c := l.Checks()["_service_maintenance:web"]; c.Notes != "Maintenance mode is enabled for this service, "+
			"but no reason was provided. This is a default message." {
			t.Errorf("service maintenance check = %+v, want the default notes", c)
		}
		do(l.DisableServiceMaintenance(context.Background(), "web", ""))
		time.Sleep(time.Second)
		want(t, "catalog", s.holds(), "service web")
	})
}

func TestServicesHealth(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := open(t, newServers(), testConfig())
		l.service(`{"Name":"web","ID":"w1","Check":{"TTL":"1h","Status":"passing"}}`)
		l.service(`{"Name":"web","ID":"w2","Check":{"TTL":"1h","Status":"warning"}}`)
		l.service(`{"Name":"db"}`)
		for _, step := range []struct {
			do    func() error
			worst catalog.Status
			each  []catalog.Status
		}{
			{func() error { return nil }, "warning", []catalog.Status{"passing", "warning"}},
			{func() error {
				return l.RegisterCheck(context.Background(), &definition.Check{Name: "n", TTL: time.Hour})
			}, "critical", []catalog.Status{"critical", "critical"}},
			{func() error { return l.UpdateTTL(context.Background(), "n", catalog.Passing, "") }, "warning", []catalog.Status{"passing", "warning"}},
			{func() error { return l.EnableServiceMaintenance(context.Background(), "w1", "", "") }, "maintenance", []catalog.Status{"maintenance", "warning"}},
		} {
			if err := step.do(); err != nil {
				t.Fatal(err)
			}
			list, worst, err := l.ServicesHealth("web")
			var each []catalog.Status
			for _, h := range list {
				each = append(each, h.AggregatedStatus)
			}
			if err != nil || worst != step.worst || !slices.Equal(each, step.each) {
				t.Errorf("%s %q %v, want %s %q", worst, each, err, step.worst, step.each)
			}
		}
	})
}

func TestNamesThatDNSCannotCarry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := open(t, newServers(), testConfig())
		l.service(`{"Name":"my_service","Tags":["ok","a.b","b_c"]}`)
		l.service(`{"Name":"fine","Tags":["ok"]}`)
		if n := l.logs.FilterMessageSnippet("Service name may not be discoverable").Len(); n != 1 {
			t.Errorf("%d warnings about names", n)
		}
		if n := l.logs.FilterMessageSnippet("Service tag may not be discoverable").Len(); n != 1 {
			t.Errorf("%d warnings about tags", n)
		}
		if l.Services()["my_service"] == nil {
			t.Error("the service is not there")
		}
	})
}

// TestRegistrationsOfOtherClients checks that empty checks are ignored, and that named
// ports and the locality are kept, also after a restart.
func TestRegistrationsOfOtherClients(t *testing.T) {
	cfg := persistent(t)
	l := open(t, newServers(), cfg)
	l.service(`{"Name":"a","Check":{},"Namespace":"default","Partition":""}`)
	l.service(`{"Name":"b","Check":{"TTL":"0s","Args":[],"Header":{},"CheckID":"","ID":"","Script":""}}`)
	l.service(`{"Name":"c","Ports":[{"Name":"metrics","Port":9090},{"Name":"http","Port":8080,"Default":true}]}`)
	l.service(`{"Name":"d","Locality":{"Region":"r1","Zone":"z1"}}`)
	l.close()
	l = open(t, newServers(), cfg)
	if len(l.Checks()) != 0 {
		t.Errorf("checks %v", l.Checks())
	}
	ports := catalog.ServicePorts{{Name: "metrics", Port: 9090}, {Name: "http", Port: 8080, Default: true}}
	if c, err := l.Service("c"); err != nil || c.Port != 8080 || !slices.Equal(c.Ports, ports) {
		t.Errorf("service %+v, %v", c, err)
	}
	if d, err := l.Service("d"); err != nil || d.Locality == nil || *d.Locality != (catalog.Locality{Region: "r1", Zone: "z1"}) {
		t.Errorf("service %+v, %v", d, err)
	}
}
