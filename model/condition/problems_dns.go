package condition

import "slices"

func dnsGroup() Group {
	return Group{"DNS", []Problem{
		DNSDown, DNSStale, DNSOff, NoFullCopy, UpstreamDown, ServerUpstreamDown, UpstreamRefuses, UpstreamIsSelf, ZoneDeleted,
		AliasWithoutTarget, ZoneUnanswered, RecordRejected, RecordSetLarge, SecondaryZoneOutdated, SecondaryZoneIncomplete,
		DelegationUncopied, UpstreamValidationMixed, ZoneUnsigned, DNSLate, DNSSocketFull, DNSQueueFull, DNSSendFails,
	}}
}

var (
	DNSDown = Problem{
		Code: "dns-down", Topic: "dns", Severity: Down,
		Meaning: "The agent cannot answer DNS queries.",
		Follows: slices.Concat(lanSetup(), wanSetup(), differingSettings(), []Code{"no-server", "server-port-blocked", "machine-refused"}),
		Remedy:  do("read the agent's log: %s", cmd{"journalctl", "-u", "consul"}),
	}
	DNSStale = Problem{
		Code: "dns-stale", Topic: "dns", Severity: Degraded,
		Meaning: "The agent's answers are stale, although its datacenter has a leader.",
		Follows: slices.Concat(lanSetup(), wanSetup(), differingSettings(), []Code{"server-disk-fails"}),
		Remedy:  do("run: %s", cmd{"consul", "doctor"}),
	}
	DNSLate = Problem{
		Code: "dns-late", Topic: "dns", Severity: Degraded,
		Meaning: "DNS queries have waited more than 100 ms for the agent in the last 5 minutes. It is a note unless it goes on.",
		Remedy:  do("look for other busy programs, a CPU quota or swapping on this machine, or give it more cores"),
	}
	DNSSocketFull = Problem{
		Code: "dns-socket-full", Topic: "dns", Severity: Degraded,
		Meaning: "The kernel has dropped DNS queries at the agent's socket in the last 5 minutes. It is a note unless it goes on.",
		Remedy:  do("raise the sysctl net.core.rmem_max to at least 4194304 and restart the agent, or give the agent more CPU"),
	}
	DNSQueueFull = Problem{
		Code: "dns-queue-full", Topic: "dns", Severity: Degraded,
		Meaning: "The agent has dropped DNS queries for the slow path in the last 5 minutes. It is a note unless it goes on.",
		Remedy: do(`stop the client that floods the agent, or give the agent more CPU; "%s" lists the names`,
			cmd{"consul", "explain", "-top=20"}),
	}
	DNSSendFails = Problem{
		Code: "dns-send-fails", Topic: "dns", Severity: Degraded,
		Meaning: "The agent could not send DNS replies over UDP in the last 5 minutes. It is a note unless it goes on.",
		Remedy: do("look for unreachable routers or clients with `ip neigh`, and for a firewall; " +
			"raise the sysctl net.core.wmem_max to at least 4194304 and restart the agent"),
	}
	DNSOff = Problem{
		Code: "dns-off", Topic: "dns", Severity: Advice,
		Meaning: "The agent's DNS server is off.",
		Remedy:  do("set ports.dns"),
	}
	NoFullCopy = Problem{
		Code: "no-full-copy", Topic: "names", Severity: Advice,
		Meaning: "During an outage, the agent could answer only the names that it has looked up before.",
		Remedy:  do(`raise the limit that the message names; see "Full copies" in docs/reference/cluster.md`),
	}
	UpstreamDown = Problem{
		Code: "upstream-down", Topic: "upstreams", Severity: Degraded,
		Meaning: "An upstream DNS server does not answer this agent.",
		Remedy:  do("check the server and the network path to it, or correct its address"),
	}
	ServerUpstreamDown = Problem{
		Code: "server-upstream-down", Topic: "upstreams", Severity: Degraded,
		Meaning: "A recursor does not answer a server.",
		Remedy:  do("check the recursor and the network path to it, or correct recursors on that server"),
	}
	UpstreamRefuses = Problem{
		Code: "upstream-refuses", Topic: "upstreams", Severity: Advice,
		Meaning: "An upstream DNS server gives no usable answer.",
		Remedy:  do("check that the server resolves names for this agent's address"),
	}
	UpstreamIsSelf = Problem{
		Code: "upstream-is-self", Topic: "upstreams", Severity: Advice,
		Meaning: "A forwarded DNS zone lists this agent as its server.",
		Remedy:  do("make sure that the zone has other servers"),
	}
	ZoneDeleted = Problem{
		Code: "zone-deleted", Topic: "policy", Severity: Advice,
		Meaning: "A DNS zone was deleted within the last hour.",
		Remedy:  do(`"%s" shows what has changed, and "%s" reverts a mistake`, cmd{"consul", "history"}, cmd{"consul", "undo", "ID"}),
	}
	AliasWithoutTarget = Problem{
		Code: "alias-without-target", Topic: "zones", Severity: Advice,
		Meaning: "An ALIAS record points to a name that does not exist.",
		Remedy:  do("bring the target back, or correct the record; the details are in: %s", cmd{"consul", "explain", "{NAME}"}),
	}
	ZoneUnanswered = Problem{
		Code: "zone-unanswered", Topic: "zones", Severity: Advice,
		Meaning: "Some agents do not answer a DNS zone, or an ALIAS in it.",
		Remedy:  do("give their DNS token the right that the message names"),
	}
	RecordRejected = Problem{
		Code: "record-rejected", Topic: "zones", Severity: Degraded,
		Meaning: "A record makes BIND or Knot reject every transfer of its DNS zone.",
		Remedy: do(`correct it with "%s", or use "%s"`,
			cmd{"consul", "dns", "record", "set"}, cmd{"consul", "dns", "record", "delete"}),
	}
	RecordSetLarge = Problem{
		Code: "record-set-large", Topic: "zones", Severity: Advice,
		Meaning: "A name has more records than BIND accepts by default.",
		Remedy:  do("set max-records-per-type and max-types-per-name to 0 in the zone's block of named.conf"),
	}
	SecondaryZoneOutdated = Problem{
		Code: "secondary-zone-outdated", Topic: "zones", Severity: Degraded,
		Meaning: "A secondary DNS zone is not being copied from its primary.",
		Remedy:  do(`check the primary; "%s" shows the details`, cmd{"consul", "dns", "zone", "status", "{ZONE}"}),
	}
	SecondaryZoneIncomplete = Problem{
		Code: "secondary-zone-incomplete", Topic: "zones", Severity: Advice,
		Meaning: "A secondary DNS zone omits invalid records.",
		Remedy:  do(`correct them at the primary; "%s" lists them`, cmd{"consul", "dns", "zone", "status", "{ZONE}"}),
	}
	DelegationUncopied = Problem{
		Code: "delegation-uncopied", Topic: "zones", Severity: Advice,
		Meaning: "A secondary DNS zone delegates names to its own primary.",
		Remedy:  do(`copy that zone too, with "%s"`, cmd{"consul", "dns", "zone", "create", "-primary={ADDRESS}", "{ZONE}"}),
	}
	UpstreamValidationMixed = Problem{
		Code: "upstream-validation-mixed", Topic: "upstreams", Severity: Advice,
		Meaning: "Only some of the recursors are known to validate DNSSEC.",
		Remedy:  do("turn on validation at every recursor, or list only those that validate in recursors"),
	}
	ZoneUnsigned = Problem{
		Code: "zone-unsigned", Topic: "zones", Severity: Advice,
		Meaning: "Clients that validate DNSSEC reject a DNS zone, because its parent has a DS record for it.",
		Remedy:  do("let validating resolvers ask a server that signs the zone, or exempt the zone there (unbound: domain-insecure)"),
	}
)
