// Package watch implements "consul watch".
package watch

import "consul.internal/cmd/consul/command"

func Commands() command.Set {
	return command.Set{
		"watch": watchCommand,
	}
}
