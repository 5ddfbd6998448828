package condition

func disksGroup() Group {
	return Group{"Disks and backups", []Problem{
		ServerDiskFails, DiskFull, NoInodes, DiskReadOnly, DataReadOnly, DataMissing, DirectoryOpen, DataOfOtherUser,
		DataOwnersDiffer, DataUnreadable, SpaceUnknown, NodeIDEmpty, RaftFileEmpty, SavedFileEmpty, DiskError, TemporaryFiles,
		BackupsOff, BackupsFail,
	}}
}

var (
	ServerDiskFails = Problem{
		Code: "server-disk-fails", Topic: "servers", Severity: Degraded,
		Meaning: "A server's disk is full or hangs, so that server takes no part in the cluster.",
		Remedy: do("free space on the disk of data_dir on {SERVER}, or repair that disk; the server then continues by itself. " +
			"Delete nothing that the agent has written"),
	}
	DiskFull = Problem{
		Code: "disk-full", Topic: "data", Severity: Degraded,
		Meaning: "The file system of the data directory has little free space.",
		Remedy:  do("free space on that file system, or move the directory (data_dir) to a larger one"),
	}
	NoInodes = Problem{
		Code: "no-inodes", Topic: "data", Severity: Degraded,
		Meaning: "The file system of the data directory has few free inodes.",
		Remedy:  do("remove small files from that file system (df -i shows it)"),
	}
	DiskReadOnly = Problem{
		Code: "disk-read-only", Topic: "data", Severity: Degraded,
		Meaning: "The data directory is on a file system that is mounted read-only.",
		Remedy:  do("look for disk errors with %s, repair the disk, mount it writable again, and restart the agent", cmd{"dmesg"}),
	}
	DataReadOnly = Problem{
		Code: "data-read-only", Topic: "data", Severity: Degraded,
		Meaning: "The owner of the data directory may not write in it.",
		Remedy:  do("%s", cmd{"chmod", "-R", "u+rwX", "{DIRECTORY}"}),
	}
	DataMissing = Problem{
		Code: "data-missing", Topic: "data", Severity: Degraded,
		Meaning: "The agent cannot create its data directory.",
		Remedy:  do("create it: %s", cmd{"install", "-d", "-m", "0700", "-o", "consul", "-g", "consul", "{DIRECTORY}"}),
	}
	DirectoryOpen = Problem{
		Code: "directory-open", Topic: "data", Severity: Degraded,
		Meaning: "Other users can read or change the data or the backups.",
		Remedy:  do("%s", cmd{"chmod", "700", "{DIRECTORY}"}),
	}
	DataOfOtherUser = Problem{
		Code: "data-of-other-user", Topic: "data", Severity: Degraded,
		Meaning: "The data directory belongs to another user than the one who runs the command.",
		Remedy: do("run this command with sudo; if the agent should run as this user: %s",
			cmd{"chown", "-R", "{USER}", "{DIRECTORY}"}),
	}
	DataOwnersDiffer = Problem{
		Code: "data-owners-differ", Topic: "data", Severity: Degraded,
		Meaning: "Some files do not belong to the owner of the data directory.",
		Remedy:  do("%s", cmd{"chown", "-R", "--reference={DIRECTORY}", "{DIRECTORY}"}),
	}
	DataUnreadable = Problem{
		Code: "data-unreadable", Topic: "data", Severity: Degraded,
		Meaning: "The command may not read the data directory.",
		Remedy:  do("run %s as root or as the agent's user", cmd{"consul", "doctor"}),
	}
	SpaceUnknown = Problem{
		Code: "space-unknown", Topic: "data", Severity: Advice,
		Meaning: "The free space could not be read.",
		Remedy:  do("check with: %s", cmd{"df", "{DIRECTORY}"}),
	}
	NodeIDEmpty = Problem{
		Code: "node-id-empty", Topic: "data", Severity: Degraded,
		Meaning: "The file with the node's ID is empty.",
		Remedy: do("write this node's ID into it (%s on another server shows it); on a client agent remove the file",
			cmd{"consul", "operator", "raft", "list-peers"}),
	}
	RaftFileEmpty = Problem{
		Code: "raft-file-empty", Topic: "data", Severity: Degraded,
		Meaning: "A file of the raft log is empty.",
		Remedy:  do(`restart this server, which then copies the data of the others; see "Damaged files and full disks" in docs/guides/recovery.md`),
		OnlyIf:  "this is the only server",
		Final:   do("start it from a backup, as docs/guides/backup.md shows"),
	}
	SavedFileEmpty = Problem{
		Code: "saved-file-empty", Topic: "data", Severity: Degraded,
		Meaning: "The saved file of a service or check is empty.",
		Remedy:  do("remove the file and register its service or check again"),
	}
	DiskError = Problem{
		Code: "disk-error", Topic: "data", Severity: Degraded,
		Meaning: "Reading the data directory has failed.",
		Remedy:  do("check the disk (dmesg), and make a backup of the files that can be read"),
	}
	TemporaryFiles = Problem{
		Code: "temporary-files", Topic: "data", Severity: Advice,
		Meaning: "A crash has left temporary files.",
		Remedy:  do("%s, while the agent is stopped", cmd{"find", "{DIRECTORY}", "-name", ".*.tmp-*", "-delete"}),
	}
	BackupsOff = Problem{
		Code: "backups-off", Topic: "backups", Severity: Advice,
		Meaning: "The server makes no automatic backups.",
		Remedy:  do(`set snapshots { interval = "1h" } and restart the agent; see docs/guides/backup.md`),
	}
	BackupsFail = Problem{
		Code: "backups-fail", Topic: "backups", Severity: Advice,
		Meaning: "The automatic backups are late, or fail.",
		Remedy: do("read the agent's log (%s); %s shows the archives",
			cmd{"journalctl", "-u", "consul"}, cmd{"consul", "snapshot", "list"}),
	}
)
