package ui

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"consul.internal/test/harness"
)

// TestTasks does what operators come for, and asks the API for the result.
func TestTasks(t *testing.T) {
	s := newSite(t)
	b, w, dc1 := newBrowser(t, false, 1280, 1000), s.worker, s.base+"dc1/"
	b.login(s.base, rootToken)
	stored := func(path string, parts ...string) {
		b.t.Helper()
		var got json.RawMessage
		err := w.ask(http.MethodGet, path, "", &got)
		for _, part := range parts {
			if !strings.Contains(string(got), part) {
				b.t.Errorf("%s lacks %s: %.500s %v", path, part, got, err)
			}
		}
	}
	save := func() { b.t.Helper(); b.press("Save"); b.sees("Saved.") }
	remove := func(noun string) { b.t.Helper(); b.press("Delete"); b.press("Delete the " + noun); b.sees("Deleted.") }

	b.step("overview", func(*testing.T) {
		b.sees("disk on host-07: 3 services affected")
		b.await("what is down", `return [...document.querySelectorAll('[data-key=down] a')].map(a => a.text).join() === 'billing,mail'`)
		b.follow("changes of the last 10 minutes")
		b.sees("app/leader")
		b.open(dc1 + "services/web")
		b.sees("dig @" + w.Addr + " -p 8600 web.service.consul SRV")
		b.open(s.base + "dc2/overview")
		b.has(".headline.warning", "Services are down in dc1")
		b.has("[data-key=Services]", "all healthy")
		b.lacks("#causes")
	})
	b.step("search", func(*testing.T) {
		b.open(dc1 + "events")
		for text, page := range map[string]string{"db": "services/db", "127.0.7.8": "nodes/bare",
			"host-0": "nodes/host-07", "color": "color/edit", "schedul": "sessions", "pipel": s.token, "tester": "tester"} {
			b.controlK()
			b.keys(text + "\ue007")
			b.await(page, `return location.pathname.endsWith(arguments[0]) && document.readyState === 'complete'`, page)
		}
	})
	b.step("keys and locks", func(*testing.T) {
		b.open(dc1 + "kv/")
		b.click("css selector", ".fold")
		b.lists("app/,config/,leader,name,top")
		b.follow("Show values")
		b.sees("shop second line")
		b.write("input[name=q]", "lead")
		b.follow("app/leader")
		b.sees("by session scheduler on node bare")
		b.press("Copy")
		b.sees("Copied")
		b.press("Release lock")
		b.press("Release it")
		b.sees("The lock was released")
		b.await("no holder", `return !document.querySelector('#lock') && code.value.includes('owner')`)
		b.write("#code", "{\n\"a\": 1,\n\"b\": tru\n}\n")
		b.sees("Not valid JSON in line 3")
		b.follow("Which tokens can write it?")
		b.sees("pipeline\tpolicy app")
		b.follow("Locks")
		b.press("End session")
		b.press("End it")
		b.sees("The session was ended")
		stored("/v1/session/list", "[]")
	})
	b.step("large value", func(*testing.T) {
		w.put("/v1/kv/large", strings.Repeat(strings.Repeat("<", 99)+"\n", 5000))
		b.open(dc1 + "kv/large/edit")
		b.follow("Edit all of it")
		b.await("the editor", `return !!window.code && !!(code.value += 'end')`)
		save()
		dir := t.TempDir()
		allow := map[string]any{"cmd": "Browser.setDownloadBehavior", "params": map[string]string{"behavior": "allow", "downloadPath": dir}}
		b.call(http.MethodPost, "/goog/cdp/execute", allow, nil)
		b.follow("Download")
		harness.Within(b.t, patience, "the download", func() error {
			if value, err := os.ReadFile(filepath.Join(dir, "large")); len(value) != 500003 {
				return fmt.Errorf("got %d bytes (%v), want 500003", len(value), err)
			}
			return nil
		})
	})
	b.step("maintenance", func(*testing.T) {
		for page, node := range map[string]string{"nodes/worker": "worker", "nodes/bare": "bare",
			"services/web/instances/worker/web-1": "worker", "services/mail/instances/host-07/mail": "host-07"} {
			b.open(dc1 + page)
			b.press("Start maintenance")
			b.write("input[name=reason]", "new kernel")
			b.press("Start it")
			if strings.HasPrefix(page, "nodes/") { // they have the only instances of some services
				b.press("Start it anyway")
			}
			b.sees("In maintenance: new kernel")
			stored("/v1/health/node/"+node, "_maintenance", "new kernel")
			b.press("End maintenance")
			b.press("End it")
			b.sees("Start maintenance")
		}
		b.open(dc1 + "nodes/alpha")
		b.press("Start maintenance")
		b.sees("consul maint -enable")
	})
	b.step("access", func(*testing.T) {
		b.open(dc1 + "acls/policies?new")
		b.write("input[name=name]", "ops")
		b.write("#code", "operator = \"read\"\nkey \"a\" { policy = \"maybe\" }")
		b.press("Save")
		b.await("the line", `return document.querySelector('.wrong')?.textContent.startsWith('key') === true`)
		b.write("#code", `operator = "read"`)
		save()
		for _, path := range []string{"roles/" + s.role, "tokens/" + s.token} {
			b.open(dc1 + "acls/" + path + "?edit")
			b.click("css selector", "input[value=ops]")
			save()
		}
		stored("/v1/acl/role/"+s.role, `"ops"`, `"app"`)
		stored("/v1/acl/token/"+s.token, `"ops"`, `"deployers"`, `"Datacenters":["dc1"]`)
		b.write("input[name=name]", "top")
		b.press("Test")
		b.sees("denied")
	})
	b.step("new token", func(*testing.T) {
		b.open(dc1 + "acls/tokens?new")
		b.write("input[name=description]", "fresh")
		b.write("#code", `mesh = "read"`)
		b.write("input[name=ttl]", "1s")
		b.press("Save")
		b.sees("cannot be less than") // and its policy must not be in the way of the next attempt
		b.write("input[name=ttl]", "1h")
		b.press("Save")
		b.sees("Copy its SecretID")
		var secret string
		b.run(`return document.querySelector('pre').textContent`, &secret)
		stored("/v1/acl/tokens", `"SecretID":"`+secret+`"`, "ExpirationTime", "token-fresh")
		b.follow("Open the token")
		b.follow("Edit or delete")
		remove("token")
	})
	b.step("config entries", func(*testing.T) {
		b.open(s.base + "dc2/config?new")
		b.sees("primary datacenter")
		b.write("#code", `Kind = "service-defaults" Name = "mail" Protocol = "grpc"`)
		save()
		b.follow("Edit or delete")
		b.find("css selector", "#code")
		w.put("/v1/config", `{"Kind":"service-defaults","Name":"mail","Protocol":"http2"}`)
		b.press("Save")
		b.sees("http2")
		b.press("Save mine")
		b.sees("Saved.")
		stored("/v1/config/service-defaults/mail", "grpc")
		b.follow("Edit or delete")
		remove("config entry")
		b.open(dc1 + "config/service-intentions/db?edit")
		save()
	})
	b.step("queries", func(*testing.T) {
		b.open(dc1 + "queries/" + s.query + "?edit")
		b.await("no secret", `return !code.value.includes(arguments[0]) && !!(code.value = code.value.replace('any-db', 'some-db'))`, rootToken)
		save()
		stored("/v1/query/"+s.query, "some-db", rootToken)
		b.open(dc1 + "queries?new")
		b.run(`code.value = code.value.replaceAll('""', '"mail"')`, nil)
		save()
		b.follow("Edit or delete")
		remove("query")
	})
	b.step("traffic", func(*testing.T) {
		s.talk()
		b.open(dc1 + "mesh?q=shop")
		b.await("bytes", `return /shop → stock[^]*[1-9][\d.]* (Ki)?B sent/.test(document.body.innerText)`)
	})
	b.step("intentions", func(*testing.T) {
		b.open(dc1 + "intentions?new&source=web&destination=db")
		b.press("Save")
		b.sees("already exists")
		b.write("input[name=destination]", "cache")
		save()
		b.open(dc1 + "mesh?q=cache")
		b.sees("web => cache (allow)")
		w.create(http.MethodPost, "/v1/connect/intentions", `{"SourceName":"web","DestinationName":"mail","Action":"allow"}`)
		for _, to := range []string{"cache", "mail"} {
			b.open(dc1 + "intentions/web/" + to + "?edit")
			b.click("css selector", "input[value=deny]")
			save()
			stored("/v1/connect/intentions/exact?source=web&destination="+to, "deny")
			b.open(dc1 + "intentions/web/" + to + "?edit")
			remove("intention")
		}
	})
}
