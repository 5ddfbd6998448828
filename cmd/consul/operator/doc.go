// Package operator implements "consul operator".
package operator

import "consul.internal/cmd/consul/command"

func Commands() command.Set {
	return command.Set{
		"operator":                      operatorCommand,
		"operator autopilot":            autopilotCommand,
		"operator autopilot get-config": autopilotGetCommand,
		"operator autopilot set-config": autopilotSetCommand,
		"operator autopilot state":      autopilotStateCommand,
		"operator raft":                 operatorRaftCommand,
		"operator raft list-peers":      raftListPeersCommand,
		"operator raft remove-peer":     raftRemovePeerCommand,
		"operator raft give-way":        raftGiveWayCommand,
		"operator raft transfer-leader": raftTransferLeaderCommand,
		"operator usage":                operatorUsageCommand,
		"operator usage instances":      usageInstancesCommand,
		"operator wait-healthy":         waitHealthyCommand,
	}
}
