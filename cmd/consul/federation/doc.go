// Package federation implements "consul federation".
package federation

import "consul.internal/cmd/consul/command"

func Commands() command.Set {
	return command.Set{
		"federation":         federationCommand,
		"federation accept":  federationAcceptCommand,
		"federation forget":  federationForgetCommand,
		"federation promote": federationPromoteCommand,
		"federation status":  federationStatusCommand,
	}
}
