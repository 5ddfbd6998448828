package condition

import "slices"

func networkGroup() Group {
	return Group{"Addresses, ports and gossip", []Problem{
		AddressLost, AddressAmbiguous, AddressMissing, AddressIsLoopback, AddressForGuests, HTTPNotOnLoopback, PortClosed, PortTaken,
		PortPrivileged, PortUnusable, PortsUnchecked, NoJoinAddress, OneJoinAddress, JoinsOnlyItself, JoinTemplateInvalid, JoinNameUnknown,
		JoinProviderFails, JoinProviderUnchecked, JoinUnreachable, GossipKeyMissing, GossipKeyDiffers, GossipBlocked,
		GossipUnencrypted, GossipUnverified, GossipKeyUnused, GossipKeysSeveral, MemberFailed, AgentsDisconnected, NodeRunsTwice,
	}}
}

var (
	AddressLost = Problem{
		Code: "address-lost", Topic: "addresses", Severity: Degraded,
		Meaning: "The machine no longer has the address that the agent advertises.",
		Remedy:  do("bring the address back, or restart the agent with a new one"),
	}
	AddressAmbiguous = Problem{
		Code: "address-ambiguous", Topic: "addresses", Severity: Degraded,
		Meaning: "An address setting does not select exactly one address.",
		Remedy: do("set the key to one address of this machine (a template such as {{ GetPrivateIP }} finds one); " +
			"if the right address is missing, add it to its interface"),
	}
	AddressMissing = Problem{
		Code: "address-missing", Topic: "addresses", Severity: Degraded,
		Meaning: "The machine lacks a configured address.",
		Remedy:  do("set {KEY} to one of: {ADDRESSES}"),
	}
	AddressIsLoopback = Problem{
		Code: "address-is-loopback", Topic: "addresses", Severity: Degraded,
		Meaning: "The agent advertises a loopback address to other machines.",
		Remedy:  do(`set bind_addr or advertise_addr to an address that the other machines can reach, such as "{{ GetPrivateIP }}"`),
	}
	AddressForGuests = Problem{
		Code: "address-for-guests", Topic: "addresses", Severity: Advice,
		Meaning: "The agent advertises an address that only containers or virtual machines reach.",
		Remedy:  do("if other machines need to reach this agent, set bind_addr to an address of another interface, and restart it"),
	}
	HTTPNotOnLoopback = Problem{
		Code: "http-not-on-loopback", Topic: "addresses", Severity: Advice,
		Meaning: "HTTP does not listen on loopback, where commands look for the agent.",
		Remedy: do("to open only DNS to other machines, remove client_addr, and list 127.0.0.1 and the machine's address in addresses.dns; " +
			"otherwise add 127.0.0.1 to client_addr or addresses.http, or give commands -http-addr"),
	}
	PortClosed = Problem{
		Code: "port-closed", Topic: "ports", Severity: Degraded,
		Meaning: "The agent does not listen at a configured port.",
		Remedy:  do("restart the agent if the configuration has changed; otherwise read its log"),
	}
	PortTaken = Problem{
		Code: "port-taken", Topic: "ports", Severity: Degraded,
		Meaning: "Another program has one of the agent's ports.",
		Remedy: do("find the program with: %s and stop it, or give the agent another port with {KEY}",
			cmd{"ss", "-lnp", "sport = :{PORT}"}),
	}
	PortPrivileged = Problem{
		Code: "port-privileged", Topic: "ports", Severity: Degraded,
		Meaning: "The user may not listen below port 1024.",
		Remedy: do("run the agent with the packaged unit, which may use ports below 1024 (AmbientCapabilities=CAP_NET_BIND_SERVICE), " +
			"or choose a higher one with {KEY}"),
	}
	PortUnusable = Problem{
		Code: "port-unusable", Topic: "ports", Severity: Degraded,
		Meaning: "The agent cannot listen at an address.",
		Remedy:  do("choose another address or port with {KEY}"),
	}
	PortsUnchecked = Problem{
		Code: "ports-unchecked", Topic: "ports", Severity: Advice,
		Meaning: "The ports are in use, probably by an agent that could not be asked.",
		Follows: []Code{"agent-refuses-token", "agent-silent"},
		Remedy:  do("fix the other faults, and run %s again", cmd{"consul", "doctor"}),
	}
	NoJoinAddress = Problem{
		Code: "no-join-address", Topic: "joining", Severity: Advice,
		Meaning: "The agent knows no other agent to join.",
		Remedy:  do("set retry_join to two or more servers, or run: %s", cmd{"consul", "join", "ADDRESS"}),
	}
	OneJoinAddress = Problem{
		Code: "one-join-address", Topic: "joining", Severity: Advice,
		Meaning: "The agent can join through only one machine.",
		Remedy:  do("add a second server to {KEY}"),
	}
	JoinsOnlyItself = Problem{
		Code: "joins-only-itself", Topic: "joining", Severity: Degraded,
		Meaning: "The only address to join is the agent's own.",
		Remedy:  do("list the other servers in {KEY}"),
	}
	JoinTemplateInvalid = Problem{
		Code: "join-template-invalid", Topic: "joining", Severity: Degraded,
		Meaning: "The template of a join address fails.",
		Remedy:  do("correct the template in {KEY}"),
	}
	JoinNameUnknown = Problem{
		Code: "join-name-unknown", Topic: "joining", Severity: Degraded,
		Meaning: "The host name of a join address does not resolve.",
		Follows: []Code{"join-unreachable", "wan-join-fails"},
		Remedy:  do("correct the name in {KEY}, or its entry in DNS or /etc/hosts"),
	}
	JoinProviderFails = Problem{
		Code: "join-provider-fails", Topic: "joining", Severity: Degraded,
		Meaning: "A cloud provider gives no addresses to join.",
		Follows: []Code{"join-unreachable", "wan-join-fails"},
		Remedy:  do("try the string as the agent's user: %s | %s", cmd{"echo", "provider=..."}, cmd{"consul-discover", "-v"}),
	}
	JoinProviderUnchecked = Problem{
		Code: "join-provider-unchecked", Topic: "joining", Severity: Advice,
		Meaning: "The agent hides the secrets that the check of a cloud provider needs.",
		Remedy:  do("give doctor the same {KEY} with -config-file"),
	}
	JoinUnreachable = Problem{
		Code: "join-unreachable", Topic: "joining", Severity: Degraded,
		Meaning: "No address to join can be reached.",
		Follows: slices.Concat(machineFaults(), []Code{"join-template-invalid"}),
		Remedy:  do(`start the agents there, allow TCP and UDP to that port, or correct retry_join; see "Forming" in docs/guides/cluster-by-hand.md`),
	}
	GossipKeyMissing = Problem{
		Code: "gossip-key-missing", Topic: "joining", Severity: Degraded,
		Meaning: "An enrolled agent reaches the gossip port, but cannot join.",
		Follows: machineFaults(),
		Remedy: do("the agent fetches the gossip key over the server port: "+
			`check that it can reach that port, and that "%s" on a server lists this machine`,
			cmd{"consul", "machines"}),
	}
	GossipKeyDiffers = Problem{
		Code: "gossip-key-differs", Topic: "joining", Severity: Degraded,
		Meaning: "An agent reaches the gossip port, but cannot join.",
		Remedy: do(`run "%s" on a member (with ACLs, it needs keyring:write), set encrypt to that key, and restart the agent; `+
			`see "Encrypting gossip" in docs/guides/cluster-by-hand.md`,
			cmd{"consul", "keyring", "-list"}),
	}
	GossipBlocked = Problem{
		Code: "gossip-blocked", Topic: "gossip", Severity: Degraded,
		Meaning: "Gossip does not reach members that the leader sees as alive.",
		Remedy:  do(`allow TCP and UDP to the gossip port (here {PORT}) between all agents; see "When gossip is blocked" in docs/reference/cluster.md`),
	}
	GossipUnencrypted = Problem{
		Code: "gossip-unencrypted", Topic: "gossip", Severity: Advice,
		Meaning: "Gossip has no key. Without certificates, the server port is open to everybody too.",
		Follows: []Code{"gossip-key-differs", "wan-join-fails"}, // the other agents may have a key already
		Remedy: do(`create a key with "%s", and add the line encrypt = "THAT KEY" on all agents; `+
			`"Encrypting gossip" in docs/guides/cluster-by-hand.md has the steps for a running cluster`,
			cmd{"consul", "keygen"}),
	}
	GossipUnverified = Problem{
		Code: "gossip-unverified", Topic: "gossip", Severity: Degraded,
		Meaning: "Gossip has a key, but plain text is still sent or accepted.",
		Remedy: do(`once all agents have the key, remove {KEY} and run %s, in the order of "Encrypting gossip" in docs/guides/cluster-by-hand.md`,
			cmd{"consul", "reload"}),
	}
	GossipKeyUnused = Problem{
		Code: "gossip-key-unused", Topic: "gossip", Severity: Advice,
		Meaning: "The key in encrypt has never been in use, because the saved keyring takes precedence.",
		Follows: []Code{"gossip-key-differs"},
		Remedy: do(`if encrypt is right, install and use that key, and remove the former one, as in "Replacing the gossip key" in `+
			`docs/guides/cluster-by-hand.md; otherwise set encrypt to the key that "%s" shows, and restart the agent`,
			cmd{"consul", "keyring", "-list-primary"}),
	}
	GossipKeysSeveral = Problem{
		Code: "gossip-keys-several", Topic: "gossip", Severity: Advice,
		Meaning: "A keyring has more than one key, as during a rotation.",
		Remedy: do(`finish the steps of "Replacing the gossip key" in docs/guides/cluster-by-hand.md; "%s" shows the keys`,
			cmd{"consul", "keyring", "-list"}),
	}
	MemberFailed = Problem{
		Code: "member-failed", Topic: "agent", Severity: Advice,
		Meaning: "A member of a gossip pool does not answer.",
		Follows: []Code{"server-down", "remote-server-stopped"},
		Remedy:  do("check that machine"),
		OnlyIf:  "it is gone for good",
		Final:   do("run: %s", cmd{"consul", "force-leave", "{NAME}"}),
	}
	AgentsDisconnected = Problem{
		Code: "agents-disconnected", Topic: "agents", Severity: Degraded,
		Meaning: "Live agents have no connection to a server.",
		Remedy: do("run %s there, which says why; if it gets no reply, allow TCP to the server port (8300 by default) in the firewall; "+
			`see "When the server port is blocked" in docs/reference/cluster.md`,
			cmd{"consul", "status"}),
	}
	NodeRunsTwice = Problem{
		Code: "node-runs-twice", Topic: "agents", Severity: Degraded,
		Meaning: "Two agents have the same identity, as after a machine was cloned.",
		Remedy:  do(`stop the agent on the cloned machine; see "Rename or clone a machine" in docs/guides/clones.md`),
	}
)
