//go:build linux

package sizes

import (
	"html"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// sweepPages follows the links of the web UI at the leader, and opens each kind of page at the other agents too. A page names its
// agent and shows times, so the test compares the status and the number of table rows.
func (w *world) sweepPages(t *testing.T) {
	// An active drain adds its own parts to the pages.
	drain := &sweep{world: w, at: w.leader}
	drain.run(t, &sweepCase{line: `PUT /v1/drain {"Node":"node-3","For":"1h"}`, statuses: []int{200}, traits: []string{"id", "scans"}}, false)
	defer func() { w.leader.must(t, "DELETE", "/v1/drain/"+drain.id, "") }()

	links := regexp.MustCompile(`href="([^"#]+)`)
	// The first page of a kind is measured. Each row must thus begin with the same large objects.
	queue := []string{
		"/ui/dc1/services/large", "/ui/dc1/dns?name=large.service.consul&type=A", "/ui/dc1/kv/large/", "/ui/dc1/search?q=svc", "/ui/",
	}
	seen, opened := map[string]bool{}, 0
	for ; len(queue) > 0; queue = queue[1:] {
		page, err := url.Parse(queue[0])
		if err != nil || !addsTo(seen, page) {
			continue
		}
		opened++
		want := w.openPage(t, w.leader, page)
		for _, a := range w.askers()[1:] {
			got := w.openPage(t, a, page)
			rows, wanted := strings.Count(got.text(), "<tr"), strings.Count(want.text(), "<tr")
			if got.status != want.status || (rows != wanted && !showsOwnAgent(page)) {
				t.Errorf("%s: got status %d and %d rows, but the leader has %d and %d", got.asked, got.status, rows, want.status, wanted)
			}
		}
		w.judgeAtSmall(t, w.small.get(t.Context(), page.String()), want.status)
		targets := []string{want.location}
		for _, m := range links.FindAllStringSubmatch(want.text(), -1) {
			targets = append(targets, html.UnescapeString(m[1]))
		}
		for _, target := range targets {
			if next, err := page.Parse(target); err == nil && next.Host == "" && strings.HasPrefix(next.Path+"/", "/ui/dc1/") {
				queue = append(queue, next.String())
			}
		}
	}
	t.Logf("opened %d kinds of page", opened)
	if opened < 30 {
		t.Errorf("the links lead only to %q", slices.Sorted(maps.Keys(seen)))
	}
}

func (w *world) openPage(t *testing.T, a *agent, page *url.URL) *answer {
	t.Helper()
	got := w.measure(t, a, "page "+kindOfPage(page), true, true, func() *answer { return a.get(t.Context(), page.String()) })
	if err := got.want(200, 302, 303); err != nil {
		t.Error(err)
		w.judgeSurvival(t)
	}
	return got
}

// showsOwnAgent reports whether a page shows the state of the agent that serves it.
func showsOwnAgent(page *url.URL) bool { return strings.HasPrefix(page.Path, "/ui/dc1/dns") }

// addsTo adds a page's path, and each of its parameters on that path, to seen. It reports whether one of them was new.
func addsTo(seen map[string]bool, page *url.URL) bool {
	path, parameters, _ := strings.Cut(kindOfPage(page), "?")
	before := len(seen)
	seen[path+"?"] = true
	for parameter := range strings.SplitSeq(parameters, "&") {
		seen[path+"?"+parameter] = true
	}
	return len(seen) > before
}

// kindOfPage returns the address of a page without the names of generated objects, and without the values of its parameters.
func kindOfPage(page *url.URL) string {
	parts := strings.Split(page.Path, "/")
	for i, part := range parts {
		if i > 2 && strings.ContainsAny(part, "0123456789") {
			parts[i] = "*"
		}
	}
	return strings.Join(parts, "/") + "?" + strings.Join(slices.Sorted(maps.Keys(page.Query())), "&")
}
