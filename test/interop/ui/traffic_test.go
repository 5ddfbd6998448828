package ui

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"consul.internal/test/harness"
)

// place registers an instance in a zone, on a node without an agent.
func (a *agent) place(service, id, zone, status string, number int) {
	a.t.Helper()
	a.put("/v1/catalog/register", fmt.Sprintf(`{"Node":"host-%[5]d","Address":"127.9.%[6]d.%[7]d",
		"Service":{"Service":%[1]q,"ID":%[2]q,"Port":80,"Meta":{"odd":"%[8]d"},"Locality":{"Region":"eu","Zone":%[3]q}},
		"Check":{"CheckID":%[2]q,"Name":"answers","ServiceID":%[2]q,"Status":%[4]q,"Output":"GET /health"}}`,
		service, id, zone, status, number, number/250, 1+number%250, number%2))
}

// draws waits until the cards of the visible diagram include these, each given as its state, title and share.
func (b *browser) draws(cards ...string) {
	b.t.Helper()
	b.await("the cards "+strings.Join(cards, ", "), `const svg = [...document.querySelectorAll('#flow svg')].find(s => s.checkVisibility());
		const all = [...svg?.querySelectorAll('g') ?? []].map(g => [g.classList[0], ...[...g.querySelectorAll('text')].slice(0, 2).map(t => t.textContent)].join(' '));
		return arguments[0].every(c => all.includes(c))`, cards)
}

func (b *browser) choose(name, value string) {
	b.t.Helper()
	b.click("css selector", fmt.Sprintf("select[name=%s] option[value=%q]", name, value))
}

// inspect checks and photographs the open page in both themes, at the width of a phone and of a laptop.
func (b *browser) inspect(name string) {
	b.t.Helper()
	for _, width := range []int{390, 1280} {
		var size [2]int
		b.resize(width, 560)
		b.run("const e = document.documentElement; return [e.scrollWidth, e.scrollHeight]", &size)
		if size[0] > width {
			b.t.Errorf("%s is %d pixels wide, not %d", name, size[0], width)
		}
		b.resize(width, min(size[1], 1800))
		var cut []string
		b.run(`return [...document.querySelectorAll('#flow g')].filter(g => g.closest('svg').checkVisibility()).filter(g => {
			const [card, title, share, detail] = [...g.querySelectorAll('rect, text')].map(e => e.getBoundingClientRect());
			return share.width && title.right > share.left || title.right > card.right || detail?.right > card.right || title.height < 11
		}).map(g => g.textContent)`, &cut)
		if len(cut) > 0 {
			b.t.Errorf("%s at %d pixels: texts overlap or are too small in %q", name, width, cut)
		}
		for _, theme := range []string{"dark", "light"} {
			b.run("document.documentElement.dataset.theme = arguments[0]", nil, theme)
			b.accessible()
			b.shoot(fmt.Sprintf("%s-%d-%s", name, width, theme))
		}
	}
	b.resize(1280, 860)
}

