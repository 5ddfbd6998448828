// Package dns implements "consul dns".
package dns

import "consul.internal/cmd/consul/command"

func Commands() command.Set {
	parent := func(name, synopsis, about string) func(*command.App) *command.Command {
		return func(a *command.App) *command.Command {
			return a.Parent("consul "+name+" <subcommand> [options] [args]", synopsis, about)
		}
	}
	return command.Set{
		"dns": parent("dns", "Manages your own DNS zones and records", `Manages your own DNS zones and records, which every agent answers.

    $ consul dns zone create corp.example
    $ consul dns record set db.corp.example ALIAS primary.postgres.service.consul`),

		"dns flush": flushCommand,

		"dns zone":        parent("dns zone", "Manages DNS zones", "Creates, lists, imports, exports and deletes DNS zones."),
		"dns zone create": zoneCreateCommand,
		"dns zone update": zoneUpdateCommand,
		"dns zone list":   zoneListCommand,
		"dns zone delete": zoneDeleteCommand,
		"dns zone status": zoneStatusCommand,
		"dns zone accept": zoneAcceptCommand,
		"dns zone detach": zoneDetachCommand,
		"dns zone import": importCommand,
		"dns zone export": exportCommand,

		"dns record":        parent("dns record", "Manages DNS records", "Sets, adds, lists and deletes the records of DNS zones."),
		"dns record set":    recordSetCommand,
		"dns record add":    recordAddCommand,
		"dns record list":   recordListCommand,
		"dns record delete": recordDeleteCommand,

		"dns key":        parent("dns key", "Manages TSIG keys", "Creates, lists and deletes the keys for updates and transfers of DNS zones."),
		"dns key create": keyCreateCommand,
		"dns key list":   keyListCommand,
		"dns key delete": keyDeleteCommand,
	}
}
