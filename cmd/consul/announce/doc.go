// Package announce implements "consul dns state" and "consul dns announce", which passes that state on to a routing daemon.
package announce

import "consul.internal/cmd/consul/command"

func Commands() command.Set {
	return command.Set{"dns state": stateCommand, "dns announce": announceCommand}
}