// TestTraffic checks the diagram of a service, the form for its policy, drains, and the other tabs of its page.
func TestTraffic(t *testing.T) {
	harness.Need(t, "chromium", "chromedriver")
	server := func(dc string) func([]string) (string, string) {
		return func(addrs []string) (string, string) {
			return "server-" + dc, fmt.Sprintf("server = true\nbootstrap_expect = 1\ndatacenter = %q\nretry_join_wan = [%q]", dc, addrs[0])
		}
	}
	all := newAgents(t, "", `primary_datacenter = "dc1" retry_interval_wan = "1s"`, server("dc1"), server("dc2"), server("dc3"))
	a := all[0]
	for _, dc := range []string{"dc1", "dc2", "dc3"} {
		a.awaitLeader(dc)
	}
	for n, zone := range []string{"a", "a", "b", "b", "c"} {
		a.place("web", fmt.Sprint("web-", n+1), zone, "passing", n+1)
	}
	a.place("web", "web-6", "a", "critical", 6)
	all[1].place("web", "web-7", "a", "passing", 7)
	all[1].place("web", "web-8", "a", "passing", 8)
	all[2].place("web", "web-9", "a", "passing", 9)
	b, dc1 := newBrowser(t, false, 1280, 860), a.url("/ui/dc1/")
	stored := func() string {
		var p struct {
			Split            []struct{ Weight, Datacenter any }
			Prefer, Failover any
			Warmup           any
		}
		harness.Within(b.t, patience, "the policy", func() error {
			return a.ask(http.MethodGet, "/v1/config/traffic-policy/web", "", &p)
		})
		return fmt.Sprint(p)
	}

	b.step("a service without a policy has equal shares", func(*testing.T) {
		b.open(dc1 + "services/web")
		b.draws("serving dc1 100%", "serving zone a 40%", "serving web-5 20%", "failing web-6 failing")
		b.inspect("flow-plain")
	})
	b.step("a tenth goes to dc2 after a preview", func(t *testing.T) {
		b.open(dc1 + "overview")
		b.follow("Services")
		b.follow("web")
		b.follow("Steer traffic")
		b.write("input[name=w1]", "10")
		b.choose("dc1", "dc2")
		b.draws("serving dc1 90%", "serving dc2 10%", "serving web-7 5%")
		b.sees("preview, not saved")
		if a.ask(http.MethodGet, "/v1/config/traffic-policy/web", "", nil) == nil {
			t.Error("the preview has written the policy")
		}
		b.inspect("flow-preview")
		const box = `const box = id => document.getElementById(id).getBoundingClientRect();`
		b.await("no gap under the diagram", box+`return box('drains').top - box('flow').bottom < 50 && box('policy').left > box('flow').right`)
		b.resize(390, 860)
		b.await("the form first on a phone", box+`return box('policy').bottom <= box('flow').top`)
		b.resize(1280, 860)
		b.press("Save")
		b.sees("Saved.")
		if got := stored(); got != "{[{90 <nil>} {10 dc2}] <nil> <nil> <nil>}" {
			t.Errorf("the policy is %s", got)
		}
	})
	b.step("a conflict is shown and other fields are kept", func(t *testing.T) {
		b.choose("prefer", "zone")
		b.write("input[name=failover]", "dc3")
		b.draws("standby dc3 0%")
		b.await("one standby for both legs", `return document.querySelectorAll('#shares .depth1').length === 3`)
		a.put("/v1/config", `{"Kind":"traffic-policy","Name":"web","Warmup":"1s"}`)
		b.sees("Somebody else has changed the policy")
		b.inspect("flow-conflict")
		b.press("Save mine")
		b.sees("Saved.")
		if got := stored(); got != "{[{90 <nil>} {10 dc2}] zone [dc3] 1s}" {
			t.Errorf("the policy is %s", got)
		}
	})
	b.step("the shares from a zone are those of DNS", func(t *testing.T) {
		b.choose("from", "b")
		b.draws("serving zone b 90%", "standby web-1 standby")
		var e struct {
			Instances []struct {
				ID    string
				Share float64
			}
		}
		if err := a.ask(http.MethodPut, "/v1/internal/dns/explain", `{"Name":"web.service.consul","Zone":"b","Region":"eu"}`, &e); err != nil {
			t.Fatal(err)
		}
		var cards []string
		for _, i := range e.Instances {
			if i.Share > 0 {
				cards = append(cards, fmt.Sprintf("serving %s %.0f%%", i.ID, 100*i.Share))
			}
		}
		if b.draws(cards...); len(cards) != 4 {
			t.Errorf("DNS has the shares %q", cards)
		}
	})
	b.step("the warnings of the servers are shown", func(*testing.T) {
		b.write("input[name=failover]", "dc3, dc9")
		b.press("Save")
		b.sees("Saved, with warnings")
		b.sees("dc9")
		b.inspect("flow-warnings")
		b.follow("Back to the diagram")
		a.put("/v1/config", `{"Kind":"traffic-policy","Name":"web","Split":[{"Weight":9},{"Weight":1,"Datacenter":"dc2"}]}`)
		b.await("the new weights", `return document.querySelector('[name=w0]').value === '9'`)
	})
	b.step("a zone is drained after a preview", func(*testing.T) {
		a.put("/v1/config", `{"Kind":"traffic-policy","Name":"web","Failover":["dc3"]}`)
		b.open(dc1 + "overview")
		b.follow("Drains")
		b.follow("Drain zone b")
		b.sees("stays on the other instances")
		b.inspect("drain-preview")
		b.write("input[name=reason]", "power work")
		b.press("Start drain")
		b.sees("The drain has started.")
		b.sees("power work")
		b.inspect("drains")
		b.open(dc1 + "services/web")
		b.draws("drained zone b 0%", "drained web-3 drained", "serving web-1 33.3%", "standby dc3 0%")
		b.await("the drained instances", `return document.querySelectorAll('#instances .st.drained').length === 2`)
		b.inspect("flow-drained")
		b.open(dc1 + "services")
		b.sees("2 drained")
		b.inspect("services-drained")
		b.follow("web")
		b.press("End drain")
		b.sees("This ends the drain for all services.")
		b.inspect("drain-end")
		b.press("End it now")
		b.sees("The drain has ended.")
		b.draws("serving zone b 40%")
	})
	b.step("one service is drained from its page", func(*testing.T) {
		b.follow("Drain")
		b.follow("Drain web in all of dc1")
		b.sees("moves to web in dc3")
		b.press("Start drain")
		b.draws("drained dc1 0%", "serving dc3 100%")
		b.press("End drain")
		b.press("End it now")
		b.draws("serving dc1 100%")
	})
	b.step("another datacenter is drained from its page", func(*testing.T) {
		b.open(dc1 + "datacenters/dc3")
		b.follow("Drain all of dc3")
		b.sees("has nowhere to go")
		b.press("Start drain")
		b.await("the drain on that page", `return location.pathname === '/ui/dc1/datacenters/dc3' && !!document.querySelector('#drains tbody tr')`)
		b.press("End drain")
		b.press("End it now")
		b.sees("Nothing is drained in dc3.")
	})
	b.step("a thousand instances with long names stay readable", func(*testing.T) {
		const name = "recommendation-engine-for-the-european-storefront"
		for n := 0; n < 1000; n += 50 {
			var ops []string
			for i := n; i < n+50; i++ {
				ops = append(ops, fmt.Sprintf(`{"Service":{"Verb":"set","Node":"host-1","Service":{"Service":%q,"ID":"%[1]s-%d","Meta":{"odd":"%d"},
					"Locality":{"Zone":"europe-central-%d"}}}}`, name, i, min(1, i%10), i%3))
			}
			a.put("/v1/txn", "["+strings.Join(ops, ",")+"]")
		}
		a.place(name, name+"-broken", "europe-central-1", "critical", 11)
		a.put("/v1/config", `{"Kind":"service-resolver","Name":"`+name+`","Subsets":{"stable":{"Filter":"Service.Meta.odd == 1"},
			"canary":{"Filter":"Service.Meta.odd == 0"}}}`)
		a.put("/v1/config", `{"Kind":"traffic-policy","Name":"`+name+`","Split":[{"Weight":95,"ServiceSubset":"stable"},{"Weight":5,"ServiceSubset":"canary"}]}`)
		b.open(dc1 + "services/" + name)
		b.draws("serving stable in dc1 95%", "serving 300 instances 31.7%")
		b.inspect("flow-large")
		b.follow("Routing")
		b.sees("Service.Meta.odd == 0")
		b.click("css selector", "#shares summary")
		b.inspect("flow-large-policy")
	})
	b.step("sidecar, callers, upstreams, intentions and splitter", func(*testing.T) {
		for from, to := range map[string]string{"web": `"db","Datacenter":"dc2","LocalBindPort":2},{"DestinationName":"shop"`, "shop": `"web"`, "webhooks": `"mail"`} {
			a.put("/v1/catalog/register", fmt.Sprintf(`{"Node":"mesh","Address":"127.9.9.9","Service":{"Service":"%s-proxy","Kind":"connect-proxy",
				"Port":1,"Proxy":{"DestinationServiceName":%[1]q,"Upstreams":[{"DestinationName":%s,"LocalBindPort":1}]}}}`, from, to))
		}
		a.put("/v1/connect/intentions/exact?source=shop&destination=web", `{"Action":"deny","Description":"not yet"}`)
		a.put("/v1/connect/intentions/exact?source=shop&destination=mail", `{"Action":"deny"}`)
		a.put("/v1/config", `{"Kind":"service-defaults","Name":"web","Protocol":"http"}`)
		a.put("/v1/config", `{"Kind":"service-splitter","Name":"web","Splits":[{"Weight":100}]}`)
		b.open(dc1 + "services/web/topology")
		b.await("each part", `const text = id => document.getElementById(id).innerText;
			return text('sidecars').includes('web-proxy') && /shop in dc1\s+denied/.test(text('callers')) && !text('callers').includes('webhooks') &&
				/db in dc2\s+not in the mesh/.test(text('upstreams')) && document.querySelector('#upstreams a').pathname === '/ui/dc1/services/shop' &&
				text('intentions').includes('not yet') && !text('intentions').includes('mail')`)
		b.inspect("service-connections")
		b.open(dc1 + "services/web/routing")
		b.sees("Splitter, for the mesh only")
		for _, path := range []string{"instances", "tags"} {
			b.open(dc1 + "services/web/" + path)
			b.sees("web-5")
		}
	})
	b.step("the picture of a split with a standby", func(*testing.T) {
		a.put("/v1/config", `{"Kind":"traffic-policy","Name":"web","Split":[{"Weight":80},{"Weight":20,"Datacenter":"dc2"},{"Weight":0,"Datacenter":"dc3"}]}`)
		a.put("/v1/drain", `{"Zone":"c","For":"2h","Reason":"power work"}`)
		b.open(dc1 + "services/web")
		b.draws("serving dc2 20%", "drained zone c 0%", "standby dc3 0%")
		b.inspect("flow")
		b.open(a.url("/ui/dc2/services/web"))
		b.draws("serving dc2 80%", "serving dc2 20%")
	})
	b.step("other datacenters, of which one is dead", func(*testing.T) {
		all[1].kill()
		b.open(dc1 + "services/web/elsewhere")
		b.await("both", `return /dc2\s+no answer\s+dc3\s+passing\s+1/.test(document.getElementById('elsewhere').innerText)`)
		b.inspect("service-elsewhere")
		b.follow("Summary")
		b.draws("lost dc2 0%", "serving dc1 100%")
		b.inspect("flow-lost")
	})
}

