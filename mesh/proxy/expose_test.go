package proxy

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"consul.internal/model/catalog"
	"consul.internal/model/definition"
)

func TestWithdrawnPathEndsForOpenConnections(t *testing.T) {
	f := newFixture(t, Config{})
	program := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer program.Close()
	register := func(s catalog.Service) { f.Set(&s, definition.Sidecar{}, func() string { return "" }) }
	for what, withdraw := range map[string]func(catalog.Service){
		"sidecar": func(s catalog.Service) { f.Remove(s.ID) },
		"path":    func(s catalog.Service) { s.Proxy.Expose = nil; register(s) },
	} {
		var svc catalog.Service
		c := f.dial(f.set("db", func(s *catalog.Service, port int) {
			s.Proxy.Expose = catalog.Object{"Paths": map[string]any{
				"Path": "/m", "ListenerPort": port, "LocalPathPort": program.Listener.Addr().(*net.TCPAddr).Port,
			}}
			svc = *s
		}))
		answers := func() bool {
			fmt.Fprint(c, "GET /m HTTP/1.1\r\nHost: db\r\n\r\n")
			resp, err := http.ReadResponse(bufio.NewReader(c), nil)
			return err == nil && resp.StatusCode == http.StatusOK
		}
		before := answers()
		register(svc)
		if !before || !answers() {
			t.Fatal("the path does not answer, before or after an unchanged registration")
		}
		withdraw(svc)
		if answers() {
			t.Errorf("the path answers after the %s was removed", what)
		}
	}
}
