package ui

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/rpc"
)

// TestViewersShareDrawings counts the renderings for ten viewers of a list that changes all the time.
func TestViewersShareDrawings(t *testing.T) {
	const life = 20 * time.Second
	for _, tt := range []struct {
		tokens      int
		cost        time.Duration
		least, most int
	}{{1, 0, 10, 22}, {2, 0, 30, 44}, {1, 500 * time.Millisecond, 3, 7}} {
		synctest.Test(t, func(t *testing.T) {
			w := &world{many: 2, name: "web", restless: true, cost: tt.cost, blocked: make(chan struct{})}
			close(w.blocked)
			h, began := serve(t, w, true, Config{}), time.Now()
			var wg sync.WaitGroup
			for i := range 10 {
				wg.Go(func() {
					<-time.After(time.Duration(i) * 70 * time.Millisecond)
					for seen := "old"; time.Since(began) < life; {
						seen = get(h, loginPath+"dc1/services?.live="+seen, cookieOf(text(i%tt.tokens))).Header().Get("X-Live")
					}
				})
			}
			wg.Wait()
			if w.summaries < tt.least || w.summaries > tt.most {
				t.Errorf("%+v: %d renderings", tt, w.summaries)
			}
		})
	}
}

// TestLastKnown checks that an outage shows the last page, only to a token that could still read it.
func TestLastKnown(t *testing.T) {
	w := &world{many: 2, name: "web", status: catalog.Passing}
	h := serve(t, w, true, Config{})
	inOutage := func(token string) bool {
		w.failing = rpc.CatalogSummary.Name
		defer func() { w.failing = "" }()
		r := get(h, loginPath+"dc1/services", cookieOf(token))
		return r.Code == http.StatusOK && strings.Contains(r.Body.String(), "web-1") && strings.Contains(r.Body.String(), "last known state")
	}
	get(h, loginPath+"dc1/services", cookieOf("mine"))
	if !inOutage("mine") || inOutage("other") {
		t.Error("the last page must be shown to its token alone")
	}
	w.denied = true
	get(h, loginPath+"dc1/services", cookieOf("mine"))
	w.denied = false
	if inOutage("mine") {
		t.Error("the page outlived a refusal")
	}
	get(h, loginPath+"dc1/services", cookieOf("mine"))
	for i := range maxLastKnown {
		get(h, fmt.Sprint("/ui/dc1/services?q=", i))
	}
	if inOutage("mine") {
		t.Error("more pages than maxLastKnown are kept")
	}
}
