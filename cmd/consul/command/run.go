package command

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/hashicorp/cli"

	"consul.internal/internal/hclconf"
)

// Set maps names to commands. The name of a subcommand contains a space.
type Set map[string]func(*App) *Command

// Join returns a new Set with the commands from all the given sets.
func Join(sets ...Set) Set {
	all := Set{}
	for _, s := range sets {
		maps.Copy(all, s)
	}
	return all
}

// Run executes one command line and returns its exit code.
func (s Set) Run(a *App, version string, args []string) int {
	if len(args) > 0 && args[0] == "help" {
		args = append(slices.Clone(args[1:]), "-h")
	}
	table := make(map[string]cli.CommandFactory, len(s))
	for name, make := range s {
		table[name] = func() (cli.Command, error) { return make(a), nil }
	}
	c := &cli.CLI{
		Name:       "consul",
		Version:    version,
		Args:       args,
		Commands:   table,
		HelpFunc:   s.groupedHelp,
		HelpWriter: a.Out, ErrorWriter: a.Err,
		Autocomplete:   true,
		HiddenCommands: hiddenCommands,
	}
	unknown, hint := s.unknownCommand(c.Subcommand(), c.SubcommandArgs()), ""
	if unknown != "" {
		hint = s.hint(unknown)
	}
	if hint != "" {
		c.ErrorWriter = io.Discard // the list of commands would bury the hint
	}
	code, err := c.Run()
	if err != nil {
		a.Fail("%v", err)
		return 1
	}
	switch {
	case code == 0:
	case hint != "":
		a.Fail("There is no command %q%s", unknown, hint)
	case unknown != "":
		a.Fail("\nThere is no command %q", unknown) // printed below the list of commands
	}
	return code
}

// unknownCommand returns the full name of the invoked command if no such command exists, and ""
// otherwise.
func (s Set) unknownCommand(name string, args []string) string {
	parent := func() bool {
		for known := range s {
			if strings.HasPrefix(known, name+" ") {
				return true
			}
		}
		return false
	}
	switch {
	case name == "":
		return ""
	case s[name] != nil && s[name](&App{}).listFlags: // a runnable command, so args need not name a subcommand
		return ""
	case parent() && len(args) > 0 && !strings.HasPrefix(args[0], "-"):
		return name + " " + args[0]
	case s[name] != nil || parent():
		return ""
	}
	return name
}

// synonyms maps words that users guess to the command for that task. Their spelling is too different for hclconf.Nearest.
var synonyms = map[string]string{
	"enrolment": "enroll", "enrollment": "enroll", "invitation": "invite", "invitations": "invite list", "maintenance": "maint",
	"health": "status", "logs": "monitor", "nodes": "catalog nodes", "datacenters": "catalog datacenters", "undrain": "drain cancel",
	"register": "services register", "deregister": "services deregister", "services list": "catalog services",
	"backup": "snapshot save", "restore": "snapshot restore", "forget": "federation forget", "promote": "federation promote",
	"zone": "dns zone", "record": "dns record", "token": "acl token", "raft": "operator raft",
	"resolver enable": "resolver on", "resolver disable": "resolver off", "resolver check": "resolver status",
}

// hint explains why the named command is unavailable, or suggests a similarly spelled one.
func (s Set) hint(name string) string {
	switch name {
	case "connect expose", "connect redirect-traffic", "peering", "troubleshoot", "resource":
		return ": it belongs to the service mesh's Envoy, gateways or peering, which are not part of this version"
	case "license", "namespace", "partition":
		return ": it belongs to Consul Enterprise"
	}
	if meant := synonyms[name]; s[meant] != nil {
		return fmt.Sprintf("; the nearest is %q", meant)
	}
	parent, last := "", name
	if i := strings.LastIndexByte(name, ' '); i >= 0 {
		parent, last = name[:i+1], name[i+1:]
	}
	var siblings []string
	for _, known := range slices.Sorted(maps.Keys(s)) {
		if rest, ok := strings.CutPrefix(known, parent); ok && !slices.Contains(hiddenCommands, known) {
			siblings = append(siblings, rest)
		}
	}
	if near := hclconf.Nearest(last, siblings); near != "" {
		return fmt.Sprintf("; the nearest is %q", parent+near)
	}
	return ""
}
