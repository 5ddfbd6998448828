package agent

import (
	"strings"
	"testing"
	"testing/synctest"

	"consul.internal/model/definition"
)

func TestCallerFromTheFilesStaysInForce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const sidecar, id = `"SidecarService":{"Port":1,"Check":{"TTL":"1h"}}`, "web" + definition.SidecarSuffix
		ok := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		decode := func(text string) *definition.Service {
			s, err := definition.DecodeService(strings.NewReader(text))
			ok(err)
			return s
		}
		files := func(user string) *Set {
			web := decode(`{"Name":"web","Connect":{"Unit":"web.service","User":"` + user + `",` + sidecar + `}}`)
			return &Set{Services: []definition.Service{*web}}
		}
		cfg, running := DefaultConfig(), runningSidecars{}
		cfg.NodeName, cfg.Address, cfg.DataDir, cfg.Set = "n", "192.0.2.1", t.TempDir(), *files("ann")
		var l *Local
		open := func() {
			var err error
			l, err = New(cfg, withStubs(Deps{Caller: running}))
			ok(err)
			l.UseProxy(running)
			ok(l.Open(t.Context()))
		}
		register := func(text string) { ok(l.RegisterService(t.Context(), decode(text), RegisterOptions{})) }
		// expect checks what "consul connect proxy" reads, and what the built-in proxy has if it runs the sidecar.
		expect := func(when, id, user string) {
			t.Helper()
			info, err := l.Service(id)
			ok(err)
			if got := info.Caller; (got == nil) != (user == "") || (got != nil && *got != (CallerInfo{"web.service", user})) {
				t.Errorf("%s: the caller of %s is %v, want user %q", when, id, got, user)
			}
			if got, runs := running[id]; runs && got != "1"+user {
				t.Errorf("%s: the built-in proxy runs %s as %q, want user %q", when, id, got, user)
			}
		}
		open()
		defer func() { _ = l.Close() }()

		const web = `{"Name":"web","Connect":{` + sidecar + `}}`
		register(web)
		expect("registered again", id, "ann")
		ok(l.DeregisterService(t.Context(), "web"))
		register(web)
		expect("deregistered and registered", id, "ann")
		ok(l.Close())
		open()
		expect("restarted", id, "ann")
		register(`{"Name":"` + id + `","Kind":"connect-proxy","Port":1,"Proxy":{"DestinationServiceName":"web"}}`)
		expect("the sidecar alone", id, "ann")

		for name, user := range map[string]string{"web": "ann", "other": ""} {
			register(`{"ID":"for-` + name + `","Name":"x","Connect":{"SidecarService":{"Port":1,"Check":{"TTL":"1h"},
				"Proxy":{"DestinationServiceID":"web","DestinationServiceName":"` + name + `"}}}}`)
			expect("another proxy", "for-"+name+definition.SidecarSuffix, user)
		}
		ok(l.Reload(files("bob")))
		expect("reloaded", "for-web"+definition.SidecarSuffix, "bob")
		register(web)
		expect("reloaded and registered", id, "bob")
		ok(l.Reload(&Set{}))
		expect("removed from the files", id, "")
	})
}
