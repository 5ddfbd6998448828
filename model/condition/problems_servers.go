package condition

import "slices"

func serversGroup() Group {
	return Group{"Servers and quorum", []Problem{
		NoServer, ServerPortBlocked, NoLeader, NoElection, ServersWithoutData, ClusterNotFormed, BootstrapWaits, SurvivorAwaited,
		RestoredBesideCluster, ServerDown, EnrolledServerDown, ServerMissing, ServerExpired, TwoServers, TwoClusters,
		TwoHistories, HistoryStopped, HistoryOfOldRelease, HistoryDropped, KeptHistoryMissing, RecoveryWaits, RecoveryRefused,
		RecoverySuperseded, ServerOfOtherDatacenter, ServersFarApart, RoundTripsUnknown,
	}}
}

var (
	NoServer = Problem{
		Code: "no-server", Topic: "servers", Severity: Down,
		Meaning: "The agent reaches no server, neither by RPC nor by gossip.",
		Follows: slices.Concat(lanSetup(), []Code{
			"clock-differs", "certificate-not-yet-valid", "server-put-back", "address-lost", "machine-refused",
		}),
		Remedy: do("start the servers: %s; if they run, open the firewall to their server and gossip ports; if they have new addresses, run: %s",
			cmd{"sudo", "systemctl", "start", "consul"}, cmd{"sudo", "consul", "join", "ADDRESS"}),
		OnlyIf: "they are lost for good",
		Final:  do("follow docs/guides/recovery.md"),
	}
	ServerPortBlocked = Problem{
		Code: "server-port-blocked", Topic: "servers", Severity: Down,
		Meaning: "Gossip reports live servers, but no server answers a call.",
		Follows: slices.Concat(lanSetup(), []Code{
			"clock-differs", "certificate-not-yet-valid", "server-put-back", "address-lost", "machine-refused",
		}),
		Remedy: do("unless the servers have just stopped, either a firewall blocks the server port (TCP 8300 by default) or TLS fails; run: %s",
			cmd{"consul", "doctor"}),
	}
	NoLeader = Problem{
		Code: "no-leader", Topic: "servers", Severity: Down,
		Meaning: "Too few servers take part to elect a leader, so all writes fail.",
		Follows: slices.Concat(lanSetup(), []Code{
			"server-disk-fails", "bootstrap-waits", "survivor-awaited", "certificate-not-yet-valid", "address-lost",
		}),
		Remedy: do("start the missing servers: %s. Do not delete any data directory", cmd{"sudo", "systemctl", "start", "consul"}),
		OnlyIf: "most servers are lost for good",
		Final:  do(`follow "Most servers are lost" in docs/guides/recovery.md`),
	}
	NoElection = Problem{
		Code: "no-election", Topic: "servers", Severity: Down,
		Meaning: "A majority of the servers runs, but has no leader.",
		Follows: slices.Concat(lanSetup(), []Code{
			"servers-without-data", "server-disk-fails", "bootstrap-waits", "clock-differs", "certificate-not-yet-valid",
			"server-put-back", "address-lost", "disk-full", "no-inodes", "two-histories", "history-stopped", "recovery-waits",
			"recovery-refused",
		}),
		Remedy: do("a majority of the servers seems to run, so try again in ten seconds, " +
			"and then read the servers' logs for refused connections (certificates, firewalls); " +
			`see "Find the cause" in docs/guides/recovery.md`),
	}
	ServersWithoutData = Problem{
		Code: "servers-without-data", Topic: "servers", Severity: Down,
		Meaning: "There is no leader, and some running servers have lost their data and so their votes.",
		Follows: []Code{"own-port-unreachable", "server-unreachable"},
		Remedy:  do("start any other server that still has its data. Do not delete any data directory"),
		OnlyIf:  "most servers have lost their data for good",
		Final: do(`follow "Most servers are lost" in docs/guides/recovery.md, which runs "%s" on {SERVERS}`,
			cmd{"consul", "operator", "raft", "recover"}),
	}
	ClusterNotFormed = Problem{
		Code: "cluster-not-formed", Topic: "servers", Severity: Down,
		Meaning: "The servers have never formed a cluster.",
		Follows: slices.Concat(lanSetup(), []Code{
			"bootstrap-waits", "survivor-awaited", "server-disk-fails", "disk-full", "clock-differs",
			"certificate-not-yet-valid", "address-lost", "recovery-waits", "recovery-refused",
		}),
		Remedy: do("set bootstrap_expect to the number of servers and list them in retry_join, on each of them, and start them all; " +
			`see "Forming" in docs/guides/cluster-by-hand.md, or docs/guides/recovery.md if it has run before`),
	}
	BootstrapWaits = Problem{
		Code: "bootstrap-waits", Topic: "bootstrap", Severity: Down,
		Meaning: "The running servers have no data, and wait for the other enrolled servers.",
		Remedy:  do("start {MISSING}. If no server has its data any more, first configure a backup to restore, or the cluster starts empty and without your tokens"),
		OnlyIf:  "those servers are gone for good",
		Final: do(`run on {WAITING}: %s | %s && %s. Then delete that file, and run "%s"; see "Into a new cluster" in docs/guides/backup.md`,
			cmd{"echo", "bootstrap_expect = {COUNT}"},
			cmd{"sudo", "tee", "/etc/consul.d/expect.hcl"},
			cmd{"sudo", "systemctl", "restart", "consul"},
			cmd{"consul", "revoke", "{NAME}"}),
	}
	SurvivorAwaited = Problem{
		Code: "survivor-awaited", Topic: "servers", Severity: Down,
		Meaning: "The running servers have no data, and wait for a stopped server that has shown them its data.",
		Follows: []Code{"bootstrap-waits"},
		Remedy: do(`start {SERVERS}, and delete no data directory; ` +
			`if too few servers have the data to elect a leader, follow "Most servers are lost" in docs/guides/recovery.md`),
		OnlyIf: "those data are lost for good",
		Final: do(`restore a backup, as "Into a new cluster" in docs/guides/backup.md says. `+
			"To begin without data, restart every waiting server, or in a cluster without ACLs run: %s",
			cmd{"consul", "force-leave", "-prune", "{NAME}"}),
	}
	ServerOfOtherDatacenter = Problem{
		Code: "server-of-other-datacenter", Topic: "servers", Severity: Degraded,
		Meaning: "A server of the cluster is configured with another datacenter than the others.",
		Remedy: do("during a rename, go on with docs/guides/rename.md; otherwise give {SERVER} the datacenter of the other servers, " +
			"set former_datacenter there to its present one, and restart it"),
	}
	RestoredBesideCluster = Problem{
		Code: "restored-beside-cluster", Topic: "servers", Severity: Degraded,
		Meaning: "The data were restored from a cluster that still ran, so its client agents have stayed with it.",
		Remedy:  do("if this is a test of a backup, keep this cluster apart, and stop it afterwards"),
		OnlyIf:  "this cluster is to replace the other one",
		Final: do(`run "%s" on the other cluster's servers, and then here: %s`,
			cmd{"consul", "leave"}, cmd{"consul", "join", "{AGENT}"}),
	}
	ServerDown = Problem{
		Code: "server-down", Topic: "servers", Severity: Degraded,
		Meaning: "A voter is down or unhealthy, so the datacenter survives fewer failures.",
		Follows: []Code{
			"server-disk-fails", "two-histories", "history-stopped", "kept-history-missing", "recovery-waits",
			"recovery-refused", "server-unreachable", "own-port-unreachable",
		},
		Remedy: do("start the agent there: %s; if it runs, run there: %s",
			cmd{"sudo", "systemctl", "start", "consul"}, cmd{"consul", "doctor"}),
		OnlyIf: "the server is gone for good",
		Final:  do("run: %s", cmd{"consul", "force-leave", "{NAME}"}),
	}
	EnrolledServerDown = Problem{
		Code: "enrolled-server-down", Topic: "servers", Severity: Degraded,
		Meaning: "An enrolled voter is down or unhealthy. It keeps its vote until it is revoked, so the datacenter survives fewer failures.",
		Follows: []Code{
			"server-disk-fails", "server-refuses-server", "two-histories", "history-stopped", "kept-history-missing",
			"recovery-waits", "recovery-refused", "server-unreachable", "own-port-unreachable",
		},
		Remedy: do("start the agent there: %s; if it runs, run there: %s",
			cmd{"sudo", "systemctl", "start", "consul"}, cmd{"consul", "doctor"}),
		OnlyIf: "the server is gone for good",
		Final:  do("run: %s", cmd{"consul", "revoke", "-datacenter={DATACENTER}", "{NAME}"}),
	}
	ServerMissing = Problem{
		Code: "server-missing", Topic: "servers", Severity: Degraded,
		Meaning: "An enrolled server is not a member of the cluster.",
		Follows: []Code{"server-disk-fails", "bootstrap-waits", "survivor-awaited", "server-refuses-server", "two-histories", "recovery-refused"},
		Remedy:  do("start the agent there: %s", cmd{"sudo", "systemctl", "start", "consul"}),
		OnlyIf:  "the server is gone for good",
		Final:   do("run: %s", cmd{"consul", "revoke", "-datacenter={DATACENTER}", "{NAME}"}),
	}
	ServerExpired = Problem{
		Code: "server-expired", Topic: "servers", Severity: Degraded,
		Meaning: "A voter was dropped after it had been down for reconnect_timeout, so the datacenter survives fewer failures.",
		Remedy:  do("add a server, or start the agent there: %s", cmd{"sudo", "systemctl", "start", "consul"}),
		OnlyIf:  "the datacenter is meant to stay smaller",
		Final:   do("run: %s", cmd{"consul", "force-leave", "{NAME}"}),
	}
	TwoServers = Problem{
		Code: "two-servers", Topic: "servers", Severity: Advice,
		Meaning: "The datacenter has two voters, and needs both.",
		Remedy: do(`add a third server, in an enrolled cluster with "%s"; if one was removed, "%s" shows it`,
			cmd{"consul", "invite", "-server"}, cmd{"consul", "members"}),
	}
	TwoClusters = Problem{
		Code: "two-clusters", Topic: "servers", Severity: Degraded,
		Meaning: "Servers of several clusters share one gossip pool.",
		Remedy: do("save a snapshot of each cluster, and then keep one, or keep both and separate their pools; " +
			`see "Two clusters in one pool" in docs/guides/clones.md`),
	}
	TwoHistories = Problem{
		Code: "two-histories", Topic: "servers", Severity: Degraded,
		Meaning: "The servers hold two histories of the data, and cannot decide between them.",
		Remedy:  do("start {SERVERS}, switch off any machine that is only a copy, and delete no data directory"),
		OnlyIf:  "that is impossible or does not help",
		Final: do(`choose the history to keep, and run on each server of the other one: %s; see "Two histories" in docs/guides/recovery.md`,
			cmd{"sudo", "consul", "operator", "raft", "give-way"}),
	}
	HistoryStopped = Problem{
		Code: "history-stopped", Topic: "servers", Severity: Down,
		Meaning: "A server seems to have been put back to an earlier image, and waits for the servers with the later history.",
		Remedy:  do("start {SERVERS}, and delete no data directory"),
		OnlyIf:  "they are lost for good",
		Final:   do(`follow "Most servers are lost" in docs/guides/recovery.md on {SERVER}`),
	}
	KeptHistoryMissing = Problem{
		Code: "kept-history-missing", Topic: "servers", Severity: Degraded,
		Meaning: "A server has given way, and no server of the history that was to stay answers.",
		Remedy:  do("start {NAME}"),
		OnlyIf:  "that history is lost for good",
		Final: do("let {SERVER} return to the other one: %s && %s",
			cmd{"sudo", "rm", "{FILE}"}, cmd{"sudo", "systemctl", "restart", "consul"}),
	}
	RecoveryWaits = Problem{
		Code: "recovery-waits", Topic: "servers", Severity: Degraded,
		Meaning: "A server has a peers.json that it has not used yet.",
		Remedy: do("if most servers run or can be started, cancel the recovery on {SERVER}: %s. Otherwise start the servers that the file lists",
			cmd{"sudo", "rm", "{FILE}"}),
	}
	RecoveryRefused = Problem{
		Code: "recovery-refused", Topic: "servers", Severity: Degraded,
		Meaning: "A server at a new address was recovered although its cluster has a leader, so it may be a copy.",
		Remedy:  do("if that machine is a copy of {SERVER}, stop its agent: %s", cmd{"sudo", "systemctl", "disable", "--now", "consul"}),
		OnlyIf:  "no other machine runs, or will run, as that server",
		Final:   do("let it rejoin: %s", cmd{"sudo", "rm", "{FILE}"}),
	}
	RecoverySuperseded = Problem{
		Code: "recovery-superseded", Topic: "servers", Severity: Advice,
		Meaning: "A server has given up its recovery for a history that has all of its writes, and has saved its state.",
		Remedy:  do("the file is not needed, so delete it on {SERVER}: %s", cmd{"sudo", "rm", "{FILE}"}),
	}
	HistoryOfOldRelease = Problem{
		Code: "history-of-old-release", Topic: "servers", Severity: Degraded,
		Meaning: "A server with another history runs a release that cannot give way.",
		Remedy:  do("upgrade {SERVER}; the servers then decide by themselves"),
	}
	HistoryDropped = Problem{
		Code: "history-dropped", Topic: "servers", Severity: Degraded,
		Meaning: "A server has saved and dropped writes that only it had.",
		Remedy: do(`list the lost changes on {SERVER}, with a management token there: %s. Repeat those that you need, and then move the file out of its directory; `+
			`see "Two histories" in docs/guides/recovery.md`,
			cmd{"sudo", "consul", "snapshot", "restore", "-dry-run", "-only=acls,config-entries,queries,external-services,dns-zones,keys", "{FILE}"}),
	}
	ServersFarApart = Problem{
		Code: "servers-far-apart", Topic: "raft", Severity: Degraded,
		Meaning: "The round trip between two servers is too long for raft's timers.",
		Remedy: do("set performance { raft_multiplier = {NUMBER} } on all servers and restart them one by one; " +
			"it is better to place the servers of a datacenter closer together"),
	}
	RoundTripsUnknown = Problem{
		Code: "round-trips-unknown", Topic: "raft", Severity: Degraded,
		Meaning: "The round trips between the servers could not be read.",
		Follows: lanSetup(),
		Remedy:  do("check whether there is a leader: %s", cmd{"consul", "operator", "raft", "list-peers"}),
	}
)
