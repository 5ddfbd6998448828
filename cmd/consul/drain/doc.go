// Package drain implements "consul drain".
package drain

import "consul.internal/cmd/consul/command"

func Commands() command.Set {
	return command.Set{"drain": startCommand, "drain cancel": cancelCommand, "drain list": listCommand, "drain wait": waitCommand}
}
