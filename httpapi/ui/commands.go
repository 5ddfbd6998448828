package ui

import (
	"cmp"
	"net/netip"
	"net/url"
	"strings"
	"unicode"
)

// shellWord quotes a text as one word of a POSIX shell.
func shellWord(s string) string {
	if s != "" && strings.Trim(s, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789@%_+:,./-") == "" {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}

// origin returns scheme and host under which the browser reaches the agent.
func (c *call) origin() string {
	if c.r.TLS != nil {
		return "https://" + c.r.Host
	}
	return "http://" + c.r.Host
}

// dnsName returns the name of a service, node or query.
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

// addDig adds the command that asks this agent's DNS server for a name.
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
	word := shellWord(name)
	if strings.ContainsAny(name[:1], "-+@%") { // dig would take it for an option
		word = "-q " + word
	}
	pg.addCommand("dig " + shellWord("@"+host) + " -p " + text(int(at.Port())) + " " + word + " " + qtype)
}

// addCurl adds the command that reads a path of the HTTP API.
func (c *call) addCurl(pg *page, path, flag string) {
	line := "curl "
	if strings.Contains(path, "/.") {
		line += "--path-as-is "
	}
	if c.Settings().ACLs {
		line += `-H "X-Consul-Token: $CONSUL_HTTP_TOKEN" `
	}
	u := url.URL{Path: path, RawQuery: "dc=" + url.QueryEscape(c.dc) + "&" + flag}
	pg.addCommand(line + shellWord(c.origin()+u.String()))
}
