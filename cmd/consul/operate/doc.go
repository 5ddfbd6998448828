// Package operate implements the commands for cluster operators: membership, raft,
// autopilot, gossip keys, config entries, snapshots, certificates, and debugging.
package operate

import "consul.internal/cmd/consul/command"

// Commands returns the commands of this package.
func Commands() command.Set {
	return command.Set{
		"config":                        configCommand,
		"config delete":                 deleteCommand,
		"config list":                   listCommand,
		"config read":                   readCommand,
		"config write":                  writeCommand,
		"debug":                         debugCommand,
		"federation":                    federationCommand,
		"federation accept":             federationAcceptCommand,
		"federation forget":             federationForgetCommand,
		"federation status":             federationStatusCommand,
		"force-leave":                   forceLeaveCommand,
		"join":                          joinCommand,
		"keyring":                       keyringCommand,
		"monitor":                       monitorCommand,
		"operator":                      operatorCommand,
		"operator autopilot":            autopilotCommand,
		"operator autopilot get-config": autopilotGetCommand,
		"operator autopilot set-config": autopilotSetCommand,
		"operator autopilot state":      autopilotStateCommand,
		"operator raft":                 operatorRaftCommand,
		"operator raft list-peers":      raftListPeersCommand,
		"operator raft remove-peer":     raftRemovePeerCommand,
		"operator raft transfer-leader": raftTransferLeaderCommand,
		"operator usage":                operatorUsageCommand,
		"operator usage instances":      usageInstancesCommand,
		"operator wait-healthy":         waitHealthyCommand,
		"snapshot":                      snapshotCommand,
		"snapshot decode":               snapshotDecodeCommand,
		"snapshot inspect":              snapshotInspectCommand,
		"snapshot restore":              snapshotRestoreCommand,
		"snapshot save":                 snapshotSaveCommand,
		"tls":                           tlsCommand,
		"tls ca":                        tlsCACommand,
		"tls ca create":                 tlsCACreateCommand,
		"tls cert":                      tlsCertCommand,
		"tls cert create":               tlsCertCreateCommand,
	}
}
