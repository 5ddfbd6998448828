package ui

import (
	"fmt"
	"strings"
	"testing"
)

// TestMesh checks that the graph and the table of connections tell working pairs from denied and failing ones.
func TestMesh(t *testing.T) {
	s := newSite(t)
	w, b := s.worker, newBrowser(t, false, 1280, 860)
	sidecar := func(dc, name, status string, upstreams ...string) {
		for n, u := range upstreams {
			to, at, _ := strings.Cut(u, "@")
			upstreams[n] = fmt.Sprintf(`{"DestinationName":%q,"Datacenter":%q,"LocalBindPort":%d}`, to, at, n+1)
		}
		node := fmt.Sprintf(`{"Datacenter":%q,"Node":"mesh-1","Address":"127.0.7.9",`, dc)
		w.put("/v1/catalog/register", node+fmt.Sprintf(`"Service":{"Service":%q}}`, name))
		w.put("/v1/catalog/register", node+fmt.Sprintf(`"Service":{"Service":"%s-proxy","Kind":"connect-proxy","Port":1,
			"Proxy":{"DestinationServiceName":%[1]q,"Upstreams":[%s]}},"Check":{"Name":"%[1]s","ServiceID":"%[1]s-proxy","Status":%[3]q}}`,
			name, strings.Join(upstreams, ","), status))
	}
	sidecar("dc1", "storefront", "passing", "orders", "search", "door", "ledger@dc2")
	sidecar("dc1", "orders", "passing", "payments", "ledger@dc2", "typo", "orders")
	sidecar("dc1", "payments", "passing", "orders", "a-fraud-detection-service-with-a-long-name")
	sidecar("dc1", "a-fraud-detection-service-with-a-long-name", "passing")
	sidecar("dc1", "search", "critical")
	sidecar("dc2", "ledger", "passing")
	w.put("/v1/config", `{"Kind":"service-resolver","Name":"door","Redirect":{"Service":"payments"}}`)
	w.put("/v1/connect/intentions/exact?source=*&destination=*", `{"Action":"allow"}`)
	w.put("/v1/connect/intentions/exact?source=storefront&destination=payments", `{"Action":"deny"}`)
	s.talk()
	b.login(s.base, rootToken)
	b.open(s.base + "dc1/mesh")

	b.step("dead and missing destinations are not green", func(*testing.T) {
		b.row("storefront → orders", "allowed", "1 healthy")
		b.row("storefront → search", "no healthy instance")
		b.row("orders → typo", "not in the mesh")
		b.hasNowhere("services/typo")
		b.await("failures first", "return document.querySelector('tbody tr .edge').matches('.critical')")
	})
	b.step("the intentions behind a redirect decide", func(*testing.T) { b.row("storefront → door", "denied", "at payments") })
	b.step("traffic reads as a count", func(*testing.T) {
		b.row("shop → stock", " made")
		b.hasNowhere(" of 1 open")
	})
	b.step("the graph marks them", func(*testing.T) {
		for title, classes := range map[string]string{
			"storefront to door: denied": "critical stopped", "storefront to search: no healthy instance": "critical",
			"payments to orders: allowed": "passing", "orders to payments: allowed": "passing",
		} {
			b.await(title, `return [...document.querySelectorAll('.talks .arrow')]
				.some(a => a.textContent === arguments[0] && a.getAttribute('class') === 'arrow ' + arguments[1])`, title, classes)
		}
		b.await("boxes that hold their text, and do not overlap", `const all = [...document.querySelectorAll('.vertex')].map(v => v.getBoundingClientRect());
			return all.every(a => a.width < 170 && all.every(b => a === b || a.right < b.left || b.right < a.left || a.bottom < b.top || b.bottom < a.top))`)
		for _, width := range []int{390, 1280} {
			b.resize(width, 1300)
			for _, theme := range []string{"dark", "light"} {
				b.run("document.documentElement.dataset.theme = arguments[0]", nil, theme)
				b.accessible()
				b.shoot(fmt.Sprintf("graph-%d-%s", width, theme))
			}
		}
	})
	b.step("maintenance behind a redirect", func(*testing.T) {
		w.put("/v1/catalog/register", `{"Node":"mesh-1","Address":"127.0.7.9",
			"Check":{"CheckID":"_service_maintenance:payments-proxy","ServiceID":"payments-proxy","Status":"critical"}}`)
		b.row("orders → payments", "in maintenance")
		b.row("storefront → door", "in maintenance", "at payments")
	})
	b.step("an upstream keeps its datacenter", func(t *testing.T) {
		b.row("orders → ledger in dc2", "allowed", "1 healthy")
		b.click("css selector", "td a[href$='/dc2/services/ledger']")
		b.sees("mesh-1")
	})
}
