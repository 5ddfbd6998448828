package condition

import "slices"

func setupGroup() Group {
	return Group{"Setting up a cluster or a federation", []Problem{
		JoinRefused, JoinsOtherCluster, ServerJoinsOtherCluster, SuccessorRefused, WANJoinFails,
		JoinAddressUnusable, NotAMember, ServerUnreachable, DatacenterUnreachable, OwnPortUnreachable,
		PrimaryUnknown, PrimaryIsSecondary, PrimariesDiffer, ACLModesDiffer, DomainsDiffer, GossipUDPBlocked, GossipSuspected,
		ServerPortOpen,
	}}
}

var (
	JoinRefused = Problem{
		Code: "join-refused", Topic: "joining", Severity: Degraded,
		Meaning: "An address in retry_join answers, but is another port, belongs to another datacenter, or knows this node's name or ID.",
		Follows: []Code{"server-of-other-datacenter", "machine-refused", "node-runs-twice"},
		Remedy:  do("correct retry_join, datacenter, node_name or the node ID, as the message says"),
	}
	JoinsOtherCluster = Problem{
		Code: "joins-other-cluster", Topic: "joining", Severity: Degraded,
		Meaning: "The addresses in retry_join lead to another cluster with the same datacenter name. The agent stays with its own.",
		Follows: []Code{"successor-refused"},
		Remedy:  do("correct retry_join, and restart the agent"),
		OnlyIf:  "this client agent is to move to that cluster",
		Final:   do(`run "%s" here, and start the agent again`, cmd{"consul", "leave"}),
	}
	ServerJoinsOtherCluster = Problem{
		Code: "server-joins-other-cluster", Topic: "joining", Severity: Degraded,
		Meaning: "A server has the data of one cluster, and the addresses in its retry_join lead to another. Clusters do not merge.",
		Remedy: do(`correct retry_join, and restart the agent. If this machine is to belong to that cluster, save its data with "%s", `+
			`and see "Move a machine to another cluster" in docs/guides/clones.md`, cmd{"consul", "snapshot", "save", "FILE"}),
	}
	SuccessorRefused = Problem{
		Code: "successor-refused", Topic: "joining", Severity: Down,
		Meaning: "An agent has lost its servers. It does not follow another cluster, which already ran when those servers last answered.",
		Remedy:  do("start the servers of this agent's cluster; if they run at other addresses, correct retry_join and restart the agent"),
		OnlyIf:  "that cluster replaces the lost one",
		Final: do(`run "%s" here; a join of this agent's address on that server moves all agents of this pool`,
			cmd{"consul", "join", "{ADDRESS}"}),
	}
	WANJoinFails = Problem{
		Code: "wan-join-fails", Topic: "wan", Severity: Degraded,
		Meaning: "A server reaches no other datacenter through the addresses in retry_join_wan.",
		Follows: slices.Concat(machineFaults(), []Code{"duplicate-datacenter"}),
		Remedy:  do("correct retry_join_wan or encrypt, or allow TCP and UDP to the WAN gossip port, as the message says"),
	}
	JoinAddressUnusable = Problem{
		Code: "join-address-unusable", Topic: "joining", Severity: Advice,
		Meaning: "The agent has joined, but another address in its list answers and cannot be joined.",
		Remedy:  do("correct or remove that address"),
	}
	NotAMember = Problem{
		Code: "not-a-member", Topic: "joining", Severity: Degraded,
		Meaning: "The agent has joined a pool, but a server there does not list it.",
		Follows: slices.Concat(machineFaults(), []Code{"duplicate-datacenter", "two-clusters", "node-runs-twice"}),
		Remedy: do(`add {ADDRESS} to {KEY} there; if that key is not set, "%s" there says why this agent is kept out`,
			cmd{"consul", "status"}),
	}
	ServerUnreachable = Problem{
		Code: "server-unreachable", Topic: "servers", Severity: Degraded,
		Meaning: "Gossip reaches a server of this datacenter, but connections to its server port fail.",
		Follows: slices.Concat(machineFaults(), []Code{"own-port-unreachable", "server-refuses-server"}),
		Remedy:  do("allow TCP to that port, or correct the TLS settings, as the message says"),
	}
	DatacenterUnreachable = Problem{
		Code: "datacenter-unreachable", Topic: "wan", Severity: Degraded,
		Meaning: "Gossip reaches another datacenter, but connections to its server ports fail, and no relay leads there.",
		Follows: slices.Concat(machineFaults(), []Code{"duplicate-datacenter"}),
		Remedy:  do("allow TCP to that port, or correct the TLS settings or advertise_addr_wan, as the message says"),
	}
	OwnPortUnreachable = Problem{
		Code: "own-port-unreachable", Topic: "servers", Severity: Degraded,
		Meaning: "Other servers of this datacenter cannot connect to a server's port.",
		Follows: slices.Concat(machineFaults(), []Code{"server-refuses-server"}),
		Remedy:  do("allow incoming TCP to that port, or correct advertise_addr or the certificate, as the message says"),
	}
	PrimaryUnknown = Problem{
		Code: "primary-unknown", Topic: "wan", Severity: Degraded,
		Meaning: "No datacenter with the name in primary_datacenter has joined.",
		Follows: []Code{"wan-join-fails", "link-fails", "duplicate-datacenter", "join-refused"},
		Remedy:  do("correct primary_datacenter, or set retry_join_wan to servers of the primary datacenter"),
	}
	PrimaryIsSecondary = Problem{
		Code: "primary-is-secondary", Topic: "wan", Severity: Degraded,
		Meaning: "The datacenter in primary_datacenter has another primary itself.",
		Remedy:  do("set the same primary_datacenter on all servers of all datacenters, and restart those that you change"),
	}
	PrimariesDiffer = Problem{
		Code: "primaries-differ", Topic: "wan", Severity: Advice,
		Meaning: "Servers have different primary datacenters. It is a fault within a datacenter, or if tokens are refused because of it.",
		Follows: []Code{"primary-unknown", "primary-is-secondary"},
		Remedy: do("unless that is intended, set the same primary_datacenter on all servers of all datacenters, " +
			`and restart those that you change; see docs/guides/federation-by-hand.md`),
	}
	ACLModesDiffer = Problem{
		Code: "acl-modes-differ", Topic: "acl", Severity: Advice,
		Meaning: "ACLs are on at one end and off at the other. It is a fault if names or tokens fail because of it.",
		Remedy:  do("give acl.enabled the same value on all agents, with their tokens, and restart those that you change; see docs/guides/acl.md"),
	}
	DomainsDiffer = Problem{
		Code: "domains-differ", Topic: "domain", Severity: Advice,
		Meaning: "Two agents answer for different DNS domains.",
		Remedy:  do("unless that is intended, set the same domain on all agents, and restart those that you change"),
	}
	GossipUDPBlocked = Problem{
		Code: "gossip-udp-blocked", Topic: "gossip", Severity: Advice,
		Meaning: "Gossip gets no answers over UDP, although TCP works.",
		Remedy: do("allow UDP to port {PORT} in both directions, and check that other machines reach this one at {ADDRESS} ({KEY}); " +
			"until then, failures are noticed later"),
	}
	ServerPortOpen = Problem{
		Code: "server-port-open", Topic: "servers", Severity: Advice,
		Meaning: "The cluster has a gossip key, but its server port is open to everybody, because some members cannot prove that key.",
		Remedy: do("upgrade those of the previous release; for enrolled ones, give the other agents certificates and verify_incoming " +
			"(docs/guides/tls.md). A member that has failed counts until it is removed"),
		OnlyIf: "such a machine is gone for good",
		Final:  do(`run "%s"; for a server of another datacenter, add -wan, and write NAME.DATACENTER`, cmd{"consul", "force-leave", "NAME"}),
	}
	GossipSuspected = Problem{
		Code: "gossip-suspected", Topic: "gossip", Severity: Advice,
		Meaning: "Other members keep suspecting that this agent has failed.",
		Follows: []Code{"address-lost"},
		Remedy: do("allow incoming TCP and UDP to {ADDRESS}, and check advertise_addr; " +
			"packet loss or an overloaded machine has the same effect"),
	}
)
