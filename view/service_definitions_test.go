package view_test

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
	"consul.internal/view"
)

func TestViewsHaveNoDefinitions(t *testing.T) {
	external := func() changefeed.Change {
		c := set("a", "db", "db", "")
		c.Instance.Checks = []*catalog.Check{{CheckID: "http", Status: catalog.Passing, Definition: catalog.CheckDefinition{
			HTTP: "http://u:s3cret@db/?s3cret", Header: map[string][]string{"Authorization": {"s3cret"}},
		}, Output: "HTTP GET http://u:s3cret@db/?s3cret: 200 OK"}}
		return c
	}
	for _, from := range []string{"this release", "an old server", "an old file", "an old version in a file"} {
		synctest.Test(t, func(t *testing.T) {
			s, path := newServer(), filepath.Join(t.TempDir(), "copies")
			stored := external()
			s.apply(5, stored)
			net, disk := newNetwork(s), newSaved(t, path)
			net.edit = func(e *view.Event) bool {
				for n, c := range e.Changes {
					if c.Instance != nil && c.Instance.Checks[0].Definition.HTTP != "" {
						t.Error("the server sends the definition")
					}
					if c.Instance != nil && from == "an old server" {
						e.Changes = append(e.Changes[:n:n], external())
					}
				}
				return true
			}
			if strings.HasSuffix(from, "file") {
				net.isolate(true)
				r := view.Record{Datacenter: "dc1", Subject: view.ServiceSubject("db"), Learned: time.Now()}
				r.Changes = []changefeed.Change{external()}
				disk.Put(r)
				if from != "an old file" {
					time.Sleep(time.Minute)
					r.Changes = []changefeed.Change{external()}
					r.Changes[0].Instance.Checks[0] = &catalog.Check{CheckID: "http", Status: catalog.Passing}
					disk.Put(r)
				}
				disk.Close()
				disk = newSaved(t, path)
			}
			m := newMirror(t, net, asClient(disk))
			copyOf(m)
			if stored.Instance.Checks[0].Definition.HTTP == "" {
				t.Error("the catalog has lost the definition")
			}
			m.Close()
			disk.Close()
			if file, err := os.ReadFile(path); err != nil || bytes.Contains(file, []byte("s3cret")) || !bytes.Contains(file, []byte("passing")) {
				t.Errorf("from %s, the file is %q, %v", from, file, err)
			}
		})
	}
}
