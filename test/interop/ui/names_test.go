package ui

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"

	"consul.internal/test/harness"
)

// lookup asks the agent's DNS server for the IPv4 addresses of a name.
func (a *agent) lookup(name string) (string, error) {
	r := net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, a.Addr+":8600")
	}}
	ctx, cancel := context.WithTimeout(a.t.Context(), patience)
	defer cancel()
	ips, err := r.LookupIP(ctx, "ip4", name+".")
	return fmt.Sprint(ips), err
}

// resolves waits until a name has these addresses.
func (a *agent) resolves(t *testing.T, name, want string) {
	t.Helper()
	harness.Within(t, patience, name+" at "+want, func() error {
		if got, err := a.lookup(name); got != "["+want+"]" {
			return fmt.Errorf("%s %v", got, err)
		}
		return nil
	})
}

// examine checks the width and accessibility of the open page in both themes, and saves screenshots.
func (b *browser) examine(name string) {
	b.t.Helper()
	for _, width := range []int{390, 1280} {
		var size [2]int
		b.resize(width, 560)
		b.run("const e = document.documentElement; return [e.scrollWidth, e.scrollHeight]", &size)
		if size[0] > width {
			b.t.Errorf("%s is %d pixels wide, not %d", name, size[0], width)
		}
		b.resize(width, min(max(size[1], 760), 2400))
		for _, theme := range []string{"dark", "light"} {
			b.run("document.documentElement.dataset.theme = arguments[0]", nil, theme)
			b.accessible()
			b.shoot(fmt.Sprintf("%s-%d-%s", name, width, theme))
		}
	}
}

// within waits until an element has a text.
func (b *browser) within(css, text string) {
	b.t.Helper()
	b.await(text+" in "+css, "return document.querySelector(arguments[0])?.innerText.includes(arguments[1])", css, text)
}

