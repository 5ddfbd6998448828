package view_test

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
)

// TestOutputIsNotSaved checks that changed output writes nothing, and that the saved copy still proves which names do not exist.
func TestOutputIsNotSaved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "copies")
		size := func() int64 {
			time.Sleep(2 * time.Second)
			info, err := os.Stat(path)
			if err != nil {
				t.Fatal(err)
			}
			return info.Size()
		}
		withOutput := func(node string, index uint64) changefeed.Change {
			c := set(node, "w", "web", "")
			output := strings.Repeat("x", 20_000*int(index%3)) + strconv.FormatUint(index, 10) // some chunks are large
			c.Instance.Checks = []*catalog.Check{{CheckID: "c", Status: catalog.Passing, Output: output, ModifyIndex: index}}
			return c
		}
		s := newServer()
		s.apply(5, withOutput("a", 5), withOutput("b", 5))
		net := newNetwork(s)
		want(t, "loaded", copyOf(newMirror(t, net, asClient(newSaved(t, path)))), "current 1")
		before := size()
		for index := uint64(6); index < 12; index++ {
			s.apply(index, withOutput("a", index))
			if now := size(); now != before {
				t.Fatalf("the output at index %d has grown the file from %d to %d bytes", index, before, now)
			}
		}
		s.apply(12, withOutput("c", 12))
		if grown := size() - before; grown == 0 || grown > 2000 {
			t.Errorf("a small new instance has grown the file by %d bytes", grown)
		}
		s.apply(13, withOutput("b", 13))
		size()

		cut := newNetwork(s)
		cut.isolate(true)
		m := newMirror(t, cut, asClient(newSaved(t, path)))
		want(t, "restarted", say(m, t, "web")+", "+say(m, t, "db"), "web: a/w b/w c/w stale, absent stale")
		cut.isolate(false)
		want(t, "reconnected", copyOf(m), "current 1")
		web, _, err := m.Service(t.Context(), "", "web")
		if err != nil || web.Instances[0].Checks[0].ModifyIndex != 11 {
			t.Errorf("after reconnecting: got %+v, %v; want the latest output", web, err)
		}
	})
}
