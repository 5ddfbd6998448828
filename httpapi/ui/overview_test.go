package ui

import (
	"strings"
	"testing"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/rpc"
)

func TestOverviewShowsDrains(t *testing.T) {
	until := time.Date(2200, 1, 2, 3, 0, 0, 0, time.UTC)
	for _, drains := range [][]*catalog.Drain{nil, {{Zone: "a", Until: until}, {Zone: evil, Until: until}}} {
		w := &world{name: "127.0.0.1:8300", edit: func(reply any) error {
			if out, ok := reply.(*rpc.DrainListReply); ok {
				out.Drains = drains
			}
			return nil
		}}
		page := get(serve(t, w, false, Config{}), "/ui/dc1/overview").Body.String()
		for _, text := range []string{"2 drains are active", ">zone a</a>", "2200-01-02"} {
			if strings.Contains(page, text) != (drains != nil) || strings.Contains(page, "<script>alert") {
				t.Errorf("with %d drains, %q is wrong in:\n%s", len(drains), text, page)
			}
		}
	}
}
