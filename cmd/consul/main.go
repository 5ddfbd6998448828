// Command consul runs an agent ("consul agent"), or calls a running agent through the
// official API client (most other commands).
//
// Package daemon builds the agent; this package handles its flags, signals and process.
package main

import (
	"io"
	"os"

	"consul.internal/cmd/consul/access"
	"consul.internal/cmd/consul/command"
	"consul.internal/cmd/consul/connect"
	"consul.internal/cmd/consul/connect/proxy"
	"consul.internal/cmd/consul/discover"
	"consul.internal/cmd/consul/doctor"
	"consul.internal/cmd/consul/intentions"
	"consul.internal/cmd/consul/keys"
	"consul.internal/cmd/consul/migrate"
	"consul.internal/cmd/consul/operate"
	"consul.internal/internal/version"
)

func main() {
	os.Exit(reapOrphans(func() int { return run(os.Args[1:], os.Stdin, os.Stdout, os.Stderr) }))
}

// run executes one command line and returns its exit code.
func run(args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	return commands().Run(&command.App{In: stdin, Out: stdout, Err: stderr}, versionText(), args)
}

// commands returns all commands.
func commands() command.Set {
	own := command.Set{
		"agent":    agentCommand,
		"keygen":   keygenCommand,
		"leave":    leaveCommand,
		"reload":   reloadCommand,
		"manual":   manualCommand,
		"validate": validateCommand,
		"version":  versionCommand,

		"operator raft recover": raftRecoverCommand,
	}
	return command.Join(own, access.Commands(), connect.Commands(), discover.Commands(), doctor.Commands(),
		intentions.Commands(), keys.Commands(), migrate.Commands(), operate.Commands(), proxy.Commands())
}

// manualCommand returns the command that writes the manual pages for distribution packages.
func manualCommand(a *command.App) *command.Command {
	return a.ManualCommand(commands, version.Version)
}
