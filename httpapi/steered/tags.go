package steered

import (
	"slices"
	"strings"
)

// This file recognizes the tags that Traefik reads. Their prefix is a setting of each proxy, so only the rest counts.

// isSwitch reports whether a tag only turns a service on for a proxy. With exposedByDefault=false, Traefik sends
// ?tag=traefik.enable=true with every read. Unlike another tag, a switch does not turn off the default failover.
func isSwitch(tag string) bool { return strings.HasSuffix(tag, ".enable=true") }

func isOff(tag string) bool { return strings.HasSuffix(tag, ".enable=false") }

// isSetting reports whether a tag has the form key=value. Any such tag may be a route of some proxy, or its guard.
func isSetting(tag string) bool { return strings.Contains(tag, "=") }

func isRouter(tag string) bool { return strings.Contains(strings.ToLower(tag), ".routers.") }

// isGuard reports whether a tag keeps clients away from a service.
func isGuard(tag string) bool {
	return isOff(tag) || strings.Contains(strings.ToLower(tag), ".middlewares=")
}

func isCanary(tag string) bool { return strings.HasSuffix(tag, ".consulcatalog.canary=true") }

// isMesh reports whether a tag makes Traefik read /v1/health/connect.
func isMesh(tag string) bool { return strings.HasSuffix(tag, ".consulcatalog.connect=true") }

// loses reports whether an instance has a tag of some kind, and borrows none of that kind.
func loses(own, borrowed []string, kind func(tag string) bool) bool {
	return slices.ContainsFunc(own, kind) && !slices.ContainsFunc(borrowed, kind)
}

// replacesGuards reports whether a borrowed tag tells the proxy that reads an instance's own guards how to publish the name instead.
// A tag such as version=1 or metrics.enable=true does not.
func replacesGuards(own, borrowed []string) bool {
	return slices.ContainsFunc(borrowed, func(tag string) bool {
		prefix, _, enables := strings.Cut(tag, ".enable=")
		sameProxy := func(guard string) bool { return isGuard(guard) && strings.HasPrefix(guard, prefix+".") }
		return isRouter(tag) || (enables && (prefix == "traefik" || slices.ContainsFunc(own, sameProxy)))
	})
}
