package model

import "time"

// Exemption names a case in which the judge accepts what a promise, read alone, would forbid.
//
// The table leaves out what defines the promises' own terms, such as "can be reached" (reach.go) and "lost" (lost.go). It also leaves
// out the accuracy of the record, and the figures for promises that have none (bounds.go).
type Exemption string

// The exemptions for answers.
const (
	AllDatacenters     Exemption = "a name for all datacenters"
	AnnouncedRestart   Exemption = "an announced restart"
	Astray             Exemption = "an agent knows no address of a server"
	AwaitedRestore     Exemption = "a cluster awaits its restore"
	DatacenterGone     Exemption = "a datacenter has left or was removed"
	DelayedFetch       Exemption = "lost or queued packets delay a new name"
	EmptiedName        Exemption = "a name has lost its instances"
	ExecutionByLeader  Exemption = "an execution over HTTP needs a leader"
	FirstLookup        Exemption = "a first lookup awaits a connection"
	ForwardedAddress   Exemption = "an unknown address goes to the recursors"
	FrozenMachine      Exemption = "a frozen machine's kernel answers"
	HeldSite           Exemption = "a site is held"
	LateCommit         Exemption = "a new leader commits a former \"alive\""
	LaterState         Exemption = "a later state after a repair"
	Leaving            Exemption = "an agent leaves"
	MissedChanges      Exemption = "a narrow line carries missed changes"
	MovedServer        Exemption = "a moved server is unknown"
	NameTaken          Exemption = "a predecessor holds a server's name"
	NewDisk            Exemption = "a new disk or DNS token"
	NewOrder           Exemption = "a new order of the datacenters"
	NewServer          Exemption = "a new server learns the datacenters"
	NoOtherDatacenter  Exemption = "a server knows no other datacenter"
	OmittedName        Exemption = "a list omits an unknown name"
	OneQueryResult     Exemption = "one result for each prepared query"
	ReaderUnchecked    Exemption = "a restart drops a reader's rights"
	RebuiltServer      Exemption = "a rebuilt server cannot register"
	Rejoining          Exemption = "an agent joins after a leave"
	RestoredHealth     Exemption = "a backup has the health of its time"
	SecretUnreplicated Exemption = "the primary has died amid new secrets"
	SharedMark         Exemption = "a list has one stale mark"
	StaleAbsence       Exemption = "a stale datacenter lacks a name"
	StrandedServers    Exemption = "only servers have moved together"
	Suspend            Exemption = "a suspend ages the names"
	TokenFetch         Exemption = "a server fetches a token"
	TokenRefused       Exemption = "a DNS token is refused"
	TokenUnchecked     Exemption = "a DNS token cannot be checked"
	TriedFailover      Exemption = "a failover is tried for a local token"
	UncopiedName       Exemption = "a first lookup must cross the path"
	UnknownAge         Exemption = "a restart hides the age of a name"
	UnknownTarget      Exemption = "a target is unknown"
	UnsavedName        Exemption = "a crash takes a new name"
)

// The exemptions for the checks of package judge.
const (
	Confirmation        Exemption = "the operator confirms a change"
	EmptyDatacenter     Exemption = "a datacenter has started empty"
	FormerPrimary       Exemption = "a former primary has invited a site"
	GlobalTokenAtBranch Exemption = "a global token at a branch"
	LastingFault        Exemption = "the status shows a lasting fault"
	LostWrite           Exemption = "a write was lost with its last disk"
	NewerClient         Exemption = "a client agent is newer than a snapshot"
	NewerSite           Exemption = "a site is newer than a snapshot"
	NoDNSToken          Exemption = "an agent has no DNS token"
	NoZoneList          Exemption = "an agent has never had the zones"
	OnlyEntry           Exemption = "only another site has a config entry"
	OutsideWait         Exemption = "no wait covers an agent"
	PartlyUndone        Exemption = "a partial restore has undone a write"
	RivalSerials        Exemption = "two primaries share a serial"
	SavedWrite          Exemption = "a write is in a file of uncopied changes"
	Undone              Exemption = "a restore has undone a write"
)

