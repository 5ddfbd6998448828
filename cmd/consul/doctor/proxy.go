package doctor

import (
	"context"

	"consul.internal/mesh/proxy"
	"consul.internal/model/condition"
)

// builtinProxy checks the sidecars and virtual address redirection, if the proxy is enabled.
func (p *checker) builtinProxy(ctx context.Context) {
	if p.self == nil || p.Connect.Proxy == nil {
		return
	}
	var status *proxy.Status
	if err := p.get(ctx, "/v1/internal/connect/proxy", &status); err != nil {
		p.found.Add(condition.RightMissing.Under("proxy").With("agent:read"), "the built-in proxy was not checked: %v", err)
		return
	}
	if status == nil {
		p.found.Add(condition.RestartNeeded.Under("proxy").Detailed("restart the agent"),
			"connect.builtin_proxy or connect.proxy_socket is set, but the agent runs without the proxy")
		return
	}
	if status.Socket != "" && !p.proxyProcesses(status) {
		return
	}
	for _, s := range status.Sidecars {
		for _, problem := range s.Problems {
			p.found.Add(condition.SidecarFails, "%s: %s", s.ID, problem)
		}
	}
	if f := status.Host.Cgroups; f != nil {
		p.found.Add(condition.CallersUnidentified.Detailed(f.Cure), "%s", f.Problem)
	}
	if f := status.Host.Stamps; f != nil && status.Names != "missing" { // the advice below covers that case
		p.found.Add(condition.CallersUnidentified.As(condition.Advice).Detailed(f.Cure), "%s", f.Problem)
	}
	switch status.Names {
	case "missing":
		p.found.Add(condition.MeshNotRedirected,
			"connections to virtual addresses do not reach the proxy at %s: only explicit upstreams work", p.Connect.Proxy.Redirect)
	case "on":
		p.found.Pass("proxy", "%d sidecars; connections to virtual addresses reach the proxy", len(status.Sidecars))
	default:
		p.found.Pass("proxy", "%d sidecars, with explicit upstreams only", len(status.Sidecars))
	}
}
