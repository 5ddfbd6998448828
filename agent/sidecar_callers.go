package agent

import (
	"maps"

	"consul.internal/model/catalog"
	"consul.internal/model/definition"
)

// fileCaller holds the connect.unit and connect.user of a service in the configuration files.
type fileCaller struct {
	CallerInfo
	service string // service name that the sidecar uses as its identity
}

// fileCallers maps sidecar IDs to their connect.unit and connect.user settings from the configuration files. The settings stay in
// force when a service re-registers through the HTTP API, which cannot set them. Dropping them would open the sidecar to every
// local user.
type fileCallers map[string]fileCaller

// callers returns the connect.unit and connect.user of the services in p.
func (p *setPlan) callers() fileCallers {
	all := fileCallers{}
	for _, s := range p.services {
		if car := s.sidecar; car != nil && car.Unit+car.User != "" {
			all[s.service.ID] = fileCaller{CallerInfo{car.Unit, car.User}, s.service.Proxy.DestinationServiceName}
		}
	}
	return all
}

// of returns the connect.unit and connect.user settings for a proxy that was registered over HTTP. If the proxy's ID has no entry,
// the entry of its destination's sidecar applies. That fallback also requires a matching service name, because the name is what the
// proxy's token needs service:write for.
func (c fileCallers) of(proxy *catalog.Service) CallerInfo {
	if own, ok := c[proxy.ID]; ok {
		return own.CallerInfo
	}
	if other := c[proxy.Proxy.DestinationServiceID+definition.SidecarSuffix]; other.service == proxy.Proxy.DestinationServiceName {
		return other.CallerInfo
	}
	return CallerInfo{}
}

// callerOf returns the systemd unit and the user whose programs may use the proxy e. Both are empty if the proxy is unrestricted.
func (r *registrar) callerOf(e *serviceEntry) CallerInfo {
	switch callers := r.callers.Load(); {
	case e.from == fromAPI && callers != nil:
		return callers.of(e.base)
	case e.from == fromFile && e.sidecar != nil:
		return CallerInfo{e.sidecar.Unit, e.sidecar.User}
	}
	return CallerInfo{}
}

// setCallers records the connect.unit and connect.user settings in plan. If they have changed, it updates the proxies that were
// registered over HTTP, except those that plan replaces. mu must be held.
func (r *registrar) setCallers(plan *setPlan) {
	next := plan.callers()
	if old := r.callers.Swap(&next); old == nil || maps.Equal(*old, next) {
		return
	}
	for id, e := range r.state.allServices() {
		if e.from == fromAPI && e.sidecar != nil && !plan.hasService(id) {
			r.updateProxy(id)
		}
	}
	r.state.apply(change{}) // wakes "consul connect proxy", which waits for its registration to change
}