// The limits of the exemptions.
const (
	// restartLimit is how long the leader waits for an agent that has announced its restart.
	restartLimit = 10 * time.Second
	// frozenLimit is how long the leader may take to mark a frozen machine whose kernel still answers.
	frozenLimit = 15 * time.Second
	// recoveryLimit is the time in which the cluster recovers from a fault or a command (G11). It is also the longest pause between
	// two attempts to join.
	recoveryLimit = 30 * time.Second
	// learnLimit is how long a new server may take to learn the datacenters that the other servers know.
	learnLimit = time.Minute
	// successionLimit is how long the WAN pool may take to list a server as failed, so that another one can have its name.
	successionLimit = time.Minute
	// secretLimit is how long a client agent may take to replace an outdated secret. The manual says "a few seconds", and R3 gives
	// five to an agent that can reach a current server.
	secretLimit = staleLimit
	// restoreLimit is how long agents wait for the restore of a new cluster.
	restoreLimit = time.Hour
)

// Terms are the terms of an exemption.
type Terms struct {
	Name Exemption
	// Condition says when the judge accepts what.
	Condition string
	// Limit is how long the exemption lasts at most. It is zero if the permit has no limit either, and Until then says what ends it.
	Limit time.Duration
	Until string
	// Permit is the promise or the designed limit that allows the case. It must be older than the first failure that it excuses.
	Permit string
}

// Exemptions returns all exemptions.
func Exemptions() []Terms { return append(AnswerExemptions(), RunExemptions()...) }

