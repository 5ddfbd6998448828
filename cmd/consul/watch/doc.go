// Package watch implements "consul watch".
package watch

import "consul.internal/cmd/consul/command"

// Commands returns the commands of this package.
func Commands() command.Set {
	return command.Set{
		"watch": watchCommand,
	}
}
