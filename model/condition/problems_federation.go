package condition

import "slices"

func federationGroup() Group {
	return Group{"Other datacenters", []Problem{
		DatacenterLost, DatacenterStale, DatacenterRecovering, HubLost, SiteMissing, DatacenterSilent, RemoteServerStopped, RemotePortBlocked,
		RemotePortNotForwarded, NoReturnPath, LinkFails, LargePacketsDropped, RemoteNamesRefused, RemoteDataOlder,
		DuplicateDatacenter, ReplicationFails, ReplicationStopped, PrimaryLostData, PromotionNotFollowed, ChangesSaved,
		ChangesUnsaved, FederationOther, FollowedCertificate, FollowedBlockDiffers, FollowedProblem, FollowedUnreachable,
		FollowedTokenNarrow, FollowedUnencrypted, FollowedTokenExpires, ForgottenDatacenterRuns, DatacenterAbsent, SecretsDiffer,
	}}
}

var (
	DatacenterLost = Problem{
		Code: "datacenter-lost", Topic: "wan", Severity: Down,
		Meaning: "No current names come from a datacenter, so failover passes over it.",
		Follows: slices.Concat(differingSettings(), wanSetup(), []Code{
			"changes-unconfirmed", "root-withheld", "hub-lost", "datacenter-absent", "secrets-differ",
		}),
		Remedy: do(`run "%s" on its servers, and start those that are stopped; if they are healthy, "%s" on a server here checks the path; `+
			"if they have new addresses, run on a server here: %s",
			cmd{"consul", "status"}, cmd{"consul", "doctor"}, cmd{"sudo", "consul", "join", "-wan", "ADDRESS"}),
		OnlyIf: "it is gone for good or has another name now",
		Final:  do(`see "A datacenter that will not return" in docs/guides/recovery.md`),
	}
	DatacenterAbsent = Problem{
		Code: "datacenter-absent", Topic: "wan", Severity: Down,
		Meaning: "No server of a datacenter has been seen for 72 hours. It stays known until an operator removes it.",
		Follows: []Code{"changes-unconfirmed", "root-withheld"},
		Remedy:  do("if it will return, start its servers or repair the path"),
		OnlyIf:  "it is gone for good",
		Final: do(`run "%s", or for an enrolled site "%s"`,
			cmd{"consul", "federation", "forget", "{SITE}"}, cmd{"consul", "revoke", "-site={SITE}"}),
	}
	DatacenterStale = Problem{
		Code: "datacenter-stale", Topic: "wan", Severity: Degraded,
		Meaning: "The names of a datacenter are stale, or were until a moment ago.",
		Follows: slices.Concat(differingSettings(), wanSetup(), []Code{"changes-unconfirmed", "root-withheld"}),
		Remedy:  do("check the servers there and the network path to them: %s", cmd{"consul", "federation", "status"}),
	}
	DatacenterRecovering = Problem{
		Code: "datacenter-recovering", Topic: "wan", Severity: Advice,
		Meaning: "A lost datacenter is current again, and counts for failover after ten seconds.",
		Remedy:  do("wait ten seconds; if it is lost again, check the path to it"),
	}
	HubLost = Problem{
		Code: "hub-lost", Topic: "wan", Severity: Down,
		Meaning: "A branch has no current names from any other datacenter.",
		Follows: []Code{"root-withheld"},
		Remedy: do("check the hub's servers, and the path to their server port; if they have new addresses, run on a server of this branch: %s",
			cmd{"sudo", "consul", "join", "-wan", "ADDRESS"}),
		OnlyIf: "the hub was revoked or is gone for good",
		Final: do("write the servers of another datacenter into federation.link in /etc/consul.d/enrolment.hcl on each server of this branch, and run there: %s",
			cmd{"sudo", "systemctl", "restart", "consul"}),
	}
	SiteMissing = Problem{
		Code: "site-missing", Topic: "wan", Severity: Degraded,
		Meaning: "A site is enrolled, but none of its servers is in the WAN pool.",
		Follows: []Code{"changes-unconfirmed", "root-withheld", "wan-join-fails"},
		Remedy:  do("start its servers; if they run, run there with the address of a server here: %s", cmd{"sudo", "consul", "join", "-wan", "ADDRESS"}),
		OnlyIf:  "the site is gone for good",
		Final:   do("run: %s", cmd{"consul", "revoke", "-site={SITE}"}),
	}
	DatacenterSilent = Problem{
		Code: "datacenter-silent", Topic: "wan", Severity: Degraded,
		Meaning: "No server of a remote datacenter answers a call.",
		Follows: slices.Concat(wanSetup(), []Code{"datacenter-lost", "remote-server-stopped"}),
		Remedy: do("check the datacenter's name, its servers and the network path to them: %s",
			cmd{"consul", "federation", "status"}),
	}
	RemoteServerStopped = Problem{
		Code: "remote-server-stopped", Topic: "wan", Severity: Degraded,
		Meaning: "A remote server's machine refuses connections, so its agent is probably stopped.",
		Follows: []Code{"datacenter-unreachable"},
		Remedy: do("start the agent there: %s; if it runs, check its bind_addr, and rules that reject the connection",
			cmd{"sudo", "systemctl", "start", "consul"}),
	}
	RemotePortBlocked = Problem{
		Code: "remote-port-blocked", Topic: "wan", Severity: Degraded,
		Meaning: "Connections to a remote server get no reply.",
		Follows: []Code{"datacenter-unreachable"},
		Remedy: do("check that the machine runs; if it does, allow TCP (and UDP to port {PORT}, for gossip) from {SOURCE} to {TARGET}; " +
			"if that address is private, set advertise_addr_wan there"),
	}
	RemotePortNotForwarded = Problem{
		Code: "remote-port-not-forwarded", Topic: "wan", Severity: Degraded,
		Meaning: "A remote server cannot be reached at its advertise_addr_wan.",
		Follows: []Code{"datacenter-unreachable"},
		Remedy:  do("forward that port to the server's RPC port (ports.server), or correct its advertise_addr_wan"),
	}
	NoReturnPath = Problem{
		Code: "no-return-path", Topic: "wan", Severity: Degraded,
		Meaning: "The servers of a remote datacenter cannot reach this server.",
		Follows: slices.Concat(machineFaults(), []Code{
			"datacenter-unreachable", "own-port-unreachable", "not-a-member", "duplicate-datacenter", "cluster-not-formed",
		}),
		Remedy: do("allow their connections to the WAN gossip port and the server port; behind NAT, set advertise_addr_wan"),
	}
	LinkFails = Problem{
		Code: "link-fails", Topic: "wan", Severity: Degraded,
		Meaning: "A link between two sites is down, or is refused.",
		Follows: []Code{"changes-unconfirmed", "root-withheld"},
		Remedy:  do("remove the cause that the message gives; the link then returns by itself"),
	}
	LargePacketsDropped = Problem{
		Code: "large-packets-dropped", Topic: "wan", Severity: Degraded,
		Meaning: "A server's path to another agent silently drops large packets.",
		Remedy:  do(`let ICMP "packet too big" pass the firewalls, or lower the MTU of the route at both ends`),
	}
	RemoteNamesRefused = Problem{
		Code: "remote-names-refused", Topic: "wan", Severity: Degraded,
		Meaning: "A DNS token may not read the names of another datacenter.",
		Follows: slices.Concat(differingSettings(), wanSetup(), []Code{"secrets-differ"}),
		Remedy: do(`run "%s" on each server that "%s" reports, or otherwise on this agent`,
			cmd{"consul", "acl", "agent-token"}, cmd{"consul", "federation", "status"}),
	}
	SecretsDiffer = Problem{
		Code: "secrets-differ", Topic: "wan", Severity: Degraded,
		Meaning: "The primary was lost before new secrets reached all secondary datacenters, so these refuse each other's DNS tokens.",
		Remedy:  do("start the servers of {PRIMARY}, or repair the path to them"),
		OnlyIf:  "it is gone for good",
		Final:   do("run in the datacenter with the newest copies: %s", cmd{"consul", "federation", "promote"}),
	}
	RemoteDataOlder = Problem{
		Code: "remote-data-older", Topic: "wan", Severity: Degraded,
		Meaning: "A datacenter has returned with older data than this server has seen.",
		Remedy:  do("start all its servers, because some may have the newer data"),
		OnlyIf:  "they were all put back",
		Final: do(`wait until it has caught up, or end the wait with "%s" and "%s" there`,
			cmd{"consul", "snapshot", "save", "FILE"}, cmd{"consul", "snapshot", "restore", "FILE"}),
	}
	DuplicateDatacenter = Problem{
		Code: "duplicate-datacenter", Topic: "wan", Severity: Degraded,
		Meaning: "Two clusters have the same datacenter name.",
		Remedy:  do("stop the servers of the wrong cluster, or give it another datacenter name"),
		OnlyIf:  "the cluster in use is the wrong one",
		Final:   do("run in another datacenter: %s", cmd{"consul", "federation", "accept", "{DATACENTER}"}),
	}
	ForgottenDatacenterRuns = Problem{
		Code: "forgotten-datacenter-runs", Topic: "wan", Severity: Degraded,
		Meaning: "A datacenter was forgotten, but a server with its name runs and tries to join.",
		Remedy:  do("stop its servers, or add it again on a server here: %s", cmd{"consul", "join", "-wan", "{ADDRESS}"}),
	}
	ReplicationFails = Problem{
		Code: "replication-fails", Topic: "wan", Severity: Degraded,
		Meaning: "A secondary datacenter cannot copy from the primary.",
		Follows: slices.Concat(lanSetup(), differingSettings(), wanSetup(), []Code{
			"root-withheld", "datacenter-lost", "hub-lost", "no-return-path",
		}),
		Remedy: do("check the primary datacenter's servers and the path to them; the log of the secondary's leader has all errors"),
	}
	ReplicationStopped = Problem{
		Code: "replication-stopped", Topic: "wan", Severity: Degraded,
		Meaning: "The primary lacks the data that a secondary has copied from it.",
		Follows: []Code{"primary-lost-data"},
		Remedy:  do("restore a snapshot in {PRIMARY}"),
		OnlyIf:  "the copies should be replaced with its current data",
		Final:   do("run in the secondary: %s", cmd{"consul", "federation", "accept", "{PRIMARY}"}),
	}
	PrimaryLostData = Problem{
		Code: "primary-lost-data", Topic: "wan", Severity: Degraded,
		Meaning: "The promoted datacenter has lost its data, so there is no primary.",
		Remedy:  do("restore a snapshot in {PRIMARY}"),
		OnlyIf:  "there is no recent snapshot",
		Final:   do("run in the datacenter with the newest copies: %s", cmd{"consul", "federation", "promote"}),
	}
	PromotionNotFollowed = Problem{
		Code: "promotion-not-followed", Topic: "wan", Severity: Degraded,
		Meaning: "A datacenter does not follow the promotion of another one.",
		Remedy:  do(`check who has promoted {PRIMARY}; "%s" shows the choices`, cmd{"consul", "federation", "status"}),
		OnlyIf:  "the promotion is right",
		Final:   do("run in the datacenter that does not follow: %s", cmd{"consul", "federation", "accept", "{PRIMARY}"}),
	}
	ChangesSaved = Problem{
		Code: "changes-saved", Topic: "wan", Severity: Degraded,
		Meaning: "A datacenter has saved objects that its new primary lacks.",
		Remedy:  do("start the servers of {PRIMARY} that are down, and then repeat the saved changes that you still need"),
		OnlyIf:  "you need no more of them",
		Final:   do("run in the datacenter that has the file: %s", cmd{"consul", "federation", "accept", "{PRIMARY}"}),
	}
	ChangesUnsaved = Problem{
		Code: "changes-unsaved", Topic: "wan", Severity: Degraded,
		Meaning: "Replication waits, because a server cannot save the objects that it would drop.",
		Remedy:  do("make the data_dir of that server writable"),
	}
	FederationOther = Problem{
		Code: "federation-other", Topic: "wan", Severity: Degraded,
		Meaning: "A server reports another problem between datacenters, with its own advice.",
		Remedy:  do("follow the advice in this message, and check again with: %s", cmd{"consul", "federation", "status"}),
	}
	FollowedCertificate = Problem{
		Code: "followed-certificate", Topic: "federation", Severity: Degraded,
		Meaning: "The TLS files for a followed cluster of Consul cannot be loaded.",
		Remedy:  do("correct ca_file, cert_file and key_file in its federation block"),
	}
	FollowedBlockDiffers = Problem{
		Code: "followed-block-differs", Topic: "federation", Severity: Degraded,
		Meaning: "The servers have different settings for a followed cluster.",
		Remedy:  do(`give all servers the same federation block, and run "%s" on each`, cmd{"consul", "reload"}),
	}
	FollowedProblem = Problem{
		Code: "followed-problem", Topic: "federation", Severity: Degraded,
		Meaning: "The leader reports a problem with a followed cluster.",
		Remedy:  do("to list all problems, run: %s", cmd{"consul", "federation", "status"}),
	}
	FollowedUnreachable = Problem{
		Code: "followed-unreachable", Topic: "federation", Severity: Degraded,
		Meaning: "An agent of a followed cluster does not answer.",
		Remedy:  do("check the address, certificates and token in its federation block, and the remote agent's client_addr"),
	}
	FollowedTokenNarrow = Problem{
		Code: "followed-token-narrow", Topic: "federation", Severity: Degraded,
		Meaning: "The token for a followed cluster cannot read all services.",
		Remedy:  do("set a token from that cluster that can read all nodes and services"),
	}
	FollowedUnencrypted = Problem{
		Code: "followed-unencrypted", Topic: "federation", Severity: Advice,
		Meaning: "The token for a followed cluster is sent over plain HTTP.",
		Remedy:  do("use its HTTPS port, with ca_file"),
	}
	FollowedTokenExpires = Problem{
		Code: "followed-token-expires", Topic: "federation", Severity: Advice,
		Meaning: "The token for a followed cluster expires within a week.",
		Remedy:  do("set a token that does not expire, and run: %s", cmd{"consul", "reload"}),
	}
)
