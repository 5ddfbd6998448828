package doctor

import (
	"context"

	"consul.internal/mesh/proxy"
)

// builtinProxy checks the sidecars and virtual address redirection, if the proxy is enabled.
func (p *checker) builtinProxy(ctx context.Context) {
	if p.self == nil || p.Connect.Proxy == nil {
		return
	}
	var status *proxy.Status
	if err := p.get(ctx, "/v1/internal/connect/proxy", &status); err != nil {
		p.advise("proxy", "set a token that has agent:read", "the built-in proxy was not checked: %v", err)
		return
	}
	if status == nil {
		p.fault("proxy", "restart the agent", "connect.builtin_proxy or connect.proxy_socket is set, but the agent runs without the proxy")
		return
	}
	if status.Socket != "" && !p.proxyProcesses(status) {
		return
	}
	for _, s := range status.Sidecars {
		for _, problem := range s.Problems {
			p.fault("proxy", `see "Troubleshooting" in docs/guides/mesh.md`, "%s: %s", s.ID, problem)
		}
	}
	if f := status.Host.Cgroups; f != nil {
		p.fault("proxy", f.Cure, "%s", f.Problem)
	}
	if f := status.Host.Stamps; f != nil && status.Names != "missing" { // the advice below covers that case
		p.advise("proxy", f.Cure, "%s", f.Problem)
	}
	switch status.Names {
	case "missing":
		p.advise("proxy", "systemctl enable --now consul-mesh; if it is active, restart it",
			"connections to virtual addresses do not reach the proxy at %s: only explicit upstreams work", p.Connect.Proxy.Redirect)
	case "on":
		p.ok("proxy", "%d sidecars; connections to virtual addresses reach the proxy", len(status.Sidecars))
	default:
		p.ok("proxy", "%d sidecars, with explicit upstreams only", len(status.Sidecars))
	}
}
