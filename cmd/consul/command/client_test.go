package command

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"
)

// TestConnectionEnds checks that a command closes its connections. Agents limit the
// number of connections per client address.
func TestConnectionEnds(t *testing.T) {
	closed := make(chan struct{}, 1)
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `"127.0.0.1:8300"`)
	}))
	s.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateClosed {
			closed <- struct{}{}
		}
	}
	s.Start()
	defer s.Close()
	a := &App{In: strings.NewReader(""), Out: io.Discard, Err: io.Discard}
	c := a.New("consul leader", "", "").WithClient(false).DoWithClient(func(client *api.Client) error {
		if _, err := client.Status().Leader(); err != nil {
			t.Error(err)
		}
		return nil
	})
	if code := c.Run([]string{"-http-addr=" + s.URL}); code != 0 {
		t.Fatalf("exit %d", code)
	}
	<-closed
}
