package proxy

import (
	"net"

	"go.uber.org/zap"

	"consul.internal/mesh/caller"
)

// HostStatus lists the host problems that keep the proxy from identifying callers. A field is nil if there is no problem, or if no
// service sets connect.unit or connect.user.
type HostStatus struct {
	Cgroups *caller.Finding `json:",omitempty"` // the proxy cannot see the cgroups of callers
	Stamps  *caller.Finding `json:",omitempty"` // the proxy cannot identify callers from their SYN packets
}

func (p *Proxy) hostStatus() HostStatus {
	if len(p.callers.Load().rules) == 0 {
		return HostStatus{}
	}
	return HostStatus{p.kernel.CheckCgroups(), p.kernel.CheckStamps()}
}

// warnOfHost logs a problem with the cgroups once, as soon as a service depends on them.
func (p *Proxy) warnOfHost() {
	if len(p.callers.Load().rules) == 0 {
		return
	}
	if f := p.kernel.CheckCgroups(); f != nil && !p.hostWarned.Swap(true) {
		p.deps.Log.Warn(f.Problem, zap.String("cure", f.Cure))
	}
}

// expectCallers prepares the socket of a listener for identifying the programs that connect to it.
func (p *Proxy) expectCallers(l *listener, socket net.Listener) {
	if l.role == Inbound {
		return
	}
	if err := p.kernel.Prepare(socket, l == p.redirect); err != nil {
		p.deps.Log.Warn("the proxy cannot identify programs that close right after sending; give them an upstream with local_bind_socket_path",
			zap.String("service", l.service), zap.String("for", l.role), zap.Error(err))
	}
}