// AnswerExemptions returns the exemptions that Judge applies.
func AnswerExemptions() []Terms {
	return []Terms{{
		Name: AllDatacenters, Limit: remoteLimit,
		Condition: "An answer for any or all datacenters takes more than 100 ms, although there is only one datacenter.",
		Permit:    "G1 gives 100 ms only to the names of the own datacenter.",
	}, {
		Name: AnnouncedRestart, Limit: restartLimit,
		Condition: "An agent that has announced its restart is in the answers while it is down.",
		Permit:    "docs/guides/cluster.md: the leader waits for it to return.",
	}, {
		Name: Astray, Until: "the operator has run consul join, or 45 s have passed since the rebuild",
		Condition: "A client agent is stale and missing after its last server has left or moved, and it has former " +
			"addresses in its retry_join or may have missed a gossip key. The same holds until it follows the rebuild of its site.",
		Permit: "R3 and R5 ask for a server that can be reached, which takes its address. docs/reference/cluster.md has the operator's " +
			"step, and docs/guides/rebuild.md the time.",
	}, {
		Name: AwaitedRestore, Limit: restoreLimit,
		Condition: "Names are stale or fail from the loss of a datacenter's disks until its restore has reached the agents.",
		Permit:    "R3 names this exception.",
	}, {
		Name: DatacenterGone, Limit: recoveryLimit,
		Condition: "A datacenter's names are denied, dropped or waited for after it was removed, or after its last server or the own " +
			"one has left. The limit begins when a datacenter that has left can join again.",
		Permit: "docs/reference/federation.md: a leave and consul federation forget end a datacenter. G11 gives the limit.",
	}, {
		Name: DelayedFetch, Limit: FarUplink().Spell,
		Condition: "A name fails again after its first lookup, and packets of a server on the way were lost or queued in the last two " +
			"seconds. On a narrow path, the limit is five seconds.",
		Permit: "The stated limits of R3 for a first lookup.",
	}, {
		Name: EmptiedName, Until: "a server can be reached",
		Condition: "A known name fails, and has had no healthy instance at some time since the agent heard of it.",
		Permit:    "R1: not knowing is SERVFAIL.",
	}, {
		Name: ExecutionByLeader, Limit: catchUp,
		Condition: "An execution over HTTP fails without a leader that can check the token. The limit begins when the agent reaches one.",
		Permit: "G2 holds for DNS. docs/reference/api.md: the default consistency needs a leader. docs/concepts/outages.md: a restarted " +
			"server without copies of the tokens cannot check them while the primary is down.",
	}, {
		Name: FirstLookup, Limit: SecondLookup,
		Condition: "A name that is not in memory is SERVFAIL while the agent, or a server on the way, opens a connection.",
		Permit:    "The stated limit of R3.",
	}, {
		Name: ForwardedAddress, Until: "the agent must be able to answer the name",
		Condition: "The recursors answer the reverse name of a node, for which an error would be right.",
		Permit:    "docs/reference/resolver.md: an agent without its servers forwards the addresses that it does not have in memory.",
	}, {
		Name: FrozenMachine, Limit: frozenLimit,
		Condition: "A frozen agent on a running machine is in the answers for longer than a dead one.",
		Permit:    "The stated limit of R5.",
	}, {
		Name: HeldSite, Until: "the operator has confirmed the site's changes",
		Condition: "Two servers count as cut off while one holds the site of the other, for changes that the round's steps have made.",
		Permit:    "The stated limit of R3.",
	}, {
		Name: LateCommit, Limit: buryLimit,
		Condition: "An unchecked instance returns at an election, while its own agent does not answer.",
		Permit:    "The stated limit of R5: the node stays until the new leader has probed it.",
	}, {
		Name: LaterState, Until: "MaxStale has passed since the repair",
		Condition: "A name is answered beyond MaxStale after a repair, which may have led to a server with a later state.",
		Permit:    "docs/reference/steering.md: MaxStale limits the age of the data.",
	}, {
		Name: Leaving, Limit: recoveryLimit,
		Condition: "An agent that leaves or has lost its address is missing or down. Such a server is no source, relay or witness.",
		Permit:    "docs/reference/cluster.md: a leave removes the node from the catalog and the pool before the agent stops.",
	}, {
		Name: MissedChanges, Until: "the line has had five seconds without a queue, or has had a queue for as long as the outage lasted",
		Condition: "Names that cross a narrow path are still stale after an outage.",
		Permit:    "The stated limit of R2, R3 and G18.",
	}, {
		Name: MovedServer, Limit: recoveryLimit,
		Condition: "A server that has moved while its gossip port was blocked is no source. The limit begins when the port is open.",
		Permit:    "R3 asks for a server that can be reached, which takes its address. G11 gives the limit.",
	}, {
		Name: NameTaken, Limit: successionLimit,
		Condition: "A linked server with an empty disk is no source until it is in the WAN pool. The limit begins when it reaches all servers.",
		Permit:    "docs/guides/clones.md: an agent cannot take the name of another one until that has failed.",
	}, {
		Name: NewDisk, Until: "the agent has answered the name again",
		Condition: "A known name fails after the agent's disk was lost, damaged or put back, or after its DNS token was replaced.",
		Permit:    "G2 covers a restart. docs/reference/cluster.md: the names are in data_dir, and belong to the token.",
	}, {
		Name: NewOrder, Limit: fresh,
		Condition: "Agents disagree on the nearest datacenter while they change their choice, once in a quiet period.",
		Permit:    "R4 asks that the agents agree, and R3 lets an answer be two seconds old.",
	}, {
		Name: NewServer, Limit: learnLimit,
		Condition: "A server that is new or has left, and has not reached all datacenters, denies none and may wait for one that is " +
			"down. The limit begins when it is in its cluster.",
		Permit: "R1: not knowing is SERVFAIL. docs/concepts/outages.md gives the limit.",
	}, {
		Name: NoOtherDatacenter, Until: "the server has reached another datacenter",
		Condition: "A server that is meant to have other datacenters, and knows none, denies none.",
		Permit:    "R1: not knowing is SERVFAIL.",
	}, {
		Name: OmittedName, Until: "the agent must be able to answer the name",
		Condition: "A list of the steered port omits a name that has instances, and for which an error would be right.",
		Permit:    "The stated limit of the steered port.",
	}, {
		Name: OneQueryResult, Until: "the query has had a current result from that target again",
		Condition: "A prepared query that returns to an earlier failover target has older stale instances than it once had from there.",
		Permit:    "docs/reference/queries.md: an agent keeps the last result of a name.",
	}, {
		Name: ReaderUnchecked, Until: "a server can be reached, or the port has answered the name again",
		Condition: "A known name fails on the steered port after a restart of the agent.",
		Permit:    "The stated limit of the steered port: with ACLs, G2 does not cover a restart.",
	}, {
		Name: RebuiltServer, Limit: restoreLimit,
		Condition: "A server is missing from the answers during the rebuild of its datacenter, which has no copies of the tokens, or " +
			"whose operator has not allowed the new machine's services yet.",
		Permit: "G7, and docs/reference/security.md: a registration needs a token that the servers can check, and that allows it.",
	}, {
		Name: Rejoining, Limit: recoveryLimit,
		Condition: "A client agent has no server while its gossip port is blocked, after it or its only server has left. The limit " +
			"begins when the port is open.",
		Permit: "docs/reference/configuration.md: after a leave, only rejoin_after_leave keeps the members. G11 gives the limit.",
	}, {
		Name: RestoredHealth, Limit: recoveryLimit,
		Condition: "A dead agent or an unchecked instance is in the answers after a restore.",
		Permit:    "docs/guides/backup.md: a restore replaces the whole state. G11 gives the limit.",
	}, {
		Name: SecretUnreplicated, Until: "the primary has a leader; meanwhile the run demands that the status gives the cause",
		Condition: "Names are stale or fail through a server whose new secret another secondary datacenter has not copied.",
		Permit:    "The stated limit of R2 and R3.",
	}, {
		Name: SharedMark, Until: "all names in the list must be current",
		Condition: "A list of the steered port is marked as stale, and that would be right for another of its names.",
		Permit:    "R3 holds for each name. docs/reference/api.md: the mark is a header of the whole reply.",
	}, {
		Name: StaleAbsence, Limit: FarUplink().Spell,
		Condition: "A name without instances fails while the agent holds a far or narrow datacenter as stale. It counts as a stale answer.",
		Permit: "R3 and its stated limit let a name be stale. docs/concepts/outages.md: a name that does not exist is then SERVFAIL in a " +
			"remote datacenter, which may have registered it since.",
	}, {
		Name: StrandedServers, Until: "the operator has run consul join -wan, which the run demands that the status names",
		Condition: "The only servers of two datacenters are no source for each other after both have moved to unknown addresses.",
		Permit:    "The stated limit of G11, R1 and R3.",
	}, {
		Name: Suspend, Limit: lostAfter,
		Condition: "A server that has slept takes the other datacenters for lost. Any agent that has slept is beyond MaxStale until " +
			"it reaches a server.",
		Permit: "R2 and docs/concepts/outages.md: a suspend counts towards the age of the names.",
	}, {
		Name: TokenFetch, Limit: staleLimit,
		Condition: "A client agent gives the last result of a prepared query in a datacenter without copies of the tokens.",
		Permit:    "R3 lets a name be stale for five seconds.",
	}, {
		Name: TokenRefused, Until: "the agent has a valid token and reaches a server",
		Condition: "A known name is stale or fails after a datacenter has refused the agent's DNS token. For a name of the own datacenter, " +
			"only a refusal there counts. A secret that a new root has replaced excuses a client agent only until it has reached its " +
			"servers for five seconds.",
		Permit: "G7, and docs/guides/acl.md: agents drop the subscriptions of a deleted token. docs/guides/rebuild.md: a machine that " +
			"was off or cut off may return SERVFAIL for a few seconds when it gets its new secrets.",
	}, {
		Name: TokenUnchecked, Until: "the primary datacenter can be reached, or the server has its data",
		Condition: "Names are stale or fail through a server that has no copy of the DNS token, and cannot ask for one.",
		Permit:    "G7, and docs/concepts/outages.md: the DNS token cannot be checked.",
	}, {
		Name: TriedFailover, Until: "the name must be current for other tokens",
		Condition: "A read with a local token has no instances, and is stale or fails while the name's failover may be stale.",
		Permit:    "R3 asks for a server that can be reached. docs/reference/api.md: the status is 503 where DNS answers SERVFAIL.",
	}, {
		Name: UncopiedName, Limit: SecondLookup,
		Condition: "A first lookup fails, neither the agent nor its server has the name, and the round trip is too long or delayed.",
		Permit:    "The stated limits of R3 for a first lookup.",
	}, {
		Name: UnknownAge, Until: "a server can be reached",
		Condition: "A name with MaxStale fails before that time, because the agent has restarted since it heard of the name.",
		Permit:    "G2 does not hold if the operator has set a limit.",
	}, {
		Name: UnknownTarget, Until: "the target's datacenter can be reached",
		Condition: "A failover passes over a target that is not lost, because the agent does not have it and cannot ask for it.",
		Permit:    "docs/concepts/outages.md: a later target is then answered, marked as stale.",
	}, {
		Name: UnsavedName, Limit: saveLimit,
		Condition: "A crash takes a name or a change that has just arrived at an agent that was catching up. Prepared queries are not covered.",
		Permit:    "docs/reference/cluster.md: a change is on disk within a second.",
	}}
}

