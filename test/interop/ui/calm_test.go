package ui

import (
	"fmt"
	"net/http"
	"testing"

	"consul.internal/test/harness"
)

// TestCalm checks live updates, outages, conflicts, logins and filters.
func TestCalm(t *testing.T) {
	s := newSite(t)
	b, w, dc1 := newBrowser(t, false, 1280, 860), s.worker, s.base+"dc1/"

	b.step("a shared link asks for a login", func(*testing.T) {
		for _, page := range []string{"services/web", "nodes/worker", "kv/top/edit", "services", "overview"} {
			b.open(dc1 + page)
			if page == "overview" {
				b.sees("/etc/consul.token")
			} else {
				b.sees("Log in to see it")
			}
			b.sees("Log in with a token")
		}
		doomed := w.create(http.MethodPut, "/v1/acl/token", `{"Policies":[{"Name":"global-management"}]}`)
		b.login(s.base, doomed.SecretID)
		b.open(dc1 + "services/web")
		harness.Within(b.t, patience, "the deletion", func() error {
			return w.ask(http.MethodDelete, "/v1/acl/token/"+doomed.AccessorID, "", nil)
		})
		b.sees("Your token was deleted")
		b.follow("Use another token")
		b.write("input[name=token]", rootToken)
		b.press("Log in")
		b.sees("web-2")
	})
	b.login(s.base, rootToken)
	b.step("a random order is no change", func(t *testing.T) {
		for _, open := range []func(){func() {
			b.open(dc1 + "dns?name=web.service.consul&type=SRV")
		}, func() { b.open(dc1 + "queries"); b.follow("nearest-web") }} {
			open()
			b.sees("web-3")
			var updates int
			b.run(`return new Promise(done => setTimeout(() => done(performance.getEntriesByType('resource').filter(r => r.name.includes('.live=')).length), 4500))`, &updates)
			if updates > 1 { // the source of the answer can change after the first query
				t.Errorf("%s: %d updates", b.url(), updates)
			}
		}
	})
	b.step("nothing covers a node without checks", func(*testing.T) {
		b.open(dc1 + "nodes?q=bare")
		b.await("the name on top",
			`const a = document.querySelector('td.first a'), r = a.getBoundingClientRect(); return document.elementFromPoint(r.x + 2, r.y + 8) === a`)
	})
	b.step("headings do not wrap", func(*testing.T) {
		b.open(dc1 + "services")
		for _, width := range []int{900, 1920, 1280} {
			b.resize(width, 860)
			b.await("one line each", `return [...document.querySelectorAll('th a')].filter(a => a.offsetHeight < 22).length === 3`)
		}
	})
	b.step("only changed rows are touched", func(*testing.T) {
		b.open(dc1 + "services")
		b.run(`window.touched = new Set();
			new MutationObserver(all => { for (const m of all) for (const n of [m.target, ...m.addedNodes, ...m.removedNodes])
				touched.add((n.closest ? n : n.parentElement)?.closest('tbody tr')?.querySelector('a').textContent ?? 'web')
			}).observe(document.querySelector('tbody'), {subtree: true, childList: true, attributes: true, characterData: true})`, nil)
		w.put("/v1/agent/check/fail/web-2?note=refused", "")
		b.lists("billing,mail,cache,web,db,consul")
		w.put("/v1/agent/check/pass/web-2", "")
		b.lists("billing,mail,cache,db,consul,web")
		b.await("no other content changed",
			`return !['billing', 'cache', 'mail', 'consul'].some(n => touched.has(n)) && touched.has('web')`)
	})
	b.step("selection, focus and scroll position stay", func(*testing.T) {
		w.put("/v1/agent/check/fail/web-2?note=first+error", "")
		b.resize(1280, 400)
		defer b.resize(1280, 860)
		b.open(dc1 + "services/web")
		b.run(`window.pre = document.querySelector('.card pre'); pre.focus(); getSelection().selectAllChildren(pre); scrollTo(0, 30)`, nil)
		w.put("/v1/agent/check/warn/web-2?note=second+error", "")
		w.put("/v1/agent/check/fail/web-3?note=another", "")
		b.sees("another")
		b.await("all kept", `return String(getSelection()).trim() === 'first error' && document.activeElement === pre && scrollY === 30`)
		b.run(`getSelection().removeAllRanges()`, nil)
		b.sees("second error")
	})
	b.step("a conflict shows both texts", func(*testing.T) {
		b.open(dc1 + "kv/top/edit")
		b.write("#code", "mine")
		w.put("/v1/kv/top", "their longer text")
		b.sees("17 B") // the page is updated around the form
		b.press("Save")
		b.await("both", `return document.querySelector('.theirs')?.textContent === 'their longer text' && code.value === 'mine'`)
		b.press("Save mine")
		b.sees("Saved.")
		b.sees("4 B")
	})
	b.step("sorting and filters", func(*testing.T) {
		for _, name := range []string{"c", "A", "d", "B"} {
			w.put("/v1/acl/token", fmt.Sprintf(`{"Description":"job %s"}`, name))
		}
		b.open(dc1 + "acls/tokens?q=job")
		b.lists("job A,job B,job c,job d")
		b.follow("Name")
		b.lists("job d,job c,job B,job A")
		b.open(dc1 + "nodes")
		b.follow("3 passing")
		b.lists("worker,alpha,bare")
		b.open(dc1 + "services?sort=name")
		b.follow("http")
		b.lists("web")
		b.write("input[name=tag]", "prim")
		b.lists("db")
		b.click("css selector", "#dcs summary")
		b.follow("dc2")
		b.await("the filters", `return location.href.endsWith('/dc2/services?sort=name&tag=prim')`)
	})
	b.step("a long tag fits a phone", func(*testing.T) {
		b.resize(390, 800)
		defer b.resize(1280, 860)
		for _, page := range []string{"services", "services/billing", "nodes/host-07"} {
			b.open(dc1 + page)
			b.sees("billingbilling")
			b.await("390 pixels", "return document.documentElement.scrollWidth <= 390")
		}
	})
	outer := t
	b.step("an outage keeps the list, and pages come back whole", func(*testing.T) {
		b.tolerated = "status of 500"
		b.open(dc1 + "services")
		s.server.kill()
		b.sees("No answer since")
		b.sees("billing")
		b.open(dc1 + "services")
		b.sees("last known state")
		b.sees("billing")
		b.shoot("outage")
		b.open(dc1 + "kv/app/config/size/edit")
		b.find("css selector", ".problem")
		b.run(`window.list = open(arguments[0], '', 'popup')`, nil, dc1+"nodes?sort=name")
		b.await("an error in the list", `return !!list.document.querySelector('.problem')`)
		s.server.start(outer)
		b.await("the value", `return document.querySelector('#code')?.value === '12' && old.hidden`)
		b.await("the filters", `return !!list.document.querySelector('input[name=q]') && !!list.document.querySelector('.sums')`)
		b.run(`const q = list.document.querySelector('input[name=q]'); q.value = 'bare'; q.dispatchEvent(new Event('input', {bubbles: true}))`, nil)
		b.await("a working search", `return list.document.querySelectorAll('td.first').length === 1`)
	})
}
