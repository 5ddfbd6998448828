package condition

import "slices"

func agentGroup() Group {
	return Group{"The agent and its configuration", []Problem{
		UnitStopped, UnitFails, UnitElsewhere, UnitMasked, UnitDisabled, UnitNotLoaded, UnitCommandInvalid, UnitPathMissing,
		FileHidden, FileUnreadable, PathOutsideSandbox, PathUnwritable, AgentStopped, NotSetUp, AgentLeaving, AgentSilent,
		AgentError, OtherAgent, AgentNamedDifferently, ConfigurationNotFound, ConfigurationInvalid, ConfigurationWarning,
		FileSkipped, ReloadFails, ReloadNeeded, RestartNeeded, DataNotOnVolume, FewOpenFiles, AgentOutdated, AgentUnsupported, ServersOutdated,
		CheckSandboxed, RegistrationsUnreadable, RequestsWait, NameTooLarge, NamesEvicted, QueriesNotPushed, MessageTooLarge,
		SyncFails, RegistrationsUnsaved, Unchecked, MoreFindings,
	}}
}

var (
	UnitStopped = Problem{
		Code: "unit-stopped", Topic: "agent", Severity: Degraded,
		Meaning: "The agent's unit is stopped.",
		Remedy:  do("run: %s", cmd{"sudo", "systemctl", "enable", "--now", "{UNIT}"}),
	}
	RequestsWait = Problem{
		Code: "requests-wait", Topic: "agent", Severity: Advice,
		Meaning: "Long requests have waited for a second or more for the agent's CPU in the last 5 minutes. DNS does not wait behind them.",
		Remedy:  do("let programs ask for shorter lists, or ask less often; or give this machine more cores"),
	}
	NameTooLarge = Problem{
		Code: "name-too-large", Topic: "memory", Severity: Degraded,
		Meaning: "One name is larger than the agent's whole memory for names, so DNS answers it with SERVFAIL.",
		Remedy:  do("allow the agent more memory and restart it, or shorten the output of the service's checks with output_max_size"),
	}
	NamesEvicted = Problem{
		Code: "names-evicted", Topic: "memory", Severity: Degraded,
		Meaning: "The agent has dropped names that were in use in the last 15 minutes. It could not answer them in an outage.",
		Remedy:  do("allow the agent more memory and restart it, or spread the lookups over more agents"),
	}
	QueriesNotPushed = Problem{
		Code: "queries-not-pushed", Topic: "memory", Severity: Advice,
		Meaning: "The datacenter has too many prepared queries to push them. In an outage, an agent answers only those that it was asked for.",
		Remedy:  do(`replace similar queries by a template; see "Execution" in docs/reference/queries.md`),
	}
	MessageTooLarge = Problem{
		Code: "message-too-large", Topic: "memory", Severity: Advice,
		Meaning: "The agent has refused a request or a reply for its size in the last 15 minutes.",
		Remedy:  do(`raise the limit that the message names; see "Memory" in docs/reference/ports-and-sizing.md`),
	}
	UnitFails = Problem{
		Code: "unit-fails", Topic: "agent", Severity: Degraded,
		Meaning: "The agent's unit fails to start.",
		Remedy: do("find the cause with: %s; then run: %s",
			cmd{"journalctl", "-u", "{UNIT}", "-n", "30"}, cmd{"sudo", "systemctl", "restart", "{UNIT}"}),
	}
	UnitElsewhere = Problem{
		Code: "unit-elsewhere", Topic: "agent", Severity: Degraded,
		Meaning: "The unit runs, but its agent is not at the expected address.",
		Remedy: do("if its address has changed in the files, run: %s; otherwise set -http-addr",
			cmd{"sudo", "systemctl", "restart", "{UNIT}"}),
	}
	UnitMasked = Problem{
		Code: "unit-masked", Topic: "agent", Severity: Degraded,
		Meaning: "The unit is masked, and would not start again.",
		Remedy:  do("run: %s", cmd{"sudo", "systemctl", "unmask", "{UNIT}"}),
	}
	UnitDisabled = Problem{
		Code: "unit-disabled", Topic: "agent", Severity: Degraded,
		Meaning: "The unit would not start after a reboot.",
		Remedy:  do("run: %s", cmd{"sudo", "systemctl", "enable", "{UNIT}"}),
	}
	UnitNotLoaded = Problem{
		Code: "unit-not-loaded", Topic: "agent", Severity: Degraded,
		Meaning: "The unit's files have changed, and systemd has not loaded them.",
		Remedy:  do("run: %s; then check again", cmd{"sudo", "systemctl", "daemon-reload"}),
	}
	UnitCommandInvalid = Problem{
		Code: "unit-command-invalid", Topic: "agent", Severity: Degraded,
		Meaning: "The agent would refuse the unit's command line.",
		Remedy: do(`correct ExecStart in the file that "%s" shows, and run: %s`,
			cmd{"systemctl", "cat", "{UNIT}"}, cmd{"sudo", "systemctl", "daemon-reload"}),
	}
	UnitPathMissing = Problem{
		Code: "unit-path-missing", Topic: "agent", Severity: Degraded,
		Meaning: "A path that the unit needs is missing.",
		Remedy:  do(`create it, or correct the file that "%s" shows`, cmd{"systemctl", "cat", "{UNIT}"}),
	}
	FileHidden = Problem{
		Code: "file-hidden", Topic: "configuration", Severity: Degraded,
		Meaning: "The unit's sandbox hides a configuration file.",
		Remedy:  do("put the file itself into the configuration's directory"),
	}
	FileUnreadable = Problem{
		Code: "file-unreadable", Topic: "configuration", Severity: Degraded,
		Meaning: "The agent's user may not read one of its files.",
		Remedy:  do("run: %s && %s", cmd{"sudo", "chgrp", "{GROUP}", "{PATH}"}, cmd{"sudo", "chmod", "g+rX", "{PATH}"}),
	}
	PathOutsideSandbox = Problem{
		Code: "path-outside-sandbox", Topic: "configuration", Severity: Degraded,
		Meaning: "The unit's sandbox forbids a path that the agent must write.",
		Remedy:  do("choose a path in one of the unit's directories: {DIRECTORIES}"),
	}
	PathUnwritable = Problem{
		Code: "path-unwritable", Topic: "configuration", Severity: Degraded,
		Meaning: "The agent's user may not write a configured path.",
		Remedy:  do("let the user {USER} write there, or choose another path"),
	}
	CheckSandboxed = Problem{
		Code: "check-sandboxed", Topic: "configuration", Severity: Advice,
		Meaning: "The unit's sandbox is likely to change the result of a script check.",
		Remedy:  do(`use another kind of check, or a drop-in; see "Scripts under systemd" in docs/reference/checks.md`),
	}
	RegistrationsUnreadable = Problem{
		Code: "registrations-unreadable", Topic: "configuration", Severity: Degraded,
		Meaning: "The agent runs without saved services or checks, because its user may not read their files.",
		Remedy:  do("run: %s; then restart the agent", cmd{"sudo", "chown", "-R", "{USER}", "{PATH}"}),
	}
	SyncFails = Problem{
		Code: "sync-fails", Topic: "agent", Severity: Degraded,
		Meaning: "The agent cannot bring the catalog in line with its services and checks, although there is a leader.",
		Follows: []Code{"no-server", "no-leader"},
		Remedy:  do("read the agent's log (%s); if a reply is too large, upgrade the servers", cmd{"journalctl", "-u", "consul"}),
	}
	RegistrationsUnsaved = Problem{
		Code: "registrations-unsaved", Topic: "agent", Severity: Degraded,
		Meaning: "A maintenance, a deregistration or the status of a TTL check is in effect, but the agent could not save it.",
		Remedy:  do("free some space on the disk of data_dir, or repair it, before the agent restarts"),
	}
	AgentStopped = Problem{
		Code: "agent-stopped", Topic: "agent", Severity: Degraded,
		Meaning: "The machine is set up, but no agent runs.",
		Follows: []Code{"disk-read-only"},
		Remedy:  do("start it; if it runs at another address, set -http-addr"),
	}
	NotSetUp = Problem{
		Code: "not-set-up", Topic: "agent", Severity: Degraded,
		Meaning: "The machine has no agent yet.",
		Remedy: do(`set it up with "%s" or "%s"; to check only the files, name them with -config-dir`,
			cmd{"consul", "init"}, cmd{"consul", "enroll"}),
	}
	AgentLeaving = Problem{
		Code: "agent-leaving", Topic: "agent", Severity: Degraded,
		Meaning: "The agent is leaving the cluster.",
		Remedy:  do("wait until it has stopped; to join again, start it"),
	}
	AgentSilent = Problem{
		Code: "agent-silent", Topic: "agent", Severity: Degraded,
		Meaning: "The agent does not answer.",
		Follows: slices.Concat(lanSetup(), differingSettings(), wanSetup(), []Code{"no-server", "no-leader"}),
		Remedy:  do("check -http-addr, and read the agent's log (%s)", cmd{"journalctl", "-u", "consul"}),
	}
	AgentError = Problem{
		Code: "agent-error", Topic: "agent", Severity: Degraded,
		Meaning: "The agent has answered a request with an error.",
		Remedy:  do("run %s again, and read the agent's log", cmd{"consul", "doctor"}),
	}
	OtherAgent = Problem{
		Code: "other-agent", Topic: "agent", Severity: Degraded,
		Meaning: "The agent that answers does not belong to the given files.",
		Remedy:  do("point -http-addr at this machine's agent, or -config-dir and -data-dir at the agent that answers; if the files have changed, restart the agent"),
	}
	AgentNamedDifferently = Problem{
		Code: "agent-named-differently", Topic: "agent", Severity: Advice,
		Meaning: "The agent's name or datacenter differs from its files.",
		Remedy:  do("if flags such as -node set them, write node_name and datacenter into the files; otherwise the next restart changes them"),
	}
	ConfigurationNotFound = Problem{
		Code: "configuration-not-found", Topic: "configuration", Severity: Degraded,
		Meaning: "There are neither configuration files nor a running agent.",
		Remedy:  do("specify the files with -config-dir, or a running agent with -http-addr"),
	}
	ConfigurationInvalid = Problem{
		Code: "configuration-invalid", Topic: "configuration", Severity: Degraded,
		Meaning: "A configuration file has an error.",
		Remedy: do("correct the file, because the agent cannot start with it; check it with \"%s\", and start the agent if it is stopped",
			cmd{"consul", "validate", "{PATH}"}),
	}
	ConfigurationWarning = Problem{
		Code: "configuration-warning", Topic: "configuration", Severity: Advice,
		Meaning: "A setting has no effect, or is risky.",
		Remedy:  do("look up the key in docs/reference/configuration.md"),
	}
	FileSkipped = Problem{
		Code: "file-skipped", Topic: "configuration", Severity: Advice,
		Meaning: "The agent ignores a file in its configuration directory.",
		Remedy:  do("if the agent should read the file, rename it; otherwise move it to another directory"),
	}
	ReloadFails = Problem{
		Code: "reload-fails", Topic: "configuration", Severity: Degraded,
		Meaning: "The running agent cannot load its present files.",
		Remedy:  do("correct the file, and then run: %s", cmd{"consul", "reload"}),
	}
	ReloadNeeded = Problem{
		Code: "reload-needed", Topic: "configuration", Severity: Degraded,
		Meaning: "The files have changes that a reload would apply.",
		Remedy:  do("run: %s", cmd{"consul", "reload"}),
	}
	RestartNeeded = Problem{
		Code: "restart-needed", Topic: "configuration", Severity: Degraded,
		Meaning: "There are changes that only a restart applies.",
		Remedy:  do("run: %s", cmd{"sudo", "systemctl", "restart", "{UNIT}"}),
	}
	DataNotOnVolume = Problem{
		Code: "data-not-on-volume", Topic: "configuration", Severity: Advice,
		Meaning: "A container's data would be lost with the container.",
		Remedy:  do(`stop the container, copy the directory to a volume with "docker cp", and mount that volume at the same path`),
	}
	FewOpenFiles = Problem{
		Code: "few-open-files", Topic: "limits", Severity: Degraded,
		Meaning: "The limit on open files is low, or unknown.",
		Remedy: do("set LimitNOFILE=65536 in the unit (%s), or run %s in the shell that starts the agent",
			cmd{"systemctl", "edit", "consul"}, cmd{"ulimit", "-n", "65536"}),
	}
	AgentOutdated = Problem{
		Code: "agent-outdated", Topic: "tokens", Severity: Advice,
		Meaning: "The agent runs a release that lacks a check.",
		Remedy:  do("restart the agent with this release"),
	}
	AgentUnsupported = Problem{
		Code: "agent-unsupported", Topic: "agents", Severity: Advice,
		Meaning: "Some agents run a release that is older than the previous one.",
		Remedy:  do("upgrade them through the intermediate releases; see docs/guides/upgrade.md"),
	}
	ServersOutdated = Problem{
		Code: "servers-outdated", Topic: "servers", Severity: Unknown,
		Meaning: "A server runs a release that lacks a check.",
		Remedy:  do("upgrade the servers; see docs/guides/upgrade.md"),
	}
	Unchecked = Problem{
		Code: "unchecked", Topic: "servers", Severity: Unknown,
		Meaning: "An error has prevented a check.",
		Follows: slices.Concat(lanSetup(), differingSettings(), wanSetup(), []Code{
			"no-server", "server-port-blocked", "no-leader", "no-election", "server-disk-fails", "server-down",
			"enrolled-server-down",
		}),
		Remedy: do("run this command again; if the error stays, run on a server: %s", cmd{"consul", "doctor"}),
	}
	MoreFindings = Problem{
		Code: "more-findings", Topic: "zones", Severity: Advice,
		Meaning: "There are more findings of one kind than the report lists.",
		Remedy:  do("correct the problems above, and run this command again"),
	}
)
