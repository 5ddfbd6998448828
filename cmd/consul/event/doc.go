// Package event implements "consul event" and "exec".
package event

import "consul.internal/cmd/consul/command"

func Commands() command.Set {
	return command.Set{
		"event": eventCommand,
		"exec":  execCommand,
	}
}
