package ui

import (
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"

	"consul.internal/test/harness"
)

// shop starts three servers and a client agent in dc1, and a server in each of dc2 and dc3, with a dozen services in three zones.
func shop(t *testing.T) []*agent {
	harness.Need(t, "chromium", "chromedriver")
	member := func(name, zone, text string) func([]string) (string, string) {
		return func(addrs []string) (string, string) {
			return name, fmt.Sprintf("locality { region = \"eu\" zone = %q }\n%s", zone, strings.ReplaceAll(text, "FIRST", addrs[0]))
		}
	}
	const local, remote = `server = true bootstrap_expect = 3 retry_join = ["FIRST"]`, `server = true bootstrap_expect = 1 retry_join_wan = ["FIRST"]`
	a := newAgents(t, "", `primary_datacenter = "dc1" retry_interval = "1s" retry_interval_wan = "1s" autopilot { cleanup_dead_servers = false }`,
		member("server-1", "a", local), member("server-2", "b", local), member("server-3", "c", local),
		member("worker", "a", `retry_join = ["FIRST"]`),
		member("server-4", "a", remote+` datacenter = "dc2"`), member("server-5", "a", remote+` datacenter = "dc3"`))
	for _, dc := range []string{"dc1", "dc2", "dc3"} {
		a[3].awaitLeader(dc)
	}
	for i, name := range strings.Fields("web api auth cart checkout payments search orders mail images postgres redis") {
		for _, at := range a {
			if at != a[3] {
				at.put("/v1/agent/service/register",
					fmt.Sprintf(`{"Name":%q,"Port":%d,"Check":{"CheckID":%[1]q,"Name":"health","TTL":"1h","Status":"passing"}}`, name, 9000+i))
			}
		}
	}
	return a
}

// lookUp sends DNS queries for web.service.consul, and waits for each answer.
func (a *agent) lookUp(times int) {
	a.t.Helper()
	conn, err := net.Dial("udp", a.Addr+":8600")
	if err != nil {
		a.t.Fatal(err)
	}
	defer conn.Close()
	for range times {
		if _, err := conn.Write([]byte("\x00\x01\x01\x00\x00\x01\x00\x00\x00\x00\x00\x00\x03web\x07service\x06consul\x00\x00\x01\x00\x01")); err != nil {
			a.t.Fatal(err)
		}
		if _, err := conn.Read(make([]byte, 1500)); err != nil {
			a.t.Fatal(err)
		}
	}
}

// has waits for an element that matches css and contains text.
func (b *browser) has(css, text string) {
	b.t.Helper()
	b.await(fmt.Sprintf("%q in %s", text, css),
		"return [...document.querySelectorAll(arguments[0])].some(e => e.textContent.includes(arguments[1]))", css, text)
}

// lacks waits until no element matches css.
func (b *browser) lacks(css string) {
	b.t.Helper()
	b.await("no "+css, "return !document.querySelector(arguments[0])", css)
}

// portray checks width and accessibility of the open page on a phone and a desktop in both themes, and saves screenshots.
func (b *browser) portray(name string) {
	b.t.Helper()
	for _, width := range []int{390, 1280} {
		var size [2]int
		b.resize(width, 560)
		b.run("const e = document.documentElement; return [e.scrollWidth, e.scrollHeight]", &size)
		if size[0] > width {
			b.t.Errorf("%s is %d pixels wide, not %d", name, size[0], width)
		}
		b.resize(width, size[1])
		for _, theme := range []string{"dark", "light"} {
			b.run("document.documentElement.dataset.theme = arguments[0]", nil, theme)
			b.accessible()
			b.shoot(fmt.Sprintf("%s-%d-%s", name, width, theme))
		}
	}
	b.resize(1280, 800)
}

