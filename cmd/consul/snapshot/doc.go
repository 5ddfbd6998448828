// Package snapshot implements "consul snapshot".
package snapshot

import "consul.internal/cmd/consul/command"

func Commands() command.Set {
	return command.Set{
		"snapshot":         snapshotCommand,
		"snapshot decode":  snapshotDecodeCommand,
		"snapshot inspect": snapshotInspectCommand,
		"snapshot list":    snapshotListCommand,
		"snapshot restore": snapshotRestoreCommand,
		"snapshot save":    snapshotSaveCommand,
	}
}
