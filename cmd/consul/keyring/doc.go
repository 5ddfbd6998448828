// Package keyring implements "consul keyring".
package keyring

import "consul.internal/cmd/consul/command"

func Commands() command.Set {
	return command.Set{
		"keyring": keyringCommand,
	}
}
