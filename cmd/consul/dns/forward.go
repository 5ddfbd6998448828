package dns

import (
	"errors"
	"flag"
	"maps"
	"strings"

	"consul.internal/cmd/consul/command"
	"consul.internal/model/catalog"
	"consul.internal/model/dnszone"
)

// forwardFlags registers -forward and -forward-in. The returned function applies them to a zone's settings and reports whether
// either flag was given.
func forwardFlags(c *command.Command) (apply func(*dnszone.Forward) bool) {
	var servers command.List
	in := map[string][]string{}
	c.Flags.Var(&servers, "forward", `Servers that answer the DNS zone: addresses, names of services, or "recursors". May be repeated.`)
	c.Flags.Func("forward-in", "DATACENTER=SERVERS gives the agents of one datacenter other servers. May be repeated.", func(text string) error {
		dc, list, ok := strings.Cut(text, "=")
		if !ok {
			return errors.New("write it as dc2=10.2.0.10,10.2.0.11, or as dc2= to remove the entry")
		}
		in[catalog.Fold(dc)] = append(in[catalog.Fold(dc)], items(command.List{list})...)
		return nil
	})
	return func(f *dnszone.Forward) bool {
		if isSet(c, "forward") {
			f.Servers = items(servers)
		}
		all := map[string][]string{}
		maps.Copy(all, f.Datacenters)
		maps.Copy(all, in)
		maps.DeleteFunc(all, func(_ string, servers []string) bool { return len(servers) == 0 })
		if f.Datacenters = all; len(all) == 0 {
			f.Datacenters = nil
		}
		return isSet(c, "forward") || len(in) > 0
	}
}

// isSet reports whether a flag was given.
func isSet(c *command.Command, name string) (set bool) {
	c.Flags.Visit(func(f *flag.Flag) { set = set || f.Name == name })
	return set
}
