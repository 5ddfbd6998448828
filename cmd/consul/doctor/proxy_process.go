package doctor

import (
	"consul.internal/internal/version"
	"consul.internal/mesh/proxy"
	"consul.internal/model/condition"
)

// proxyProcesses checks the proxy processes that run outside the agent. It reports whether any process is accepting connections.
func (p *checker) proxyProcesses(status *proxy.Status) bool {
	listening := 0
	for _, one := range status.Processes {
		if one.Retired {
			p.found.Pass("proxy", "the replaced process %d (%s) exits when its last connection closes (open: %d)",
				one.PID, one.Version, one.Connections)
			continue
		}
		if listening++; one.Version != version.Build() {
			p.found.Add(condition.ProxyOutdated, "the proxy runs %s, but %s is installed", one.Version, version.Build())
		}
	}
	switch {
	case listening == 0:
		p.found.Add(condition.ProxyStopped, "no proxy answers at %s (connect.proxy_socket), so no sidecar runs", status.Socket)
	case listening > 1:
		p.found.Add(condition.ProxyRunsTwice,
			"%d proxies are connected to %s, and compete for the same ports", listening, status.Socket)
	}
	return listening > 0
}
