package configentry

import (
	"encoding/json"
	"maps"
	"strings"

	"consul.internal/model/catalog"
)

// The service kinds to which proxy-defaults and service-defaults apply: proxies and gateways.
const (
	kindProxy    = "connect-proxy"
	suffixOfGate = "-gateway"
)

// Central reports whether proxy-defaults and service-defaults apply to svc, and returns the
// name of the service whose defaults apply: a proxy's destination, or the gateway itself.
func Central(svc *catalog.Service) (of string, is bool) {
	switch {
	case svc.Kind == kindProxy:
		return svc.Proxy.DestinationServiceName, true
	case strings.HasSuffix(svc.Kind, suffixOfGate):
		return svc.Name, true
	}
	return "", false
}

// Merge returns a copy of the proxy or gateway svc with the central defaults applied. Settings
// in svc take precedence over service-defaults, which take precedence over proxy-defaults.
// Services of other kinds are returned unchanged.
func Merge(svc *catalog.Service, get func(kind, name string) *Entry) *catalog.Service {
	of, is := Central(svc)
	if !is {
		return svc
	}
	all, own := new(ProxyDefaults), new(ServiceDefaults)
	if e := get(KindProxyDefaults, ProxyDefaultsName); e != nil {
		all = e.Body.ProxyDefaults
	}
	if e := get(KindServiceDefaults, of); e != nil {
		own = e.Body.ServiceDefaults
	}
	out := *svc
	p := &out.Proxy
	p.Config = mergedConfig(svc.Proxy.Config, own, all)
	p.Mode = first(svc.Proxy.Mode, own.Mode, all.Mode)
	p.MutualTLSMode = first(svc.Proxy.MutualTLSMode, own.MutualTLSMode, all.MutualTLSMode)
	p.MeshGateway = overlay(p.MeshGateway, toMap(own.MeshGateway), toMap(all.MeshGateway))
	p.Expose = overlay(p.Expose, toMap(own.Expose), toMap(all.Expose))
	p.TransparentProxy = overlay(p.TransparentProxy, toMap(own.TransparentProxy), toMap(all.TransparentProxy))
	p.AccessLogs = overlay(p.AccessLogs, toMap(all.AccessLogs))
	if len(p.EnvoyExtensions) == 0 {
		for _, x := range append(all.EnvoyExtensions[:len(all.EnvoyExtensions):len(all.EnvoyExtensions)], own.EnvoyExtensions...) {
			p.EnvoyExtensions = append(p.EnvoyExtensions, toMap(x))
		}
	}
	if len(p.Upstreams) > 0 {
		p.Upstreams = make([]any, len(svc.Proxy.Upstreams))
		for i, u := range svc.Proxy.Upstreams {
			p.Upstreams[i] = mergedUpstream(u, own, all, get)
		}
	}
	return &out
}

// mergedConfig returns a proxy's Config map with the service and proxy defaults filled in.
func mergedConfig(given map[string]any, own *ServiceDefaults, all *ProxyDefaults) map[string]any {
	out := maps.Clone(all.Config)
	if out == nil {
		out = map[string]any{}
	}
	put := func(key string, v any, set bool) {
		if set {
			out[key] = v
		}
	}
	put("protocol", own.Protocol, own.Protocol != "")
	put("max_inbound_connections", own.MaxInboundConnections, own.MaxInboundConnections > 0)
	put("local_connect_timeout_ms", own.LocalConnectTimeoutMs, own.LocalConnectTimeoutMs > 0)
	put("local_request_timeout_ms", own.LocalRequestTimeoutMs, own.LocalRequestTimeoutMs > 0)
	put("balance_inbound_connections", own.BalanceInboundConnections, own.BalanceInboundConnections != "")
	if own.MaxRequestHeadersKB != nil {
		out["max_request_headers_kb"] = *own.MaxRequestHeadersKB
	}
	if own.RateLimits != nil {
		out["rateLimits"] = toMap(*own.RateLimits)
	}
	maps.Copy(out, given)
	if len(out) == 0 {
		return given
	}
	return out
}

// mergedUpstream merges the settings of an upstream with its defaults.
func mergedUpstream(given any, own *ServiceDefaults, all *ProxyDefaults, get func(kind, name string) *Entry) any {
	u, ok := given.(map[string]any)
	if kind, _ := u["DestinationType"].(string); !ok || (kind != "" && kind != "service") {
		return given // a prepared query has no defaults
	}
	name, _ := u["DestinationName"].(string)
	config := map[string]any{}
	gateway := all.MeshGateway
	if own.MeshGateway.Mode != "" {
		gateway = own.MeshGateway
	}
	if p := all.Protocol(); p != "" {
		config["protocol"] = p
	}
	if e := get(KindServiceDefaults, name); e != nil && e.Body.ServiceDefaults.Protocol != "" {
		config["protocol"] = e.Body.ServiceDefaults.Protocol
	}
	if c := own.UpstreamConfig; c != nil {
		apply := func(d *Upstream) {
			maps.Copy(config, d.config())
			if d.MeshGateway.Mode != "" {
				gateway = d.MeshGateway
			}
		}
		if c.Defaults != nil {
			apply(c.Defaults)
		}
		for _, o := range c.Overrides {
			if o != nil && catalog.EqualFold(o.Name, name) && (o.Peer == "" || o.Peer == u["DestinationPeer"]) {
				apply(o)
			}
		}
	}
	if mine, ok := u["Config"].(map[string]any); ok {
		maps.Copy(config, mine)
	}
	out := maps.Clone(u)
	if len(config) > 0 {
		out["Config"] = config
	}
	if mine, ok := u["MeshGateway"].(map[string]any); (!ok || len(mine) == 0) && gateway.Mode != "" {
		out["MeshGateway"] = toMap(gateway)
	}
	return out
}

// config returns u's settings as entries for the free-form Config map of a proxy upstream.
func (u *Upstream) config() map[string]any {
	out := map[string]any{}
	for key, v := range map[string]string{
		"envoy_listener_json": u.EnvoyListenerJSON, "envoy_cluster_json": u.EnvoyClusterJSON, "protocol": u.Protocol,
		"balance_outbound_connections": u.BalanceOutboundConnections,
	} {
		if v != "" {
			out[key] = v
		}
	}
	if u.ConnectTimeoutMs > 0 {
		out["connect_timeout_ms"] = u.ConnectTimeoutMs
	}
	if u.Limits != nil {
		out["limits"] = toMap(*u.Limits)
	}
	if u.PassiveHealthCheck != nil {
		out["passive_health_check"] = toMap(*u.PassiveHealthCheck)
	}
	return out
}

func first(texts ...string) string {
	for _, t := range texts {
		if t != "" {
			return t
		}
	}
	return ""
}

// overlay merges maps, with earlier maps taking precedence. If all are empty, it returns the
// first.
func overlay(objects ...map[string]any) map[string]any {
	out := map[string]any{}
	for i := len(objects) - 1; i >= 0; i-- {
		maps.Copy(out, objects[i])
	}
	if len(out) == 0 {
		return objects[0]
	}
	return out
}

// toMap converts part of an entry to a generic JSON object, omitting top-level null values.
func toMap(v any) map[string]any {
	text, err := json.Marshal(v)
	if err != nil {
		return nil // not expected: entries contain only JSON-compatible values
	}
	var out map[string]any
	if json.Unmarshal(text, &out) != nil {
		return nil
	}
	maps.DeleteFunc(out, func(_ string, v any) bool { return v == nil })
	return out
}
