// Package image adapts the program to its container image, which has no shell and so no entry point script.
//
// configs.Image adds the image's sources to the agent's configuration.
package image

import (
	"net/netip"
	"path"
	"slices"
	"strings"

	"consul.internal/configs"
)

// defaultHTTPPort is the port that commands call if CONSUL_HTTP_ADDR is not set.
const defaultHTTPPort = 8500

// Args returns the command line to run. In the image, it may begin with the program's name, or with the flags of an agent.
func Args(image configs.Image, args []string) []string {
	if !image.Inside() {
		return args
	}
	if len(args) > 0 && path.Base(args[0]) == "consul" && !strings.HasPrefix(args[0], "-") {
		args = args[1:]
	}
	if len(args) > 0 && isAgentFlag(args[0]) {
		return slices.Concat([]string{"agent"}, args)
	}
	return args
}

// isAgentFlag reports whether arg is a flag of the agent, as opposed to one of the program's own flags, such as -version.
func isAgentFlag(arg string) bool {
	name, _, _ := strings.Cut(strings.TrimLeft(arg, "-"), "=")
	return strings.HasPrefix(arg, "-") && new(configs.Input).FlagSet().Lookup(name) != nil
}

// AgentAddress returns the address that commands call by default, or "" for the usual one. An agent with CONSUL_CLIENT_INTERFACE
// does not listen on loopback, so the image's health check would fail there.
func AgentAddress(image configs.Image, host configs.Host) string {
	if !image.Inside() || image.ClientInterface == "" {
		return ""
	}
	addr := host.AddressOf(image.ClientInterface)
	if !addr.IsValid() {
		return ""
	}
	return netip.AddrPortFrom(addr, defaultHTTPPort).String()
}
