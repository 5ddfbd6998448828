package ui

import (
	"cmp"
	"net/netip"
	"net/url"
	"strings"
	"unicode"

	"consul.internal/internal/shell"
)

// origin returns the scheme and host that the browser used to reach the agent.
func (c *call) origin() string {
	if c.r.TLS != nil {
		return "https://" + c.r.Host
	}
	return "http://" + c.r.Host
}

// dnsName returns the full DNS name of a service, node or prepared query.
func (c *call) dnsName(name, kind string) string {
	return name + "." + kind + "." + c.dc + "." + strings.Trim(cmp.Or(c.cfg.Domain, "consul"), ".")
}

// pastable reports whether a command is short, and safe to paste into a terminal.
func pastable(line string) bool {
	return len(line) <= outputLong && !strings.ContainsFunc(line, unicode.IsControl)
}

func (pg *page) addCommand(line string) {
	if pastable(line) {
		pg.Commands = append(pg.Commands, line)
	}
}

// addDig adds to pg a dig command that queries this agent's DNS server for name.
func (c *call) addDig(pg *page, name, qtype string) {
	server, ok := c.DNS.(interface{ Addrs() []netip.AddrPort })
	if !ok || len(server.Addrs()) == 0 {
		return
	}
	at := server.Addrs()[0]
	host := at.Addr().String()
	if at.Addr().IsUnspecified() {
		host = (&url.URL{Host: c.r.Host}).Hostname()
	}
	word := shell.Word(name)
	if strings.ContainsAny(name[:1], "-+@%") { // dig would parse the name as an option
		word = "-q " + word
	}
	pg.addCommand(strings.Join([]string{"dig", shell.Word("@" + host), "-p", text(int(at.Port())), word, qtype}, " "))
}

// addCurl adds to pg a curl command that fetches the given HTTP API path.
func (c *call) addCurl(pg *page, path, flag string) {
	line := "curl "
	if strings.Contains(path, "/.") {
		line += "--path-as-is "
	}
	if c.Settings().ACLs {
		line += `-H "X-Consul-Token: $CONSUL_HTTP_TOKEN" `
	}
	u := url.URL{Path: path, RawQuery: "dc=" + url.QueryEscape(c.dc) + "&" + flag}
	pg.addCommand(line + shell.Word(c.origin()+u.String()))
}
