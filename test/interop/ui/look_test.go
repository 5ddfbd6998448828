package ui

import (
	"fmt"
	"testing"
)

// TestLook checks width and accessibility of every page in both themes and three widths, and
// saves screenshots of their whole height.
func TestLook(t *testing.T) {
	s := newSite(t)
	s.talk()
	b, dc1 := newBrowser(t, false, 1280, 860), s.base+"dc1/"
	look := func(name string) {
		for _, width := range []int{390, 1920, 1280} {
			var size [2]int
			b.resize(width, 560)
			b.run("const e = document.documentElement; return [e.scrollWidth, e.scrollHeight]", &size)
			if size[0] > width {
				t.Errorf("%s is %d pixels wide, not %d", name, size[0], width)
			}
			b.resize(width, size[1])
			for _, theme := range []string{"dark", "light"} {
				b.run("document.documentElement.dataset.theme = arguments[0]", nil, theme)
				b.accessible()
				b.shoot(fmt.Sprintf("%s-%d-%s", name, width, theme))
			}
		}
	}
	b.open(dc1 + "services/web")
	look("denied")
	b.login(s.base, rootToken)
	all := map[string]string{
		"overview": "overview", "well": "../dc2/overview", "login": "../.login", "changes": "changes", "sessions": "sessions", "search": "search?q=app",
		"keys": "kv/?open=app/&open=app/config/", "key": "kv/app/leader/edit", "mesh": "mesh", "service": "services/cache",
		"intentions": "intentions?source=web&destination=db", "intention-new": "intentions?new", "tester": "acls/tester?resource=key&name=app/a",
		"token": "acls/tokens/" + s.token + "?resource=key&name=top", "token-new": "acls/tokens?new", "policy": "acls/policies/" + s.policy,
		"role": "acls/roles/" + s.role, "role-edit": "acls/roles/" + s.role + "?edit",
		"query": "queries/" + s.query, "query-edit": "queries/" + s.query + "?edit", "machines": "machines",
	}
	for _, p := range pages("../") {
		if all[p.name] == "" {
			all[p.name] = p.path
		}
	}
	for name, path := range all {
		b.open(dc1 + path)
		b.await("no error", `document.querySelector('#maintenance summary')?.click(); return !document.querySelector('.problem')`)
		look(name)
	}
	b.open(dc1 + "acls/policies/" + s.policy + "?edit")
	b.run(`code.value = code.value.replace('policy', 'polcy')`, nil)
	b.press("Save")
	b.sees("Not saved")
	look("policy-error")
	b.open(dc1 + "config/service-defaults/web?edit")
	s.worker.put("/v1/config", `{"Kind":"service-defaults","Name":"web","Protocol":"grpc"}`)
	b.press("Save")
	b.sees("Save mine")
	look("conflict")
	b.controlK()
	b.keys("b")
	b.sees("billing")
	look("palette")
	b.open(dc1 + "nodes/worker")
	b.press("Start maintenance")
	b.write("input[name=reason]", "new kernel")
	b.press("Start it")
	b.sees("Start it anyway")
	look("confirm")
	b.tolerated = "status of 500"
	b.open(dc1 + "services")
	s.server.kill()
	b.sees("No answer since")
	look("outage")
}
