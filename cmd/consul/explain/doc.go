// Package explain implements "consul explain".
package explain

import "consul.internal/cmd/consul/command"

func Commands() command.Set {
	return command.Set{
		"explain": explainCommand,
	}
}
