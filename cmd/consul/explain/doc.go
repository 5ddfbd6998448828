// Package explain implements "consul explain".
package explain

import "consul.internal/cmd/consul/command"

// Commands returns the commands of this package.
func Commands() command.Set {
	return command.Set{
		"explain": explainCommand,
	}
}