// TestNames uses the pages for DNS traffic, DNS zones and search at a client agent.
func TestNames(t *testing.T) {
	s := newSite(t)
	b, w, dc1 := newBrowser(t, false, 1280, 860), s.worker, s.base+"dc1/"
	long := strings.Repeat("eu-central-accounting", 3)
	w.put("/v1/agent/service/register", `{"Name":"payments","Address":"10.1.0.5","Port":8443}`)
	w.put("/v1/agent/service/register", `{"Name":"paymentz","Address":"10.1.0.6"}`)
	w.put("/v1/catalog/register", `{"Datacenter":"dc2","Node":"far","Address":"10.2.0.1","Service":{"Service":"ledger"}}`)
	w.resolves(t, "payments.service.consul", "10.1.0.5")
	w.resolves(t, "ledger.service.dc2.consul", "10.2.0.1")
	traffic := func() {
		for name, n := range map[string]int{
			"web.service.consul": 90, "payments.service.consul": 40, "paymnets.service.consul": 12, "billing.service.consul": 7,
			"payments": 2, long + "." + long + ".service.consul": 1,
		} {
			for range n {
				_, _ = w.lookup(name) // some are meant to fail
			}
		}
	}
	traffic()
	narrow := w.create(http.MethodPut, "/v1/acl/token", fmt.Sprintf(`{"Policies":[{"ID":%q}]}`, w.create(http.MethodPut, "/v1/acl/policy",
		`{"Name":"narrow","Rules":"agent_prefix \"\" {policy=\"read\"} node_prefix \"\" {policy=\"read\"} operator=\"read\" `+
			`service \"payments\" {policy=\"read\"} dns_zone \"corp.example\" {policy=\"read\"}"}`).ID)).SecretID
	explain := func(name string) {
		b.t.Helper()
		b.open(dc1 + "dns")
		b.write("#name", name)
		b.press("Explain")
	}

	b.step("traffic needs agent:read", func(t *testing.T) {
		b.open(dc1 + "dns")
		b.sees("a token needs agent:read")
		if strings.Contains(b.text(), "paymnets") {
			t.Error("the anonymous token sees a queried name")
		}
	})
	b.login(s.base, rootToken)
	b.step("the DNS page shows this agent's traffic", func(*testing.T) {
		b.follow("DNS")
		b.sees("from the memory of this agent, worker")
		b.await("a chart with failures", `return ['replies', 'missing', 'failed'].every(c => document.querySelector('.dns-chart .' + c)?.getBBox().height > 0)`)
		b.within("#busiest tbody tr", "web.service.consul")
		b.within("#failing tbody tr", "paymnets.service.consul")
		b.within("#stale", "No answer is stale")
		b.click("css selector", ".dns-panel summary")
		b.within(".dns-panel table", "now")
	})
	b.step("a failing name leads to its cause", func(*testing.T) {
		b.follow("billing.service.consul")
		b.within("#diagnosis", "No healthy instance")
		b.within("#diagnosis", `check "disk" is critical`)
		b.examine("dns-unhealthy")
		b.follow("Open the service")
		b.sees("no space left on device")
		w.put("/v1/agent/service/maintenance/paymentz?enable=true", "")
		explain("paymentz")
		b.within("#diagnosis.maintenance", "All instances are in maintenance")
	})
	b.step("a misspelt name gets similar ones", func(*testing.T) {
		explain("paymnets.service.consul")
		b.within("#diagnosis", "No such service")
		b.within("#diagnosis", "paymentz.service.consul")
		b.examine("dns-misspelt")
		b.follow("payments.service.consul")
		b.within("#diagnosis", "The name resolves")
		for name, want := range map[string]string{
			"web.service.dc22.consul": "Did you mean web.service.dc2.consul", "ledgr.service.dc2.consul": "Did you mean ledger.service.dc2.consul",
			"wroker.node.consul": "Did you mean worker.node.consul", "any-dv.query.consul": "Did you mean any-db.query.consul",
			"web.servce.consul": "Did you mean web.service.consul", "web.consul": "Did you mean web.service.consul",
			"web.service.dc9.dc.consul": "No such datacenter", "payments.": "outside this agent's domain", "v9.web.service.consul": `does not have the tag "v9"`,
		} {
			explain(name)
			b.within("#diagnosis", want)
		}
	})
	b.step("a bare name is a service", func(*testing.T) {
		explain("payments")
		b.within("#diagnosis", "The name resolves")
		b.sees("10.1.0.5")
		b.open(s.base + "dc2/dns?name=ledger")
		b.sees("10.2.0.1")
	})

	b.tolerated = "status of 40"
	b.step("a first record creates its zone", func(t *testing.T) {
		b.open(dc1 + "overview")
		b.follow("DNS zones")
		b.examine("zones-empty")
		b.follow("Add record")
		b.write("[name=name]", "printer.corp.example")
		b.write("[name=value]", "10.0.0.400")
		b.press("Save")
		b.sees("Not saved")
		b.await("the input", `return document.querySelector('[name=value]').value === '10.0.0.400'`)
		b.write("[name=value]", "10.0.0.40")
		b.press("Save")
		b.sees("is in no DNS zone yet")
		b.examine("record-new")
		b.click("css selector", "[name=create]")
		b.press("Save")
		b.sees("Saved.")
		w.resolves(t, "printer.corp.example", "10.0.0.40")
	})
	b.step("a name below the domain needs no zone", func(t *testing.T) {
		b.open(dc1 + "zones?new=record")
		b.write("[name=name]", "git.consul")
		b.write("[name=value]", "10.0.0.7")
		b.press("Save")
		b.sees("Saved.")
		w.resolves(t, "git.consul", "10.0.0.7")
	})
	b.step("an alias that leads nowhere gets a warning", func(t *testing.T) {
		harness.Within(t, patience, "the copy in dc2", func() error {
			return w.ask(http.MethodGet, "/v1/dns/zones/corp.example?dc=dc2", "", nil)
		})
		b.open(s.base + "dc2/zones/corp.example")
		b.follow("Add record")
		for typed, full := range map[string]string{
			"x.example.org": "x.example.org.corp.example", "@": "corp.example", "a.Corp.example": "a.Corp.example", "a.other.": "a.other",
		} {
			b.write("[name=name]", typed)
			b.await(full, `return document.querySelector('output').value === arguments[0]`, "Full name: "+full)
		}
		b.write("[name=name]", "pay")
		b.follow("ALIAS")
		b.sees("Service, prepared query or node")
		b.write("[name=value]", "paymnets.service.consul")
		b.press("Save")
		b.sees("Saved, with a warning")
		b.follow("Continue")
		b.sees("target has no answer")
		b.click("xpath", "//tr[contains(., 'ALIAS')]//a[.='Explain']")
		b.within("#diagnosis", "may be meant to be payments")
	})
	const records = "/v1/dns/zones/corp.example/records"
	b.step("a concurrent change is not overwritten", func(t *testing.T) {
		b.open(dc1 + "zones/corp.example")
		b.click("xpath", "//tr[contains(., 'printer')]//a[.='Edit']")
		b.write("[name=value]", "10.0.0.41")
		w.put(records, `{"Changes":[{"Verb":"set","Name":"printer.corp.example","Type":"A","Data":["10.0.0.99"]}]}`)
		b.press("Save")
		b.within(".theirs", "10.0.0.99")
		b.examine("record-conflict")
		w.resolves(t, "printer.corp.example", "10.0.0.99")
		b.press("Save mine")
		b.sees("Saved.")
		w.resolves(t, "printer.corp.example", "10.0.0.41")
	})
	b.step("a record for one datacenter is changed alone", func(t *testing.T) {
		w.put(records, fmt.Sprintf(`{"Changes":[{"Verb":"set","Name":"printer.corp.example","Type":"A","Datacenter":"dc2","Data":["10.2.0.40"]},
			{"Verb":"set","Name":"*.apps.corp.example","Type":"ALIAS","Data":["payments.service.consul"]},
			{"Verb":"set","Name":"%s.%[1]s.corp.example","Type":"TXT","Data":["v=spf1 mx -all","%[1]s%[1]s"]}]}`, long))
		b.sees("only in dc2")
		b.examine("zone")
		b.click("xpath", "//tr[contains(., 'only in dc2')]//a[.='Edit']")
		b.press("Delete")
		b.press("Delete the record")
		b.sees("Deleted.")
		if text := b.text(); strings.Contains(text, "10.2.0.40") || !strings.Contains(text, "10.0.0.41") {
			t.Errorf("the wrong record was deleted: %s", text)
		}
	})
	b.step("a large zone has pages and a filter", func(*testing.T) {
		b.open(dc1 + "zones")
		b.follow("New zone")
		b.write("[name=name]", "corp.example")
		b.press("Save")
		b.sees("exists already")
		b.examine("zone-new")
		b.write("[name=name]", "lab.example")
		b.press("Save")
		b.sees("Saved.")
		for part := range 3 {
			var changes []string
			for i := part * 2000; i < (part+1)*2000; i++ {
				changes = append(changes, fmt.Sprintf(`{"Verb":"set","Name":"h%04d.lab.example","Type":"A","Data":["10.9.%d.%d"]}`, i, i/100, i%100))
			}
			w.put("/v1/dns/zones/lab.example/records", `{"Changes":[`+strings.Join(changes, ",")+`]}`)
		}
		b.sees("of 6002")
		b.follow("Next")
		b.sees("h0100.lab.example")
		b.write("input[name=q]", "10.9.59.99")
		b.sees("h5999.lab.example")
		b.open(dc1 + "zones")
		b.examine("zones")
		explain("nas.lab.example")
		b.within("#diagnosis", "No such record")
		b.follow("Add a record")
		b.write("[name=value]", "10.0.4.1")
		b.press("Save")
		b.sees("10.0.4.1")
	})

	finds := func(text, address string) {
		b.t.Helper()
		b.open(dc1 + "events")
		b.controlK()
		b.keys(text)
		b.await(text+" at "+address, `return document.querySelector('.results li a')?.href.endsWith(arguments[0])`, address)
	}
	b.step("search finds addresses, names, output and remote services", func(*testing.T) {
		for text, address := range map[string]string{
			"10.1.0.5:8443": "dc1/services/payments/instances/worker/payments", "v1.web.service.consul": "dc1/services/web",
			"web.service.dc2.consul": "dc2/services/web", "worker.node": "nodes/worker", "any-db": s.query, "any-db.query.consul": s.query,
			"printer": "corp.example?q=printer.corp.example", "h5999.lab.example": "lab.example?q=h5999.lab.example",
			"shop.apps.corp.example": "?q=%2A.apps.corp.example", "no space left": "nodes/host-07", "ledger": "dc2/services/ledger",
		} {
			finds(text, address)
		}
		b.open(dc1 + "search?q=lag+is")
		b.examine("search-output")
		b.open(dc1 + "search?q=web.service.consul")
		b.examine("search-name")
	})
	b.step("a token gets only names that it may read", func(t *testing.T) {
		b.open(s.base + ".login")
		b.write("input[name=token]", narrow)
		b.press("Log in")
		b.await("the login", `return !location.pathname.endsWith('.login')`)
		for path, seen := range map[string]string{
			"dns?name=paymnets": "payments.service.consul", "zones": "corp.example", "zones/corp.example": "printer",
			"search?q=payment": "payments", "search?q=lag+is": "Nothing matches", "search?q=led": "Nothing matches",
			"zones/lab.example": "Not allowed", "search?q=h5999.lab.example": "Nothing matches",
		} {
			b.open(dc1 + path)
			b.sees(seen)
			for _, hidden := range []string{"paymentz", "h0001", "Add record", "New zone"} {
				if strings.Contains(b.text(), hidden) {
					t.Errorf("%s shows %s", path, hidden)
				}
			}
		}
		b.open(dc1 + "zones/corp.example/printer.corp.example/A?edit")
		b.write("[name=value]", "10.6.6.6")
		b.press("Save")
		b.sees("Permission denied")
	})
	b.login(s.base, rootToken)
	b.step("a zone is deleted", func(t *testing.T) {
		b.open(dc1 + "zones/lab.example")
		b.follow("Edit or delete zone")
		b.press("Delete")
		b.sees("This deletes 6001 records")
		b.press("Delete the DNS zone")
		b.sees("Deleted.")
		var left json.RawMessage
		if err := w.ask(http.MethodGet, "/v1/dns/zones", "", &left); err != nil || strings.Contains(string(left), "lab.example") {
			t.Errorf("zones = %s, %v; want no lab.example", left, err)
		}
	})

	s.remote.kill()
	b.step("search goes on without a dead datacenter", func(*testing.T) {
		finds("payments", "dc1/services/payments")
		b.sees("No answer in time from dc2")
	})
	b.step("stale answers are listed", func(t *testing.T) {
		b.open(dc1 + "dns")
		harness.Within(t, patience, "a stale name", func() error {
			w.resolves(t, "ledger.service.dc2.consul", "10.2.0.1")
			traffic()
			var listed bool
			if b.run(`return stale.innerText.includes('ledger')`, &listed); !listed {
				return fmt.Errorf("not listed yet")
			}
			return nil
		})
		b.examine("dns-traffic")
		b.click("css selector", "#stale a")
		b.within("#diagnosis", "the answer is stale")
	})
	s.server.kill()
	b.step("traffic is shown without servers", func(*testing.T) {
		b.open(dc1 + "dns")
		b.within("#busiest", "web.service.consul")
	})
}
