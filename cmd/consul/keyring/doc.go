// Package keyring implements "consul keyring".
package keyring

import "consul.internal/cmd/consul/command"

// Commands returns the commands of this package.
func Commands() command.Set {
	return command.Set{
		"keyring": keyringCommand,
	}
}
