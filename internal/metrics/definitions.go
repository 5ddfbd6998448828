package metrics

import "slices"

// Definition describes a metric. Labels is a comma-separated list of label names.
type Definition struct{ Name, Kind, Unit, Labels, Help string }

// Name suffixes of the metrics about replication to a secondary datacenter; see Replication.
const (
	ReplicationStatus = "status"
	ReplicationIndex  = "index"
	ReplicationLag    = "lag"
)

// ReplicationStopped names a gauge that is 1 while replication is stopped. Replication stops if the primary datacenter has lost the
// data that was replicated from it.
const ReplicationStopped = "leader.replication.stopped"

// replicated are the kinds of replicated data.
var replicated = []string{"config-entries", "dns-zones", "tsig-keys", "acl-policies", "acl-roles", "acl-tokens"}

// Replication returns the name of a metric about one kind of replicated data.
func Replication(what, figure string) string { return "leader.replication." + what + "." + figure }

// Replicated returns the kinds of replicated data, as spelled in metric names.
func Replicated() []string { return slices.Clone(replicated) }

func replications() (all []Definition) {
	for _, what := range replicated {
		all = append(all,
			Definition{Replication(what, ReplicationStatus), "gauge", "bool", "",
				"1 while replication from the primary datacenter works; 0 on servers that are not leader of a secondary datacenter."},
			Definition{Replication(what, ReplicationIndex), "gauge", "index", "",
				"Index in the primary datacenter up to which data is replicated."},
			Definition{Replication(what, ReplicationLag), "gauge", "s", "",
				"Time since the primary datacenter last answered a failing replication; 0 while it works."})
	}
	return append(all, Definition{ReplicationStopped, "gauge", "bool", "",
		"1 on the leader of a secondary datacenter while the primary does not hold the data that were copied from it."})
}

