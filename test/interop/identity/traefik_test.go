package identity

import (
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"path"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"consul.internal/test/harness"
)

// TestTraefik has Traefik reach a native service, which answers with the name in the client's
// certificate. After a rotation the service accepts only the new root.
func TestTraefik(t *testing.T) {
	c := datacenter(t, 1)
	web := fetch(t, c, "web", peer{})
	var secure atomic.Pointer[tls.Config]
	secure.Store(web.serverTLS(t))
	service := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Connection", "close")
		fmt.Fprint(w, "hello ", path.Base(r.TLS.PeerCertificates[0].URIs[0].Path))
	}))
	service.TLS = &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return secure.Load(), nil }}
	service.StartTLS()
	defer service.Close()
	must(t, c.Agent().ServiceRegister(&api.AgentServiceRegistration{
		Name: "web", Address: "127.0.0.1", Port: service.Listener.Addr().(*net.TCPAddr).Port, Connect: &api.AgentServiceConnect{Native: true},
		Tags: []string{"traefik.enable=true", "traefik.http.routers.web.rule=PathPrefix(`/`)"},
	}))
	const provider = "--providers.consulcatalog."
	start(t, "traefik", "--global.checkNewVersion=false", "--log.level=DEBUG",
		"--entrypoints.web.address=127.0.0.1:8080", provider+"endpoint.address=127.0.0.1:8500",
		provider+"connectAware=true", provider+"connectByDefault=true", provider+"exposedByDefault=false", provider+"refreshInterval=1s")
	reach := func() error { return get("http://127.0.0.1:8080", nil, "hello traefik") }
	harness.Within(t, time.Minute, "Traefik", reach)
	rotate(t, c)
	secure.Store(fetch(t, c, "web", web).retired().serverTLS(t))
	harness.Within(t, time.Minute, "Traefik", reach)
}