// RunExemptions returns the exemptions that package judge applies during a run.
func RunExemptions() []Terms {
	return []Terms{{
		Name: Confirmation, Until: "the round ends",
		Condition: "A site returns only after consul confirm. The round has replaced the root, and its steps have made each listed change.",
		Permit:    "SECURITY.md: the changes of a site that has missed a new root take effect when the operator confirms them.",
	}, {
		Name: EmptyDatacenter, Until: "the datacenter is restored",
		Condition: "Answers are not judged while their datacenter runs without its resolvers and prepared queries.",
		Permit:    "The rules go by the committed catalog, which then gives the names no meaning.",
	}, {
		Name: FormerPrimary, Until: "the operator has created a new invitation",
		Condition: "An unused invitation for a site is refused, because another datacenter was promoted since.",
		Permit:    "docs/reference/api.md: invitations for new sites are in the primary datacenter.",
	}, {
		Name: GlobalTokenAtBranch, Until: "the operator uses a local token",
		Condition: "A branch refuses a valid global token, for example one that its hub has blocked. It must refuse all invalid ones.",
		Permit:    "SECURITY.md: a branch gets no token of another datacenter.",
	}, {
		Name: LastingFault, Until: "the operator has repaired the fault",
		Condition: "The status shows a problem after a round: with the DNS zones while a replication token lacks that right, or " +
			"with a revoked machine that still runs.",
		Permit: "G12, and docs/reference/diagnostics.md: the status shows what is broken.",
	}, {
		Name: LostWrite, Until: "the round ends",
		Condition: "An acknowledged write is gone with all disks of its datacenter, and no other datacenter had copied it.",
		Permit:    "G5 covers the loss of a minority.",
	}, {
		Name: NewerClient, Until: "the operator has replaced the root, which must lock the machine out",
		Condition: "A rebuilt site refuses to revoke a client agent that its snapshot lacks, and names consul tls ca replace.",
		Permit:    "The stated limit of revocation.",
	}, {
		Name: NewerSite, Until: "the site has connected, which the end of the round demands",
		Condition: "A rebuilt server denies a site that its snapshot lacks, and of which no other site has told it.",
		Permit:    "The stated limit of R1.",
	}, {
		Name: NoDNSToken, Until: "the agent has a token",
		Condition: "An agent without a DNS token is not asked for the cluster's names, and may send private names to the recursors.",
		Permit:    "G7, and docs/guides/resolver.md: it gets the forwarded zones only if the anonymous token may read a service.",
	}, {
		Name: NoZoneList, Until: "the agent has used the zone once with its present disk and token",
		Condition: "A private name goes to the recursors.",
		Permit:    "docs/reference/resolver.md: an agent that has never received the list of zones cannot know that a name is private.",
	}, {
		Name: OnlyEntry, Until: "the operator has added -force",
		Condition: "A promotion is refused while the candidate has no config entry, and names a datacenter that has some.",
		Permit:    "G12, and docs/reference/federation.md, which has the operator's step.",
	}, {
		Name: OutsideWait, Until: "the drain ends",
		Condition: "An agent gives a drained instance after a wait, or a report lacks its lookup. " +
			"It was no member when the asking began, its own disk was lost or put back since, or the data of the drain's datacenter were.",
		Permit: "The limit of R7, and \"What no report covers\" in docs/guides/retire.md.",
	}, {
		Name: PartlyUndone, Until: "the round ends",
		Condition: "An object has its value from before the round, after a partial restore that covers it.",
		Permit:    "docs/guides/backup.md: that is what the command is for.",
	}, {
		Name: RivalSerials, Until: "the serial has jumped again, which the end of the round demands",
		Condition: "A serial has had two contents in a round in which two datacenters were promoted or restored.",
		Permit:    "docs/reference/zones.md: primaries that cannot reach each other cannot agree on numbers, and jump when they meet.",
	}, {
		Name: SavedWrite, Until: "the round ends",
		Condition: "A write at a former primary is not in effect, and the status names a file that has it. A handover is not covered.",
		Permit:    "G12: a datacenter saves and reports what it drops.",
	}, {
		Name: Undone, Until: "the round ends",
		Condition: "An object has its value from before the round, or an invitation is unknown, after a restore.",
		Permit:    "docs/guides/backup.md: a restore undoes the writes since the backup.",
	}}
}