// definitions lists all of this program's metrics.
var definitions = append(replications(), []Definition{
	{ACLResolve, "timer", "ms", "", "Time taken to resolve tokens for other agents."},
	{ACLMethodDelete, "timer", "ms", "", "Time taken to delete auth methods."},
	{ACLMethodUpsert, "timer", "ms", "", "Time taken to write auth methods."},
	{ACLBindingDelete, "timer", "ms", "", "Time taken to delete binding rules."},
	{ACLBindingUpsert, "timer", "ms", "", "Time taken to write binding rules."},
	{ACLLogin, "timer", "ms", "", "Time taken to log in through an auth method."},
	{ACLLogout, "timer", "ms", "", "Time taken to log out."},
	{ACLPolicyDelete, "timer", "ms", "", "Time taken to delete policies."},
	{ACLPolicyUpsert, "timer", "ms", "", "Time taken to write policies."},
	{ACLRoleDelete, "timer", "ms", "", "Time taken to delete roles."},
	{ACLRoleUpsert, "timer", "ms", "", "Time taken to write roles."},
	{ACLTokenClone, "timer", "ms", "", "Time taken to clone tokens."},
	{ACLTokenDelete, "timer", "ms", "", "Time taken to delete tokens."},
	{ACLTokenUpsert, "timer", "ms", "", "Time taken to write tokens."},
	{ACLWouldDeny, "counter", "requests", "permission",
		"Requests allowed now that would be refused or filtered if acl.default_policy were deny."},
	{TLSCAExpiry, "gauge", "s", "listener", "Time until the authority in ca_file or ca_path expires, by listener (https or internal_rpc)."},
	{TLSExpiry, "gauge", "s", "listener", "Time until this agent's certificate expires, by listener (https or internal_rpc)."},
	{APIHTTP, "timer", "ms", "method,path", "Duration of HTTP requests, by method and path; blocking queries include their wait."},
	{AuditDropped, "counter", "lines", "", "Audit log lines dropped because they could not be written fast enough."},
	{AutopilotTolerance, "gauge", "servers", "", "Number of voters that can fail without losing quorum; on the leader only."},
	{AutopilotHealthy, "gauge", "bool", "", "1 if autopilot finds all servers healthy, 0 if not; on the leader only."},
	{CatalogDeregister, "timer", "ms", "", "Duration of catalog deregistrations."},
	{CatalogRegister, "timer", "ms", "", "Duration of catalog registrations."},
	{CatalogNotFound, "counter", "queries", "", "Catalog queries for a service that has no instances."},
	{CatalogQuery, "counter", "queries", "service", "Catalog reads by service. Names beyond 512 count as _other, or replace one idle for an hour."},
	{ClientRPC, "counter", "requests", "", "RPC requests from this client agent to servers."},
	{ClientRPCExceeded, "counter", "requests", "", "RPC requests that this agent did not send because they exceeded limits.rpc_rate."},
	{ClientRPCFailed, "counter", "requests", "", "Failed RPC requests from this client agent to servers."},
	{CPUTurnWait, "histogram", "s", "class", "Time that long computations, such as the encoding of a list, have waited for a turn."},
	{CPUTurns, "gauge", "turns", "", "Long computations that may run at once; normally the number of cores."},
	{CPUWaiting, "gauge", "computations", "class", "Long computations that wait for a turn."},
	{DNSDataAge, "gauge", "s", "datacenter", "How long each datacenter's DNS data has been stale; 0 while it is up to date."},
	{DNSDatacenterLost, "gauge", "bool", "datacenter",
		"1 while failover passes over a datacenter, because its names have been stale; otherwise 0."},
	{DNSDomainQuery, "timer", "ms", "type", "Duration of DNS queries, by query type."},
	{DNSDropped, "counter", "queries", "", "DNS messages not answered because too many were in progress."},
	{DNSFullCopies, "gauge", "datacenters", "state",
		"Datacenters by the state of this agent's copy of all their names, such as current, or memory if it is beyond that budget."},
	{DNSFullCopyBytes, "gauge", "bytes", "", "Estimated memory of this agent's copies of all names; full_copy.memory_mb limits it."},
	{DNSLastResort, "counter", "replies", "service",
		"DNS replies with failing instances, by the LastResort of a traffic policy. Services after the first 256 count as _other."},
	{DNSLate, "counter", "queries", "",
		"DNS queries over UDP that waited more than 100 ms for this agent. The wait for recursors and servers does not count."},
	{DNSLatency, "histogram", "s", "path",
		"Time from DNS query to reply, by path: fast (prepared answers) or full. On Linux it includes the wait in the UDP socket."},
	{DNSLimited, "counter", "replies", "", "DNS replies truncated or dropped by response rate limiting."},
	{DNSObserved, "counter", "exchanges", "to,outcome",
		"DNS queries passed to dnstap or the query log, by destination and outcome: written or dropped."},
	{DNSPTRQuery, "timer", "ms", "", "Duration of reverse DNS queries."},
	{DNSRecursorHits, "counter", "queries", "", "Recursive DNS queries answered from the cache."},
	{DNSRecursorFailed, "counter", "queries", "", "DNS queries that no recursor answered."},
	{DNSRecursorLimited, "counter", "queries", "", "DNS queries refused or ended by dns_config.recursor_max_queries and its shares."},
	{DNSRecursorQuery, "timer", "ms", "", "Duration of DNS queries answered by a recursor."},
	{DNSResponses, "counter", "replies", "rcode", "DNS replies by response code."},
	{DNSSecondaryChecks, "counter", "checks", "outcome",
		"Checks of secondary zones that this server has made as the leader, by outcome: unchanged, incremental, full, held or failed."},
	{DNSSecondaryZones, "gauge", "zones", "datacenter,state", "Secondary zones by their state: ok, failing, held, expired or empty."},
	{DNSSendFailed, "counter", "replies", "", "DNS replies over UDP that could not be sent, usually because the send buffer was full."},
	{DNSSocketDropped, "counter", "queries", "",
		"DNS messages that the kernel dropped, usually because a UDP socket was full. Only Linux counts them."},
	{DNSStale, "counter", "replies", "", "DNS replies from stale data."},
	{DNSSteered, "counter", "replies", "level",
		"DNS replies with records for names that have a traffic policy or a drain, by the level that served them: " +
			"node, zone, region, datacenter, failover, drained, lost or last_resort."},
	{DNSTopQuestions, "gauge", "questions/s", "name,type",
		"Query rate for the ten most frequent names in the last ten to twenty minutes, by name and type."},
	{DNSTransfers, "counter", "transfers", "outcome",
		"Zone transfers by outcome (full, incremental, refused, broken), and NOTIFY messages that succeeded (told) or failed (untold)."},
	{DNSTruncated, "counter", "replies", "", "DNS replies from which records were omitted to fit a size limit."},
	{DNSUnknownRefused, "counter", "queries", "", "DNS queries refused because their network queried too many distinct nonexistent names."},
	{DNSUpdates, "counter", "messages", "outcome",
		"DNS updates that this agent has received, by outcome: done, query, repeated, prerequisite, refused, unverified, limited or failed."},
	{DNSUpstreamDelay, "gauge", "s", "server", "Usual time to a reply of a recursor or of a forwarded zone's server, while it is up."},
	{DNSUpstreamHealthy, "gauge", "bool", "server",
		"0 while a recursor or a forwarded zone's server is down; otherwise 1. Only the first 256 servers have series."},
	{InvitationsRefusing, "gauge", "invitations", "",
		"Spent or expired invitations for several machines that have refused a machine within an hour; on an enrolled leader only."},
	{InvitationTimeLeft, "gauge", "ratio", "",
		"Smallest share of its time that an open invitation for several machines has left, or 1; on an enrolled leader only."},
	{InvitationUsesLeft, "gauge", "ratio", "",
		"Smallest share of its uses that an open invitation for several machines has left, or 1; on an enrolled leader only."},
	{EnrolmentRoomLeft, "gauge", "ratio", "",
		"Share that is left of the datacenter's limit on client agents or on enrolments, whichever is less; on an enrolled leader only."},
	{ExternalCheckers, "gauge", "agents", "", "Agents that run external checks. Only the leader reports it."},
	{ExternalChecks, "gauge", "checks", "", "External checks and probes in the catalog. Only the leader reports it."},
	{ExternalNotRun, "gauge", "checks", "", "External checks that every checker refuses; consul doctor names them. Only the leader reports it."},
	{ExternalRuns, "counter", "runs", "result", "External checks that this agent has run: passing, warning, critical or refused."},
	{FederationDatacenters, "gauge", "datacenters", "state", "Remote datacenters by their state: ok, stale, lost or recovering."},
	{FederationLinks, "gauge", "links", "state", "Links of this server with other datacenters, by their state: up or down."},
	{FederationNamesAge, "gauge", "s", "datacenter", "Time since this server last had the names of a remote datacenter confirmed."},
	{FederationPath, "gauge", "path", "datacenter", "How this server reaches a remote datacenter: 0 not at all, 1 direct, 2 link, 3 relayed, 4 forwarded."},
	{FederationPrimary, "gauge", "bool", "datacenter", "1 for the datacenter that is the primary for this server."},
	{FederationProblems, "gauge", "problems", "", "Problems between datacenters that this server has found, those of its links included."},
	{FederationRTT, "gauge", "s", "datacenter", "Round trip to a remote datacenter, as its link measures or gossip estimates it."},
	{FederationUp, "gauge", "bool", "datacenter", "1 while the names of a remote datacenter are current at this server."},
	{GossipKeys, "gauge", "keys", "network",
		"Gossip keys that this agent accepts; 0 means that gossip is not encrypted, more than one that a key rotation is in progress."},
	{HealthNotFound, "counter", "queries", "", "Health queries for a service that has no instances."},
	{HealthQuery, "counter", "queries", "service", "Health reads by service. Names beyond 512 count as _other, or replace one idle for an hour."},
	{HostCPUIdle, "gauge", "%", "cpu", "Percentage of CPU time spent idle."},
	{HostCPUWait, "gauge", "%", "cpu", "Percentage of CPU time spent waiting for I/O."},
	{HostCPUSystem, "gauge", "%", "cpu", "Percentage of CPU time spent in the kernel."},
	{HostCPUBusy, "gauge", "%", "cpu", "CPU utilization since the last sample; requires telemetry.enable_host_metrics."},
	{HostCPUUser, "gauge", "%", "cpu", "Percentage of CPU time spent in user space."},
	{HostDiskFree, "gauge", "bytes", "path", "Free space on the data directory's file system."},
	{HostDiskInodes, "gauge", "%", "path", "Percentage of inodes used on the data directory's file system."},
	{HostDiskSize, "gauge", "bytes", "path", "Size of the data directory's file system."},
	{HostDiskUsed, "gauge", "bytes", "path", "Used space on the data directory's file system."},
	{HostDiskPercent, "gauge", "%", "path", "Percentage of space used on the data directory's file system."},
	{HostMemoryAvailable, "gauge", "bytes", "", "Memory available to programs without swapping."},
	{HostMemoryFree, "gauge", "bytes", "", "Unused host memory."},
	{HostMemoryTotal, "gauge", "bytes", "", "Total host memory."},
	{HostMemoryUsed, "gauge", "bytes", "", "Host memory in use, excluding buffers and cache."},
	{HostUptime, "gauge", "s", "", "Time since the machine started."},
	{KVApply, "timer", "ms", "", "Duration of KV writes."},
	{LogDropped, "counter", "lines", "", "Log lines dropped because they could not be written fast enough."},
	{MembersClients, "gauge", "agents", "datacenter", "Live client agents in the datacenter."},
	{MembersServers, "gauge", "agents", "datacenter", "Live servers in the datacenter."},
	{MeshCanSign, "gauge", "", "",
		"1 if this server can sign leaf certificates and its last attempt succeeded, otherwise 0; reported once the CA exists."},
	{MeshCertExpiry, "gauge", "s", "kind,name",
		"Time until a mesh certificate expires. Servers report roots and intermediates; " +
			"agents report the service and agent certificates they hold. Beyond 256 names, (other) reports the earliest expiry."},
	{MeshCertLifetime, "gauge", "s", "kind,name", "Total validity period of a mesh certificate."},
	{MeshConnect, "timer", "ms", "side,source,destination", "Time from accepting a connection until it is ready to carry data."},
	{MeshConnections, "counter", "connections", "side,source,destination", "Connections that the built-in proxy has set up."},
	{MeshErrors, "counter", "connections", "side,source,destination,reason", "Connections that the built-in proxy has refused or closed."},
	{MeshLastResort, "counter", "connections", "service",
		"Connections that the built-in proxy has made while the LastResort of a traffic policy allowed failing instances."},
	{MeshOpen, "gauge", "connections", "side,source,destination", "Open connections of the built-in proxy."},
	{MeshReceived, "counter", "bytes", "side,source,destination", "Bytes that local applications have received through the proxy."},
	{MeshSent, "counter", "bytes", "side,source,destination", "Bytes that local applications have sent through the proxy."},
	{MeshTrial, "counter", "connections", "source,destination", "Denied connections that a trial of intentions has let through."},
	{QueryApply, "timer", "ms", "", "Duration of prepared query writes."},
	{QueryExecute, "timer", "ms", "", "Time taken to execute prepared queries."},
	{QueryExecuteRemote, "timer", "ms", "", "Time taken to execute prepared queries on behalf of other datacenters."},
	{QueryExplain, "timer", "ms", "", "Time taken to explain prepared queries."},
	{RaftAppliedIndex, "gauge", "index", "", "Index of the last log entry applied to this server's state."},
	{RaftDiskHung, "gauge", "bool", "",
		"1 while raft log writes are stalled on the disk, which keeps this server from participating in the cluster."},
	{RaftDiskWrite, "timer", "ms", "", "Time taken to write and sync raft log entries."},
	{RaftLastIndex, "gauge", "index", "", "Index of the last entry in this server's log."},
	{RaftPeers, "gauge", "servers", "", "Servers in raft's configuration."},
	{RPCAcceptConn, "counter", "connections", "", "Connections accepted on the server port."},
	{RPCConsistentRead, "timer", "ms", "", "Time taken to confirm leadership for a consistent read."},
	{RPCCrossDC, "counter", "requests", "datacenter", "Requests from this agent to other datacenters."},
	{RPCQueriesBlocking, "gauge", "queries", "", "Blocking queries currently waiting."},
	{RPCQuery, "counter", "requests", "", "Read operations that this server performed."},
	{RPCRaftHandoff, "counter", "connections", "", "Raft connections accepted on the server port."},
	{RPCLimitExceeded, "counter", "requests", "limit_type,op,mode", "Requests above limits.request_limits, by operation, limit and mode."},
	{RPCLimitLogDropped, "counter", "lines", "", "Rate limit log lines suppressed because there were too many."},
	{RPCRepliesBytes, "gauge", "bytes", "", "Memory reserved for the large replies that are in progress."},
	{RPCRepliesWaiting, "gauge", "requests", "", "Requests that wait for memory for a large reply."},
	{RPCTooLarge, "counter", "requests", "", "Requests and replies that this agent refused for their size."},
	{RPCRequest, "counter", "requests", "", "Operations that this server performed."},
	{RPCRequestError, "counter", "requests", "", "Operations that failed on this server."},
	{RPCServerCall, "timer", "ms", "method,request_type,rpc_type,errored,leader",
		"Duration of operations on this server; blocking queries include their wait."},
	{RuntimeAlloc, "gauge", "bytes", "", "Bytes in use on the heap."},
	{RuntimeFrees, "gauge", "objects", "", "Objects freed since startup."},
	{RuntimeGCPause, "timer", "ns", "", "Duration of garbage collection pauses."},
	{RuntimeObjects, "gauge", "objects", "", "Objects on the heap."},
	{RuntimeMallocs, "gauge", "objects", "", "Objects allocated since startup."},
	{RuntimeGoroutines, "gauge", "goroutines", "", "Current number of goroutines."},
	{RuntimeWaitMedian, "gauge", "ns", "", "Median time that runnable goroutines waited for a processor, since the last reading."},
	{RuntimeWaitP99, "gauge", "ns", "",
		"99th percentile of the time that runnable goroutines waited for a processor, since the last reading."},
	{RuntimeSys, "gauge", "bytes", "", "Memory obtained from the system."},
	{RuntimeGCTotal, "gauge", "ns", "", "Total duration of garbage collection pauses."},
	{RuntimeGCRuns, "gauge", "runs", "", "Garbage collections since startup."},
	{ServerIsLeader, "gauge", "bool", "", "1 on the leader, 0 on other servers."},
	{ServerLeaderKnown, "gauge", "bool", "", "1 while this server knows the leader, 0 while it does not."},
	{SessionApply, "timer", "ms", "", "Time taken to create or destroy sessions."},
	{SessionRenew, "timer", "ms", "", "Time taken to renew sessions."},
	{SessionActive, "gauge", "sessions", "", "Sessions with a TTL that the leader is tracking; 0 on other servers."},
	{SessionInvalidate, "timer", "ms", "", "Time taken to destroy expired sessions."},
	{SetupFault, "gauge", "bool", "code", "1 for each fault that this agent has found in the set-up of its cluster or federation."},
	{DisconnectedAgents, "gauge", "agents", "datacenter", "Live client agents that are connected to no server; 0 on servers that do not lead."},
	{DisconnectedAgent, "gauge", "bool", "datacenter,node", "1 for each of the first 100 of these agents. Only the leader reports it."},
	{StaleNodes, "gauge", "nodes", "", "Nodes that miss their heartbeats, such as Kubernetes clusters; 0 on servers that do not lead."},
	{SnapshotsAge, "gauge", "s", "", "Age of this server's newest automatic backup or, without one, of the process. Absent if backups are off."},
	{SnapshotsFailing, "gauge", "bool", "", "1 if the latest automatic backup could not be saved, or snapshots.command did not copy it."},
	{SnapshotsInterval, "gauge", "s", "", "The value of snapshots.interval."},
	{SourceAge, "gauge", "s", "source", "Time since a source, such as containers, was last compared with its entries."},
	{SourceEntries, "gauge", "entries", "source", "Entries that a source wanted at its last comparison."},
	{SourceFailures, "counter", "comparisons", "source", "Comparisons that failed, because a source or its entries could not be read."},
	{SourceProblems, "gauge", "objects", "source", "Objects of a source that are invalid or were refused; consul doctor names them."},
	{SourceRemoved, "counter", "entries", "source", "Entries that were removed for a source."},
	{SourceUp, "gauge", "bool", "source", "1 if the last comparison of a source with its entries succeeded."},
	{SourceWritten, "counter", "entries", "source", "Entries that were written for a source."},
	{StateBillable, "gauge", "instances", "datacenter", "Service instances in the catalog, excluding servers and proxies."},
	{StateConfigEntries, "gauge", "entries", "datacenter,kind", "Config entries by kind."},
	{StateConnect, "gauge", "instances", "datacenter,kind", "Service mesh instances by kind."},
	{StateDiffering, "gauge", "servers", "",
		"Servers whose state differed from the others when the leader last compared them; 0 on other servers."},
	{HealthInstances, "gauge", "instances", "datacenter,service,status",
		"Instances of a service by status: passing, warning, critical or maintenance. Only the leader reports it, for up to 2,500 services."},
	{HealthOmitted, "gauge", "services", "datacenter", "Services beyond that limit. Failing services are the last to be omitted."},
	{MassRemoved, "gauge", "names", "datacenter,kind",
		"Names that are still missing after a mass removal, by kind: services or records. It is 0 on other servers than the leader."},
	{DrainsActive, "gauge", "drains", "datacenter", "Active drains of the datacenter."},
	{DrainsNextEnd, "gauge", "s", "datacenter", "Time until the next drain ends; absent without an active drain."},
	{StateKeys, "gauge", "keys", "datacenter", "Keys in the key/value store."},
	{StateNodes, "gauge", "nodes", "datacenter", "Nodes in the catalog."},
	{StateServiceInstance, "gauge", "instances", "datacenter", "Service instances in the catalog."},
	{StateServices, "gauge", "services", "datacenter", "Service names in the catalog."},
	{SeriesRefused, "gauge", "attempts", "", "New series that were rejected because there were too many."},
	{TxnApply, "timer", "ms", "", "Duration of write transactions."},
	{TxnRead, "timer", "ms", "", "Duration of read-only transactions."},
	{Version, "gauge", "", "version,pre_release", "Always 1, with the version as a label."},
}...)

// Definitions returns all of this program's metrics. The list must not be changed.
func Definitions() []Definition { return definitions }

// OfProcess returns the metrics that Prometheus expects of every process.
func OfProcess() []Definition { return processDefinitions }

// helpOf returns the help text for an unprefixed metric name, or the name if it is unknown.
func helpOf(name string) string {
	if d, known := Defined(name); known {
		return d.Help
	}
	return name
}
