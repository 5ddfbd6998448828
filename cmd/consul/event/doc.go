// Package event implements "consul event" and "exec".
package event

import "consul.internal/cmd/consul/command"

// Commands returns the commands of this package.
func Commands() command.Set {
	return command.Set{
		"event": eventCommand,
		"exec":  execCommand,
	}
}
