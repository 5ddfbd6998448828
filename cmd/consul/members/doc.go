// Package members implements "consul members", "join", "force-leave" and "rtt".
package members

import "consul.internal/cmd/consul/command"

func Commands() command.Set {
	return command.Set{
		"force-leave": forceLeaveCommand,
		"join":        joinCommand,
		"members":     membersCommand,
		"rtt":         rttCommand,
	}
}
