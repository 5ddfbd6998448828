//go:build interop

package kubernetes

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"consul.internal/test/harness"
	"consul.internal/test/interop/lab"
)

// warnings returns the lines of the log that are not information.
func warnings(t *testing.T, p *harness.Process) (lines []string) {
	for line := range strings.Lines(p.Output(t)) {
		if !strings.Contains(line, "[INFO]") {
			lines = append(lines, line)
		}
	}
	return lines
}

// peakMB returns the most memory that the process has had.
func peakMB(t *testing.T, p *harness.Process) int {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.Cmd.Process.Pid))
	lab.Must(t, err)
	kiB, err := strconv.Atoi(string(regexp.MustCompile(`VmHWM:\s*(\d+)`).FindSubmatch(text)[1]))
	lab.Must(t, err)
	return kiB * 1024 / 1e6
}

// cluster is a real API server with the manifest applied.
type cluster struct {
	dir, port string
	server    *harness.Process
	kubectl   lab.Program
	account   string // a kubeconfig with the token of the manifest's service account
	client    *http.Client
}

func newCluster(t *testing.T, port string) *cluster {
	t.Helper()
	c := &cluster{dir: t.TempDir(), port: port}
	c.client = &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, ForceAttemptHTTP2: true}}
	kubeconfig := func(token string) string {
		return lab.File(t, "kubeconfig", lab.Program{Path: "./control-plane.sh"}.Insist(t, "kubeconfig", c.dir, port, token))
	}
	lab.Program{Path: "./control-plane.sh"}.Serve(t, "etcd", c.dir, port)
	c.startServer(t)
	c.kubectl = lab.Program{Path: "kubectl", Env: []string{"HOME=" + c.dir, "KUBECONFIG=" + kubeconfig("admin")}}
	c.kubectl.Insist(t, "apply", "--warnings-as-errors", "-f", "../../../cmd/consul-kubernetes/manifest.yaml")
	c.account = kubeconfig(c.kubectl.Insist(t, "-n", "consul-kubernetes", "create", "token", "consul-kubernetes"))
	return c
}

func (c *cluster) startServer(t *testing.T) {
	t.Helper()
	c.server = lab.Program{Path: "./control-plane.sh"}.Serve(t, "apiserver", c.dir, c.port)
	harness.Eventually(t, "the API server", func(ctx context.Context) error { return c.call(ctx, http.MethodGet, "/readyz", "") })
}

// sync starts a copy of the program with the rights of the manifest.
func (c *cluster) sync(t *testing.T, a *harness.Agent, token string, flags ...string) *harness.Process {
	program := lab.Program{Path: "consul-kubernetes", Env: []string{"CONSUL_HTTP_TOKEN=" + token}}
	return program.Serve(t, append(flags, "-kubeconfig="+c.account, "-http-addr="+a.Addr)...)
}

func (c *cluster) call(ctx context.Context, method, path, body string) error {
	req, err := http.NewRequestWithContext(ctx, method, "https://127.0.0.1:"+c.port+path, strings.NewReader(body))
	if err != nil {
		return err
	}
	req.Header = http.Header{"Authorization": {"Bearer admin"}, "Content-Type": {"application/apply-patch+yaml"}}
	resp, err := c.client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if resp.StatusCode >= 300 {
		return fmt.Errorf("%s %s: %s: %s", method, path, resp.Status, text)
	}
	return err
}

// apply creates or replaces an object. fields is YAML.
func (c *cluster) apply(t *testing.T, path, fields string) {
	t.Helper()
	lab.Must(t, c.call(t.Context(), http.MethodPatch, path+"?fieldManager=test&force=true", fields))
}

// service writes a service with the ports http and admin.
func (c *cluster) service(t *testing.T, name, annotations, spec string) {
	t.Helper()
	c.apply(t, "/api/v1/namespaces/default/services/"+name, fmt.Sprintf(`{apiVersion: v1, kind: Service,
		metadata: {name: %s, annotations: {%s}},
		spec: {ports: [{name: http, port: 80}, {name: admin, port: 90}], %s}}`, name, annotations, spec))
}

// endpoints writes the EndpointSlice of a service. Each endpoint is an address, and after a space any further fields.
func (c *cluster) endpoints(t *testing.T, service string, endpoints ...string) {
	t.Helper()
	var list strings.Builder
	for i, e := range endpoints {
		address, more, _ := strings.Cut(e, " ")
		fmt.Fprintf(&list, `{addresses: [%q], targetRef: {kind: Pod, namespace: default, name: %s-%d}, %s}, `, address, service, i, more)
	}
	c.apply(t, "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices/"+service, fmt.Sprintf(`{apiVersion: discovery.k8s.io/v1,
		kind: EndpointSlice, metadata: {name: %s, labels: {kubernetes.io/service-name: %[1]s}}, addressType: IPv4,
		ports: [{name: http, port: 8080}, {name: admin, port: 9090}], endpoints: [%s]}`, service, &list))
}
