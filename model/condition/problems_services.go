package condition

func servicesGroup() Group {
	return Group{"Services and steering", []Problem{
		CheckFails, ManyChecksFail, AgentsUnreachable, ManyAgentsUnreachable, MoreChecksFail, ServiceDown, ServiceDegraded,
		NodeUnhealthy, BelowThreshold, NodeInMaintenance, ServiceInMaintenance, DrainActive, NameFails, NameGone,
		TwoPrimaries, SingleTagsUncounted, ServiceVanished, NameRemoved,
		ServicesRemoved, RecordsRemoved, NameUnanswered, NameUnknown, NodeUnknown, NameNotAService, NameNarrowed, DefaultPolicy,
		RedirectUnanswered, ChainTooLong, LastResortDeregisters, EntryWaits, SteeredPortFull, SteeredPortCrowded,
		SteeredPortRefuses, NoChecker, OneChecker,
		CheckerOverruled, ExternalCheckNotRun, SourceFails, SourceUnread, SourceObjectInvalid, KubernetesNoHeartbeats,
		KubernetesOutdated, KubernetesSilent,
	}}
}

var (
	CheckFails = Problem{
		Code: "check-fails", Topic: "checks", Severity: Degraded,
		Meaning: "A health check fails or warns.",
		Remedy:  do("%s", cmd{"consul", "status", "-datacenter={DATACENTER}", "{NAME}"}),
	}
	ManyChecksFail = Problem{
		Code: "many-checks-fail", Topic: "checks", Severity: Down,
		Meaning: "One check fails on so many nodes that the check itself may be wrong.",
		Remedy: do(`%s; if the check itself is wrong, correct it; until then, LastResort = "critical" in a traffic policy keeps the instances in DNS`,
			cmd{"consul", "status", "-datacenter={DATACENTER}", "{NAME}"}),
	}
	AgentsUnreachable = Problem{
		Code: "agents-unreachable", Topic: "checks", Severity: Degraded,
		Meaning: "The leader cannot reach some agents, so their instances are out of DNS.",
		Follows: []Code{"server-down", "enrolled-server-down"},
		Remedy:  do("start the agents; if they run, open the firewall between them and the servers"),
	}
	ManyAgentsUnreachable = Problem{
		Code: "many-agents-unreachable", Topic: "checks", Severity: Down,
		Meaning: "So many agents are unreachable that a service is down, or the network is the likely cause.",
		Remedy: do("start the agents; if they run, open the firewall between them and the servers; " +
			`until then, LastResort = "unreachable" in a traffic policy keeps their instances in DNS`),
	}
	MoreChecksFail = Problem{
		Code: "more-checks-fail", Topic: "checks", Severity: Advice,
		Meaning: "More checks fail than the report shows.",
		Remedy:  do("the Overview of the web UI lists them all; for one service or node, run: %s", cmd{"consul", "status", "NAME"}),
	}
	ServiceDown = Problem{
		Code: "service-down", Topic: "checks", Severity: Down,
		Meaning: "A service has no healthy instance.",
		Remedy: do("repair an instance; if the check itself is wrong, correct it; " +
			`until then, LastResort = "critical" in a traffic policy keeps the instances in DNS`),
	}
	ServiceDegraded = Problem{
		Code: "service-degraded", Topic: "checks", Severity: Degraded,
		Meaning: "Some checks of a service fail or warn.",
		Remedy:  do("repair the affected instances"),
	}
	NodeUnhealthy = Problem{
		Code: "node-unhealthy", Topic: "checks", Severity: Degraded,
		Meaning: "Checks of a node, or of its services, fail or warn.",
		Remedy:  do(`check that machine, and run "%s" on it`, cmd{"consul", "doctor"}),
	}
	BelowThreshold = Problem{
		Code: "below-threshold", Topic: "checks", Severity: Degraded,
		Meaning: "So few instances are healthy that clients also get failing ones.",
		Remedy: do(`repair the instances, or correct their check if it is wrong; "%s" shows the shares`,
			cmd{"consul", "explain", "NAME"}),
	}
	NodeInMaintenance = Problem{
		Code: "node-in-maintenance", Topic: "checks", Severity: Advice,
		Meaning: "A node, or each instance of a service, is in maintenance.",
		Remedy:  do("when the work is done, run on that machine: %s", cmd{"consul", "maint", "-disable"}),
	}
	ServiceInMaintenance = Problem{
		Code: "service-in-maintenance", Topic: "checks", Severity: Advice,
		Meaning: "An instance is in maintenance.",
		Remedy:  do("when the work is done, run on that machine: %s", cmd{"consul", "maint", "-disable", "-service={ID}"}),
	}
	DrainActive = Problem{
		Code: "drain-active", Topic: "drains", Severity: Advice,
		Meaning: "A drain keeps instances out of the answers.",
		Remedy:  do("if the work is done, run: %s", cmd{"consul", "drain", "cancel", "{ID}"}),
	}
	NameFails = Problem{
		Code: "name-fails", Topic: "names", Severity: Down,
		Meaning: "Clients of this agent keep asking for a name that had an answer, and has none now.",
		Remedy: do(`"%s" shows the reason, and "%s" shows what has happened`,
			cmd{"consul", "explain", "{NAME}"}, cmd{"consul", "history", "-health", "-since=1h"}),
	}
	NameGone = Problem{
		Code: "name-gone", Topic: "names", Severity: Advice,
		Meaning: "Clients of this agent still ask for a name that has been gone for over an hour.",
		Remedy:  do("correct those clients, or bring the name back; to find them, run: %s", cmd{"consul", "lookups", "{NAME}"}),
	}
	TwoPrimaries = Problem{
		Code: "two-primaries", Topic: "single", Severity: Degraded,
		Meaning: "Several healthy instances have a tag that their traffic policy marks as single.",
		Remedy:  do("fence all but one, and remove their tag; see docs/guides/one-writer.md"),
	}
	SingleTagsUncounted = Problem{
		Code: "single-tags-uncounted", Topic: "single", Severity: Advice,
		Meaning: "Some instances with a single tag are not counted.",
		Remedy:  do(`run "%s" on the leader, which says why it has no full copy`, cmd{"consul", "doctor"}),
	}
	ServiceVanished = Problem{
		Code: "service-vanished", Topic: "removals", Severity: Advice,
		Meaning: "A service has lost its last instance within the last hour.",
		Follows: []Code{"services-removed"},
		Remedy: do("if that was not intended, run \"%s\" on its machine, or register it again; the details are in: %s",
			cmd{"consul", "doctor"}, cmd{"consul", "status", "-datacenter={DATACENTER}", "{NAME}"}),
	}
	NameRemoved = Problem{
		Code: "name-removed", Topic: "removals", Severity: Down,
		Meaning: "The name that was asked for has been removed.",
		Remedy: do(`if that was a mistake, register or add it again; after a mass removal, "%s" shows how to repair it`,
			cmd{"consul", "status"}),
	}
	ServicesRemoved = Problem{
		Code: "services-removed", Topic: "removals", Severity: Degraded,
		Meaning: "Many services were removed within a short time.",
		Remedy:  do("%s", cmd{"consul", "snapshot", "restore", "-only=external-services", "{FILE}"}),
	}
	RecordsRemoved = Problem{
		Code: "records-removed", Topic: "removals", Severity: Degraded,
		Meaning: "Many names of a DNS zone were removed within a short time.",
		Remedy:  do("%s", cmd{"consul", "undo", "-zone={ZONE}", "-since={TIME}"}),
	}
	NameUnanswered = Problem{
		Code: "name-unanswered", Topic: "policy", Severity: Down,
		Meaning: "A name has no answer, although no check explains that.",
		Remedy: do(`"%s" with the DNS name shows the reason; "%s" shows what has changed, and "%s" reverts a mistake`,
			cmd{"consul", "explain", "NAME"}, cmd{"consul", "history"}, cmd{"consul", "undo", "ID"}),
	}
	NameUnknown = Problem{
		Code: "name-unknown", Topic: "policy", Severity: Unknown,
		Meaning: "No service or node of the given name is visible.",
		Remedy: do(`check the spelling with: %s; "%s" shows what has changed, and "%s" reverts a mistake`,
			cmd{"consul", "catalog", "services"}, cmd{"consul", "history"}, cmd{"consul", "undo", "ID"}),
	}
	NodeUnknown = Problem{
		Code: "node-unknown", Topic: "checks", Severity: Unknown,
		Meaning: "No node of the given name is visible.",
		Remedy:  do("check the spelling with: %s", cmd{"consul", "catalog", "nodes"}),
	}
	NameNotAService = Problem{
		Code: "name-not-a-service", Topic: "policy", Severity: Unknown,
		Meaning: "The given DNS name is not that of a service or node.",
		Remedy:  do("check the spelling; for the DNS name of a record or a query, run: %s", cmd{"consul", "explain", "{NAME}"}),
	}
	NameNarrowed = Problem{
		Code: "name-narrowed", Topic: "policy", Severity: Unknown,
		Meaning: "The given DNS name selects only some instances of its service.",
		Remedy:  do("%s", cmd{"consul", "explain", "{NAME}"}),
	}
	DefaultPolicy = Problem{
		Code: "default-policy", Topic: "policy", Severity: Advice,
		Meaning: "The traffic policy * has just changed, or can leave names without answers.",
		Remedy:  do(`"%s" shows what has changed, and "%s" reverts a mistake`, cmd{"consul", "history"}, cmd{"consul", "undo", "ID"}),
	}
	RedirectUnanswered = Problem{
		Code: "redirect-unanswered", Topic: "policy", Severity: Down,
		Meaning: "A service resolver sends a name to a target without healthy instances.",
		Remedy:  do(`"%s" shows what has changed, and "%s" reverts a mistake`, cmd{"consul", "history"}, cmd{"consul", "undo", "ID"}),
	}
	ChainTooLong = Problem{
		Code: "chain-too-long", Topic: "routing", Severity: Degraded,
		Meaning: "A chain of splits and redirects is too long to be resolved.",
		Remedy:  do("shorten the chain: change the first service's entry so that it reaches the last service in fewer steps"),
	}
	LastResortDeregisters = Problem{
		Code: "last-resort-deregisters", Topic: "routing", Severity: Advice,
		Meaning: "A check deregisters the failing instances that a policy wants to keep.",
		Remedy:  do("remove DeregisterCriticalServiceAfter from those checks, or make it long enough to correct a faulty check"),
	}
	EntryWaits = Problem{
		Code: "entry-waits", Topic: "routing", Severity: Advice,
		Meaning: "A config entry from an early release does not route connections yet.",
		Remedy: do("to activate it, run: %s | %s",
			cmd{"consul", "config", "read", "-kind={KIND}", "-name={NAME}"}, cmd{"consul", "config", "write", "-"}),
	}
	SteeredPortFull = Problem{
		Code: "steered-port-full", Topic: "proxies", Severity: Degraded,
		Meaning: "The lists of the steered port are near or over their limit.",
		Remedy:  do("give the proxies at this agent tokens that may read fewer services, or let them use a server's steered port"),
	}
	SteeredPortCrowded = Problem{
		Code: "steered-port-crowded", Topic: "proxies", Severity: Degraded,
		Meaning: "Too many tokens with different rights read the lists of the steered port.",
		Remedy:  do("give the readers at this agent tokens with the same policies, or tokens that may read all services and nodes"),
	}
	SteeredPortRefuses = Problem{
		Code: "steered-port-refuses", Topic: "proxies", Severity: Degraded,
		Meaning: "The steered port of an agent refuses to list the services.",
		Remedy:  do("to see which limit it has reached, run on that machine: %s", cmd{"consul", "status"}),
	}
	NoChecker = Problem{
		Code: "no-checker", Topic: "external", Severity: Advice,
		Meaning: "No agent runs the external checks.",
		Remedy:  do("unless another program runs them, set external_checks.enabled and external_checks.allow on three agents"),
	}
	OneChecker = Problem{
		Code: "one-checker", Topic: "external", Severity: Advice,
		Meaning: "Only one agent runs the external checks.",
		Remedy:  do("set external_checks.enabled on a second agent"),
	}
	CheckerOverruled = Problem{
		Code: "checker-overruled", Topic: "external", Severity: Advice,
		Meaning: "Checks fail at one checker, and pass at the others.",
		Remedy:  do("check the network between that agent and the targets"),
	}
	ExternalCheckNotRun = Problem{
		Code: "external-check-not-run", Topic: "external", Severity: Advice,
		Meaning: "No checker may run an external check.",
		Remedy:  do("correct the check, or the allowed networks and tokens of the checkers"),
	}
	SourceFails = Problem{
		Code: "source-fails", Topic: "sources", Severity: Degraded,
		Meaning: "A source of services, such as a container engine, cannot be read.",
		Remedy:  do("remove the cause; the agent retries by itself"),
	}
	SourceUnread = Problem{
		Code: "source-unread", Topic: "sources", Severity: Advice,
		Meaning: "A source of services has not been read yet.",
		Remedy:  do("run %s again in a few seconds", cmd{"consul", "doctor"}),
	}
	SourceObjectInvalid = Problem{
		Code: "source-object-invalid", Topic: "sources", Severity: Advice,
		Meaning: "An object of a source, such as a container, cannot be registered.",
		Remedy:  do("correct this object; the others are not affected"),
	}
	KubernetesNoHeartbeats = Problem{
		Code: "kubernetes-no-heartbeats", Topic: "kubernetes", Severity: Advice,
		Meaning: "A Kubernetes cluster is registered without heartbeats.",
		Remedy:  do("upgrade all servers, and the agent that consul-kubernetes uses"),
	}
	KubernetesOutdated = Problem{
		Code: "kubernetes-outdated", Topic: "kubernetes", Severity: Degraded,
		Meaning: "consul-kubernetes cannot keep its instances up to date.",
		Remedy:  do("check the cluster's API server, and the log of consul-kubernetes"),
	}
	KubernetesSilent = Problem{
		Code: "kubernetes-silent", Topic: "kubernetes", Severity: Degraded,
		Meaning: "consul-kubernetes has stopped sending heartbeats.",
		Remedy:  do("start consul-kubernetes, or deregister the node if the cluster is gone; see docs/guides/kubernetes.md"),
	}
)
