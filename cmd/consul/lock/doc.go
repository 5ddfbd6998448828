// Package lock implements "consul lock".
package lock

import "consul.internal/cmd/consul/command"

// Commands returns the commands of this package.
func Commands() command.Set {
	return command.Set{
		"lock": lockCommand,
	}
}
