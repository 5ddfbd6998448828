package command

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"consul.internal/internal/warning"
)

func TestWarningsOfResponses(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		warning.List{"one", "100% two"}.AddTo(w.Header())
	}))
	defer s.Close()
	var errs strings.Builder
	a := &App{In: strings.NewReader(""), Out: io.Discard, Err: &errs}
	c := a.New("consul register", "", "").WithClient(false).DoWithClient(func(client *api.Client) error {
		if err := client.Agent().ServiceRegister(&api.AgentServiceRegistration{Name: "web"}); err != nil {
			t.Error(err)
		}
		return nil
	})
	if code := c.Run([]string{"-http-addr=" + s.URL}); code != 0 || errs.String() != "Warning: one\nWarning: 100% two\n" {
		t.Errorf("exit %d, standard error %q", code, &errs)
	}
}