// TestSituations brings a federation into six situations, and saves the first screen of the overview in each.
func TestSituations(t *testing.T) {
	a := shop(t)
	w, b := a[3], newBrowser(t, false, 1280, 860)
	dc1 := w.url("/ui/dc1/")
	b.resize(1280, 800)
	situation := func(name, state, headline, tile string) {
		b.t.Helper()
		w.lookUp(500)
		b.open(dc1 + "overview")
		b.has(".headline."+state+" h2", headline)
		b.has(".figure."+state, tile)
		b.await("the tiles in their usual order", `return [...document.querySelectorAll('.figures li')].map(e => e.dataset.key).join() === arguments[0]`,
			"Quorum,Datacenters,Services,Drains,DNS queries")
		b.shoot("situation-" + name)
		b.portray("overview-" + name)
	}
	checks := func(verb, output string, services ...string) {
		for _, at := range a[:3] {
			for _, name := range services {
				at.put("/v1/agent/check/"+verb+"/"+name+"?note="+output, "")
			}
		}
	}

	b.step("all is well", func(*testing.T) {
		b.open(dc1 + "overview")
		b.has(".figure", "3 of 3")
		situation("well", "passing", "All is well", "can lose 1 server")
		w.lookUp(500) // the screenshots can take longer than the rate remembers
		b.await("a rate", `return /^[1-9]/.test(document.querySelector('.figure[href$="/dns"] b').textContent)`)
		b.lacks(".alarm, main .critical, main .warning")
	})
	b.step("a drained zone is neutral", func(*testing.T) {
		drain := w.create(http.MethodPut, "/v1/drain", `{"Zone":"b","For":"2h","Reason":"new switches"}`)
		situation("drained-zone", "maintenance", "Availability zone b is drained", "1 active")
		b.lacks("main .critical, main .warning")
		b.open(dc1 + "datacenters/dc1")
		b.has("#drains", "new switches")
		b.portray("datacenter")
		harness.Within(b.t, patience, "the end of the drain", func() error {
			return w.ask(http.MethodDelete, "/v1/drain/"+drain.ID, "", nil)
		})
	})
	b.step("a service is down", func(*testing.T) {
		checks("fail", "dial+tcp+10.0.4.7:5432:+connection+refused", "payments")
		b.open(dc1 + "overview")
		b.has(".headline .impacts", "payments: no answer")
		situation("service-down", "critical", "Service payments is down", "1 down")
		b.open(w.url("/ui/dc2/datacenters"))
		b.has(".site.critical", "Down: payments")
		b.has(".site.critical", "1 service down")
	})
	b.step("a failover that works is not red", func(t *testing.T) {
		w.put("/v1/config", `{"Kind":"traffic-policy","Name":"payments","Failover":["dc2"]}`)
		situation("failover", "warning", "Service payments is down here, answered from dc2", "1 in failover")
		b.lacks("main .critical")
		if err := w.ask(http.MethodDelete, "/v1/config/traffic-policy/payments", "", nil); err != nil {
			t.Fatal(err)
		}
		b.has(".headline.critical", "Service payments is down")
	})
	b.step("the same error is one row, above maintenance", func(*testing.T) {
		w.put("/v1/agent/maintenance?enable=true&reason=new+kernel", "")
		checks("fail", "dial+tcp+10.0.4.7:5432:+connection+refused", "orders", "cart")
		a[1].put("/v1/agent/check/warn/search?note=slow", "")
		b.open(dc1 + "overview")
		b.has("#causes li:first-child", "The same error in 3 services")
		b.await("three rows in the first screen", `const all = [...document.querySelectorAll('#causes li > .st')];
			return all.map(e => e.classList[1]).join() === 'critical,warning,maintenance' && all[2].getBoundingClientRect().bottom < 800`)
		b.portray("overview-causes")
		w.put("/v1/agent/maintenance?enable=false", "")
		checks("pass", "", "payments", "orders", "cart", "search")
		b.has(".headline", "All is well")
	})
	const places = `return JSON.stringify([...document.querySelectorAll('.site')].map(e => [e.pathname, e.offsetLeft, e.offsetTop >> 4]))`
	var before, after string
	b.step("the picture has each link with its path", func(*testing.T) {
		b.open(dc1 + "datacenters")
		b.await("two links", `return [...document.querySelectorAll('.wire.passing')].filter(e => /^direct .* ms$/.test(e.textContent)).length === 2`)
		b.has(".hub", "3 servers")
		b.portray("federation")
		b.run(places, &before)
	})
	b.step("a dead datacenter turns an open page red", func(*testing.T) {
		b.open(dc1 + "kv/")
		a[5].kill()
		b.has(".alarm", "Datacenter dc3 is lost")
		situation("dead-datacenter", "critical", "Datacenter dc3 is lost", "1 lost")
	})
	b.step("a dead datacenter keeps its place, and its link is down", func(t *testing.T) {
		b.follow("See the links")
		b.has("li:has(.wire.critical) .site.critical", "dc3 lost")
		b.lacks(".alarm a")
		b.portray("federation-dead")
		b.run(`document.getElementById('alarm').hidden = true`, nil)
		if b.run(places, &after); after != before {
			t.Errorf("the places were %s and are %s", before, after)
		}
	})
	b.step("a dead datacenter has no raw errors", func(t *testing.T) {
		b.tolerated = "status of 500"
		for _, page := range []string{"dc3/overview", "dc3/services", "dc3/servers", "dc3/kv/", "dc3/datacenters/dc3", "dc1/datacenters/dc3"} {
			b.open(w.url("/ui/" + page))
			b.sees("No server of dc3 answers")
			if text := b.text(); strings.Contains(text, "rpc error") || strings.Contains(text, "dial tcp") {
				t.Errorf("%s reads:\n%s", page, text)
			}
		}
		b.portray("datacenter-dead")
	})
	a[5].start(t)
	b.step("the banner goes when the datacenter returns", func(*testing.T) {
		b.open(dc1 + "kv/")
		b.lacks(".alarm")
		b.open(dc1 + "overview")
		b.has(".headline", "All is well")
	})
	b.step("a dead server has no last contact", func(*testing.T) {
		a[2].kill()
		b.open(dc1 + "servers")
		b.has("#dead", "server-3")
		b.has(".line", "leader server-")
		b.has("tr:has(.edge.critical) [data-label='Last contact']", "no answer")
		b.portray("servers-one-dead")
	})
	b.step("lost quorum turns an open page red", func(*testing.T) {
		b.open(dc1 + "services")
		b.lacks(".alarm")
		a[1].kill()
		b.has(".alarm", "Quorum is lost in dc1. All writes fail")
		b.await("no green", `const c = (e) => getComputedStyle(e).color; return c(state) === c(document.querySelector('.agent'))`)
		b.portray("services-no-quorum")
	})
	b.step("the banner leads to the dead servers and the recovery", func(*testing.T) {
		b.follow("How to recover")
		b.has("#dead", "server-2 server-3")
		b.has("#recovery", "docs/guides/recovery.md")
		b.portray("servers-no-quorum")
		situation("lost-quorum", "critical", "Quorum is lost in dc1", "2 of 3 servers down")
	})
}

