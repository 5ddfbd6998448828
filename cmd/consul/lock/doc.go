// Package lock implements "consul lock".
package lock

import "consul.internal/cmd/consul/command"

func Commands() command.Set {
	return command.Set{
		"lock": lockCommand,
	}
}
