package proxy

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
)

func TestSharesComeFromTheAgent(t *testing.T) {
	agent := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		const canary = `"Node":{"Datacenter":"dc2"},"Service":{"Service":"x","Proxy":{"DestinationServiceName":"Canary"}}`
		switch {
		case strings.HasSuffix(r.URL.Path, "/unknown"):
			w.WriteHeader(http.StatusServiceUnavailable)
		case strings.HasSuffix(r.URL.Path, "/old"), !r.URL.Query().Has("steered"):
			_, _ = io.WriteString(w, `[{`+canary+`}]`)
		default:
			_, _ = io.WriteString(w, `[{`+canary+`,"Share":0.1},{"Node":{"Datacenter":"dc1"},"Service":{"Service":"db"},"Share":0.9}]`)
		}
	}))
	t.Cleanup(agent.Close)
	transport := command.ParameterTransport{RoundTripper: agent.Client().Transport}
	client, err := api.NewClient(&api.Config{Address: agent.URL, HttpClient: &http.Client{Transport: transport}})
	if err != nil {
		t.Fatal(err)
	}
	s := &source{client: client, life: t.Context(), changed: func() {}, watches: map[string]*watch{}}
	t.Cleanup(s.wg.Wait)
	for service, want := range map[string]string{"db": "canary.dc2 0.1;db.dc1 0.9;", "old": "", "unknown": ""} {
		s.shares(t.Context(), "", service)
		s.mu.Lock()
		answered := s.watches["shares//"+service].first
		s.mu.Unlock()
		<-answered
		got := ""
		for _, share := range s.shares(t.Context(), "", service) {
			got += fmt.Sprintf("%s.%s %v;", share.Target.Service, share.Target.Datacenter, share.Share)
		}
		if got != want {
			t.Errorf("%s: %q, want %q", service, got, want)
		}
	}
}