// TestWho checks that the header and the changes name tokens, and the menu on a phone.
func TestWho(t *testing.T) {
	s := newSite(t)
	b, w, dc1 := newBrowser(t, false, 1280, 860), s.worker, s.base+"dc1/"
	admin := w.create(http.MethodPut, "/v1/acl/token",
		`{"Description":"Duty engineer, on call for the platform team in this week","Policies":[{"Name":"global-management"}]}`)
	b.login(s.base, admin.SecretID)
	b.step("the header names the token", func(*testing.T) { b.has("#user", "Logged in as Duty engineer") })
	b.step("a phone shows the entries of one group", func(*testing.T) {
		const shown = `return [...document.querySelectorAll('nav[aria-label=Pages] li a')].filter(a => a.checkVisibility()).map(a => a.text).join() === arguments[0]`
		b.resize(390, 800)
		defer b.resize(1280, 860)
		b.await("the whole button", `return user.innerText.trim() === 'Account' && user.scrollWidth <= user.clientWidth`)
		b.shoot("account-phone")
		b.await("the status pages", shown, "Overview,Datacenters,Servers,Changes")
		b.follow("Catalog")
		b.await("the catalog's pages", shown, "Services,Nodes")
	})
	b.step("the picture of two datacenters", func(*testing.T) {
		b.open(dc1 + "datacenters")
		b.has(".wire.passing", "direct")
		b.portray("federation-2")
	})
	b.step("a change names its token for readers of tokens only", func(t *testing.T) {
		writer := w.create(http.MethodPut, "/v1/acl/token", `{"Policies":[{"Name":"app"}]}`)
		(&agent{harness.Agent{Addr: w.Addr, Token: writer.SecretID}, t}).put("/v1/kv/app/release", "7")
		b.open(dc1 + "changes")
		b.has("tr:has(a[href$='"+writer.AccessorID+"'])", "app/release")
		b.has("tr:has([data-label=Token] a)", "Duty engineer")
		b.portray("changes-tokens")
		b.login(s.base, writer.SecretID)
		b.open(dc1 + "changes")
		b.sees("app/release")
		b.lacks("main a[href*='/acls/tokens/'], [data-label=Token]")
	})
}
