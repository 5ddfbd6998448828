// Package debug implements "consul debug", "info" and "monitor".
package debug

import "consul.internal/cmd/consul/command"

// Commands returns the commands of this package.
func Commands() command.Set {
	return command.Set{
		"debug":   debugCommand,
		"info":    infoCommand,
		"monitor": monitorCommand,
	}
}
