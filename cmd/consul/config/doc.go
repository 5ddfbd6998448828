// Package config implements "consul config".
package config

import "consul.internal/cmd/consul/command"

func Commands() command.Set {
	return command.Set{
		"config":        configCommand,
		"config delete": deleteCommand,
		"config list":   listCommand,
		"config read":   readCommand,
		"config write":  writeCommand,
	}
}
