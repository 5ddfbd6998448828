package ui

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
)

// row waits until the row of a list that begins with a text also has the other texts.
func (b *browser) row(begins string, has ...string) {
	b.t.Helper()
	b.await(fmt.Sprintf("the row %q with %q", begins, has), `return [...document.querySelectorAll('tbody tr')]
		.map(r => r.innerText.replace(/\s+/g, ' ').trim() + ' ').some(r => r.startsWith(arguments[0] + ' ') && (arguments[1] ?? []).every(t => r.includes(t)))`,
		begins, has)
}

// hasNowhere checks that a text is not in the page, not even hidden.
func (b *browser) hasNowhere(text string) {
	b.t.Helper()
	var html string
	if b.run("return document.querySelector('main').innerHTML", &html); strings.Contains(html, text) {
		b.t.Errorf("%s has %q", b.page, text)
	}
}

// TestLists checks that lists put failures first, and show what helps.
func TestLists(t *testing.T) {
	s := newSite(t)
	w, b, dc1 := s.worker, newBrowser(t, false, 1280, 860), s.base+"dc1/"
	for _, n := range []int{10, 2, 1} {
		status := map[bool]string{true: "critical", false: "passing"}[n == 1]
		w.put("/v1/catalog/register", fmt.Sprintf(`{"Node":"rack-%d","Address":"127.0.9.%[1]d","Locality":{"Region":"r","Zone":"zone-a"},
			"Service":{"Service":"x-app"},"Check":{"Name":"up","ServiceID":"x-app","Status":%q,"Output":"\u001b[1;31mFAIL\u001b[0m: no answer"}}`, n, status))
	}
	w.put("/v1/catalog/register", `{"Node":"far","Address":"127.0.9.20","Service":{"Service":"x-zebra"},
		"Check":{"Name":"up","ServiceID":"x-zebra","Status":"critical"}}`)
	w.put("/v1/agent/service/register", `{"Name":"x-base"}`)
	w.put("/v1/agent/service/maintenance/x-base?enable=true", "")
	b.login(s.base, rootToken)

	b.step("a service that is down comes first", func(*testing.T) {
		b.open(dc1 + "services?q=x-")
		b.lists("x-zebra,x-app,x-base")
		b.row("x-zebra", "down")
	})
	b.step("maintenance is no failure", func(*testing.T) {
		b.follow("1 maintenance")
		b.lists("x-base")
		b.await("no red", "return !document.querySelector('tbody .critical')")
		b.follow("x-base")
		b.await("no red", "return document.querySelector('main .st.maintenance') && !document.querySelector('main .card.critical, .checks .critical')")
	})
	b.step("a sidecar is a part of its service", func(*testing.T) {
		b.open(dc1 + "services?q=web")
		b.lists("web")
		b.row("web", "mesh")
		b.open(dc1 + "services?q=sidecar")
		b.lists("web-sidecar-proxy")
	})
	b.step("a node has its own state, and numbers sort by value", func(*testing.T) {
		b.open(dc1 + "nodes?q=rack&sort=name")
		b.lists("rack-1,rack-2,rack-10")
		b.row("rack-1", "passing", "zone-a", "x-app")
		b.await("no IDs", `return ![...document.querySelectorAll('th')].some(h => h.innerText === 'ID')`)
	})
	b.step("check output has no colour codes", func(*testing.T) {
		b.open(dc1 + "services/x-app/instances/rack-1/x-app")
		b.sees("FAIL: no answer")
		b.hasNowhere("[1;31m")
	})
	b.step("values of keys need a click, and secrets stay hidden", func(*testing.T) {
		w.put("/v1/kv/app/config/db_password", "hunter2")
		w.put("/v1/kv/app/config/url", "postgres://app:hunter2@db/app")
		b.open(dc1 + "kv/app/config/")
		b.row("color")
		b.hasNowhere("green")
		b.follow("Show values")
		b.row("color", "green")
		b.row("db_password", "(hidden)")
		b.hasNowhere("hunter2")
	})
	b.step("folders have counts", func(*testing.T) {
		b.open(dc1 + "kv/app/")
		b.row("config/", "4 keys")
	})
	b.step("a slash before a new key's name is dropped", func(t *testing.T) {
		b.open(dc1 + "kv/app/config/")
		b.press("Create")
		b.write("input[name=name]", "/web/new")
		b.press("Create the key")
		b.sees("Saved")
		if err := w.ask(http.MethodGet, "/v1/kv/app/config/web/new", "", nil); err != nil {
			t.Error(err)
		}
	})
	b.step("a description keeps its lines", func(t *testing.T) {
		id := w.create(http.MethodPut, "/v1/acl/policy", `{"Name":"lines","Description":"one\ntwo"}`).ID
		for _, typed := range []string{"", "\nthree"} {
			b.open(dc1 + "acls/policies/" + id + "?edit")
			b.run("document.querySelector('[name=description]').value += arguments[0]", nil, typed)
			b.press("Save")
			b.sees("Saved")
			var stored struct{ Description string }
			if err := w.ask(http.MethodGet, "/v1/acl/policy/"+id, "", &stored); err != nil || stored.Description != "one\ntwo"+typed {
				t.Errorf("stored description = %q, %v; want %q", stored.Description, err, "one\ntwo"+typed)
			}
		}
	})
	b.step("Consul's addresses for new objects", func(*testing.T) {
		for path, field := range map[string]string{
			"intentions/create": "source", "services/web/intentions/create": "source",
			"acls/policies/create": "name", "acls/roles/create": "name", "acls/tokens/create": "description",
		} {
			b.open(dc1 + path)
			b.find("css selector", "form.edit [name="+field+"]")
		}
	})
}
