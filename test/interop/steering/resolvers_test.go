//go:build interop

package steering

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"

	"consul.internal/test/harness"
	"consul.internal/test/interop/lab"
)

const nodeScript = `
const dns = require("dns").promises;
(async () => { for (let i = 0; i < %d; i++) console.log(%s); })();`

const unboundConfig = `
server:
  interface: ` + unbound + `
  access-control: 10.99.0.0/16 allow
  username: ""
  chroot: ""
  pidfile: ""
  use-syslog: no
  module-config: "iterator"
  cache-max-ttl: 0
stub-zone:
  name: consul
  stub-addr: 10.99.1.2
`

// TestResolvers counts the first address that each program gets for a weighted name and for a split one. All addresses are
// in the client's subnet, where glibc would always put the same one first.
func TestResolvers(t *testing.T) {
	harness.Need(t, "getent", "node", "dnsmasq", "unbound", "unshare")
	sites := startSites(t, 2)
	home := sites[0]
	home.register(t, "weighted", "10.99.91.1", "a", 90)
	home.register(t, "weighted", "10.99.10.1", "a", 10)
	home.register(t, "split", "10.99.91.2", "a", 1)
	home.register(t, "split", "10.99.91.3", "a", 1)
	sites[1].register(t, "split", "10.99.10.2", "a", 1)
	lab.Put(t, home.client, "/v1/config", `{"Kind": "traffic-policy", "Name": "weighted", "Weighted": true}`)
	lab.Put(t, home.client, "/v1/config",
		`{"Kind": "traffic-policy", "Name": "split", "Split": [{"Weight": 90}, {"Weight": 10, "Datacenter": "dc2"}]}`)
	await(t, home.client, "split.service.consul", "10.99.10.2")
	await(t, home.client, "weighted.service.consul", "10.99.10.1")

	lab.Program{Path: "dnsmasq"}.Serve(t, "--keep-in-foreground", "--conf-file=/dev/null", "--pid-file=", "--no-resolv",
		"--bind-interfaces", "--listen-address="+dnsmasq, "--server=/consul/10.99.1.2")
	lab.Program{Path: "unbound"}.Serve(t, "-d", "-c", lab.File(t, "unbound.conf", unboundConfig))
	for _, forwarder := range []string{dnsmasq, unbound} {
		await(t, &harness.Agent{Addr: forwarder}, "weighted.service.consul", "10.99.91.1")
	}
	for _, name := range []string{"weighted.service.consul", "split.service.consul"} {
		node := func(expression string) []string {
			return run(t, home.client.Addr, "node", "-e", fmt.Sprintf(nodeScript, lookups, fmt.Sprintf(expression, name)))
		}
		for _, p := range []struct {
			program string
			answers []string
		}{
			{"glibc", getaddrinfo(t, home.client.Addr, name)},
			{"Go", lookUpInGo(t, home.client.Addr, name)},
			{"Node, lookup", node("(await dns.lookup(%q)).address")},
			{"Node, resolve4", node("(await dns.resolve4(%q))[0]")},
			{"glibc through dnsmasq", getaddrinfo(t, dnsmasq, name)},
			{"glibc through unbound", getaddrinfo(t, unbound, name)},
		} {
			wantShare(t, name+", "+p.program, p.answers, "10.99.10.", 10)
		}
	}
}

// run returns the output lines of a command whose resolv.conf names the server.
func run(t *testing.T, server string, command ...string) []string {
	conf := lab.File(t, "resolv.conf", "nameserver "+server+"\n")
	args := append([]string{"-m", "sh", "-c", `mount --bind "$0" /etc/resolv.conf && exec "$@"`, conf}, command...)
	out, err := lab.Program{Path: "unshare"}.Try(t.Context(), args...)
	if err != nil {
		t.Fatalf("the command failed with the test's resolv.conf: %.200s ... %s", err, err.Error()[max(0, len(err.Error())-500):])
	}
	return strings.Split(out, "\n")
}

// getaddrinfo returns the first address of each lookup. getent prints the name beside it.
func getaddrinfo(t *testing.T, server, name string) []string {
	lines := run(t, server, append([]string{"getent", "ahosts"}, slices.Repeat([]string{name}, lookups)...)...)
	return slices.DeleteFunc(lines, func(line string) bool { return !strings.HasSuffix(line, name) })
}

func lookUpInGo(t *testing.T, server, name string) (first []string) {
	r := net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, server+":53")
	}}
	for range lookups {
		addresses, err := r.LookupHost(t.Context(), name+".")
		lab.Must(t, err)
		first = append(first, addresses[0])
	}
	return first
}
