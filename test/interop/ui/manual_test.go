package ui

import (
	"fmt"
	"net/url"
	"os"
	"slices"
	"strings"
	"testing"

	"consul.internal/test/harness"
)

// TestManual opens the result of "make site" from the disk, in a browser that resolves no name.
func TestManual(t *testing.T) {
	root := os.Getenv("MANUAL_SITE")
	if root == "" {
		t.Skip("without MANUAL_SITE; see make interop NAME=site")
	}
	b := newBrowser(t, false, 1280, 860, "--host-resolver-rules=MAP * ~NOTFOUND")
	b.followManual(root)
	for words, page := range map[string]string{
		"install package": "install", "register service": "services", "add datacenter": "federation", "restore backup": "backup",
		"upgrade": "upgrade", "failover": "failover", "stolen machine": "revoke", "NXDOMAIN": "troubleshooting",
		"dnsmasq": "forwarding-by-hand", "own domain": "recipes", "remove node": "cluster", "reload or restart": "configure",
	} {
		b.open("file://" + root + "/index.html?search=" + url.PathEscape(words))
		const results = `[...document.querySelectorAll('#mdbook-searchresults a')].slice(0, 3).map(a => a.pathname)`
		b.await("results for "+words, "return "+results+".length > 0")
		var first []string
		b.run("return "+results, &first)
		if !slices.Contains(first, root+"/docs/guides/"+page+".html") {
			t.Errorf("the search for %q finds %q first, want the guide %s", words, first, page)
		}
	}
	for _, width := range []int{1280, 390} {
		b.resize(width, 860)
		for name, page := range map[string]string{"index": "docs/README.html", "page": "docs/guides/configure.html", "search": "index.html?search=failover"} {
			b.open("file://" + root + "/" + page)
			b.await("the search", `return !location.search || !!document.querySelector('#mdbook-searchresults a')`)
			b.shoot(fmt.Sprintf("manual-%s-%d", name, width))
		}
	}
}

// followManual opens each page that links lead to, and checks that each target exists and that no page loads anything from outside.
func (b *browser) followManual(root string) {
	anchors, linkedFrom := map[string][]string{}, map[url.URL]string{}
	for queue := []string{root + "/index.html"}; len(queue) > 0; queue = queue[1:] {
		var page struct{ Anchors, Links, Loads []string }
		b.open("file://" + queue[0])
		b.run(`const all = (css, f) => [...document.querySelectorAll(css)].map(f);
			return {Anchors: all('[id], a[name]', e => e.id || e.name), Links: all('a[href]', e => e.href), Loads: all('[src], link', e => e.src || e.href)}`, &page)
		anchors[queue[0]] = append(page.Anchors, "")
		for _, address := range slices.Concat(page.Links, page.Loads) {
			to := harness.Good(url.Parse(address))(b.t)
			if to.Scheme != "file" && !slices.Contains(page.Loads, address) {
				continue
			}
			if _, err := os.Stat(to.Path); err != nil || !strings.HasPrefix(address, "file://"+root) {
				b.t.Errorf("%s refers to %s, which is not in the site", queue[0], address)
			} else if strings.HasSuffix(to.Path, ".html") {
				linkedFrom[*to] = queue[0]
				if anchors[to.Path] == nil && !slices.Contains(queue, to.Path) {
					queue = append(queue, to.Path)
				}
			}
		}
	}
	for to, from := range linkedFrom {
		if !slices.Contains(anchors[to.Path], to.Fragment) {
			b.t.Errorf("%s links to the missing anchor %s", from, &to)
		}
	}
	b.t.Logf("%d pages, %d targets", len(anchors), len(linkedFrom))
}
