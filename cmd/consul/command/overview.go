package command

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hashicorp/cli"
)

// tasks groups the top-level commands for "consul -help". In each group, the most common commands come first.
var tasks = []struct{ title, commands, note string }{
	{title: "Set up machines", commands: "init invite enroll machines allow resolver migrate"},
	{title: "Find problems", commands: "status doctor explain history undo members monitor info rtt debug"},
	{title: "Manage names and traffic", commands: "services catalog dns config query lookups connect intention"},
	{title: "Take out of service", commands: "maint drain leave force-leave revoke",
		note: "maint lasts until you end it, and drain for a set time. leave stops a running agent, and\n" +
			"force-leave removes a dead one. Both may return, but after revoke a machine is locked out."},
	{title: "Run agents and servers", commands: "agent validate reload join operator snapshot federation confirm version"},
	{title: "Control access", commands: "acl login logout tls keygen keyring"},
	{title: "Coordinate programs", commands: "kv lock watch event exec"},
}

// hiddenCommands are left out of the lists of commands, because only packages and units run them.
var hiddenCommands = []string{Manual, "resolver convert", "resolver follow"}

// groupedHelp returns the text of "consul -help".
func (s Set) groupedHelp(listed map[string]cli.CommandFactory) string {
	var b strings.Builder
	b.WriteString(`Usage: consul [--version] [--help] <command> [<args>]

Service discovery by DNS. Agents form a cluster in each datacenter, check their services, and
resolve names such as web.service.dc2.consul to the healthy instances. The manual begins at
/usr/share/doc/consul/docs/README.md, or at docs/README.md in the source.

Available commands are:
`)
	rest := maps.Clone(listed)
	group := func(title string, names []string, note string) {
		names = slices.DeleteFunc(names, func(name string) bool { return rest[name] == nil || s[name] == nil })
		if len(names) == 0 {
			return
		}
		fmt.Fprintf(&b, "\n  %s:\n", title)
		for _, name := range names {
			fmt.Fprintf(&b, "    %-15s%s\n", name, s[name](&App{}).synopsis)
			delete(rest, name)
		}
		if note != "" {
			fmt.Fprintf(&b, "\n%s\n", indentText(note, "      "))
		}
	}
	for _, task := range tasks {
		group(task.title, strings.Fields(task.commands), task.note)
	}
	group("Other", slices.Sorted(maps.Keys(rest)), "")
	return b.String()
}
