// Package machines implements "consul invite", "consul machines", "consul allow", "consul revoke" and "consul confirm".
package machines

import "consul.internal/cmd/consul/command"

func Commands() command.Set {
	return command.Set{
		"invite": inviteCommand, "invite list": invitationsCommand, "invite cancel": cancelCommand,
		"machines": machinesCommand, "allow": allowCommand, "revoke": revokeCommand, "confirm": confirmCommand,
	}
}
