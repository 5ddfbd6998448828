// Package debug implements "consul debug", "info" and "monitor".
package debug

import "consul.internal/cmd/consul/command"

func Commands() command.Set {
	return command.Set{
		"debug":   debugCommand,
		"info":    infoCommand,
		"monitor": monitorCommand,
	}
}
