// Package machines implements "consul invite", "consul machines", "consul allow" and "consul revoke".
package machines

import "consul.internal/cmd/consul/command"

func Commands() command.Set {
	return command.Set{
		"invite": inviteCommand, "invite list": invitationsCommand, "invite cancel": cancelCommand,
		"machines": machinesCommand, "allow": allowCommand, "revoke": revokeCommand,
	}
}