// TestTrafficWithTokens checks the diagram and its forms at a client agent with ACLs.
func TestTrafficWithTokens(t *testing.T) {
	s := newSite(t)
	b, w := newBrowser(t, false, 1280, 860), s.worker
	w.put("/v1/config", `{"Kind":"traffic-policy","Name":"web","Split":[{"Weight":75},{"Weight":25,"Service":"db"}]}`)
	b.login(s.base, rootToken)

	b.step("the page of a secondary datacenter saves in the primary", func(*testing.T) {
		b.open(s.base + "dc2/services/web/routing")
		b.write("input[name=w1]", "40")
		b.sees("preview, not saved")
		b.press("Save")
		b.sees("Saved.")
		b.open(s.base + "dc1/services/web")
		b.draws("serving dc1 60%", "serving db in dc1 40%")
	})
	b.step("a reader sees only its service and changes nothing", func(t *testing.T) {
		w.put("/v1/acl/policy", `{"Name":"reader","Rules":"service \"web\" { policy = \"read\" }\nnode_prefix \"\" { policy = \"read\" }"}`)
		b.open(s.base + ".login")
		b.write("input[name=token]", w.create(http.MethodPut, "/v1/acl/token", `{"Policies":[{"Name":"reader"}]}`).SecretID)
		b.click("css selector", "form.login button[type=submit]")
		b.await("the login", `return !location.pathname.includes('.login')`)
		b.open(s.base + "dc1/services/web/routing")
		b.draws("serving dc1 100%", "hidden db in dc1 ?")
		b.sees("only the instances that your token may read")
		b.sees("saving needs service:write")
		b.sees("needs operator:read")
		b.await("no link to db and no button", `return !document.querySelector('#flow a[href*="/db"], [formmethod=post], #drains .button')`)
		b.inspect("flow-reader")
		b.tolerated = "status of 403"
		b.run(`const save = document.querySelector('#policy form').appendChild(document.createElement('button'));
			save.formMethod = 'post'; save.click()`, nil)
		b.sees("Not allowed")
	})
}
