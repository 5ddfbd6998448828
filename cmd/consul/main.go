// Command consul runs an agent ("consul agent"), or calls a running agent through the
// official API client (most other commands).
//
// Package daemon builds the agent; this package handles its flags, signals and process.
package main

import (
	"io"
	"os"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/acl"
	"consul.internal/cmd/consul/announce"
	"consul.internal/cmd/consul/catalog"
	"consul.internal/cmd/consul/command"
	"consul.internal/cmd/consul/config"
	"consul.internal/cmd/consul/connect"
	"consul.internal/cmd/consul/connect/proxy"
	"consul.internal/cmd/consul/connect/sidecars"
	"consul.internal/cmd/consul/debug"
	"consul.internal/cmd/consul/dns"
	"consul.internal/cmd/consul/doctor"
	"consul.internal/cmd/consul/drain"
	"consul.internal/cmd/consul/event"
	"consul.internal/cmd/consul/explain"
	"consul.internal/cmd/consul/federation"
	"consul.internal/cmd/consul/history"
	"consul.internal/cmd/consul/image"
	"consul.internal/cmd/consul/intention"
	"consul.internal/cmd/consul/keyring"
	"consul.internal/cmd/consul/kv"
	"consul.internal/cmd/consul/lock"
	"consul.internal/cmd/consul/lookups"
	"consul.internal/cmd/consul/machines"
	"consul.internal/cmd/consul/members"
	"consul.internal/cmd/consul/migrate"
	"consul.internal/cmd/consul/operator"
	"consul.internal/cmd/consul/query"
	"consul.internal/cmd/consul/resolver"
	"consul.internal/cmd/consul/services"
	"consul.internal/cmd/consul/setup"
	"consul.internal/cmd/consul/snapshot"
	"consul.internal/cmd/consul/status"
	"consul.internal/cmd/consul/tls"
	"consul.internal/cmd/consul/watch"
	"consul.internal/configs"
	"consul.internal/internal/version"
)

func main() {
	container := configs.ImageOf(os.Getenv)
	if addr := image.AgentAddress(container, configs.SystemHost()); addr != "" && os.Getenv(api.HTTPAddrEnvName) == "" {
		_ = os.Setenv(api.HTTPAddrEnvName, addr) // it fails only for an invalid name
	}
	args := image.Args(container, os.Args[1:])
	os.Exit(reapOrphans(func() int { return run(args, os.Stdin, os.Stdout, os.Stderr) }))
}

// run executes one command line and returns its exit code.
func run(args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	return commands().Run(&command.App{In: stdin, Out: stdout, Err: stderr}, versionText(), args)
}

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
	return command.Join(own,
		acl.Commands(), announce.Commands(), catalog.Commands(), config.Commands(), connect.Commands(), debug.Commands(), dns.Commands(),
		doctor.Commands(), drain.Commands(), event.Commands(), explain.Commands(), lookups.Commands(),
		federation.Commands(), intention.Commands(),
		history.Commands(),
		keyring.Commands(), kv.Commands(), lock.Commands(), machines.Commands(), members.Commands(), migrate.Commands(),
		operator.Commands(), proxy.Commands(), query.Commands(), resolver.Commands(), services.Commands(), setup.Commands(),
		sidecars.Commands(), snapshot.Commands(), status.Commands(), tls.Commands(), watch.Commands(),
	)
}

// manualCommand returns the command that writes the manual pages for distribution packages.
func manualCommand(a *command.App) *command.Command {
	return a.ManualCommand(commands, version.Version)
}
