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

// replicated are the kinds of replicated data.
var replicated = []string{"config-entries", "acl-policies", "acl-roles", "acl-tokens"}

// Replication returns the name of a metric about one kind of replicated data.
func Replication(what, figure string) string { return "leader.replication." + what + "." + figure }

// Replicated returns the kinds of replicated data, as spelled in metric names.
func Replicated() []string { return slices.Clone(replicated) }

func replications() (all []Definition) {
	for _, what := range replicated {
		all = append(all,
			Definition{Replication(what, ReplicationStatus), "gauge", "bool", "", "1 while replication from the primary datacenter works; 0 on servers that are not leader of a secondary datacenter."},
			Definition{Replication(what, ReplicationIndex), "gauge", "index", "", "Index in the primary datacenter up to which data is replicated."},
			Definition{Replication(what, ReplicationLag), "gauge", "s", "", "Time for which replication from the primary datacenter has failed; 0 while it works."})
	}
	return all
}

// definitions are all of this program's metrics, sorted.
var definitions = append(replications(), []Definition{
	{ACLResolve, "timer", "ms", "", "How long it took to resolve tokens for other agents."},
	{ACLMethodDelete, "timer", "ms", "", "How long deletions of auth methods took."},
	{ACLMethodUpsert, "timer", "ms", "", "How long writes of auth methods took."},
	{ACLBindingDelete, "timer", "ms", "", "How long deletions of binding rules took."},
	{ACLBindingUpsert, "timer", "ms", "", "How long writes of binding rules took."},
	{ACLLogin, "timer", "ms", "", "How long logins with auth methods took."},
	{ACLLogout, "timer", "ms", "", "How long logouts took."},
	{ACLPolicyDelete, "timer", "ms", "", "How long deletions of policies took."},
	{ACLPolicyUpsert, "timer", "ms", "", "How long writes of policies took."},
	{ACLRoleDelete, "timer", "ms", "", "How long deletions of roles took."},
	{ACLRoleUpsert, "timer", "ms", "", "How long writes of roles took."},
	{ACLTokenClone, "timer", "ms", "", "How long copies of tokens took."},
	{ACLTokenDelete, "timer", "ms", "", "How long deletions of tokens took."},
	{ACLTokenUpsert, "timer", "ms", "", "How long writes of tokens took."},
	{ACLWouldDeny, "counter", "requests", "permission", "Requests that the default policy deny would refuse or filter, while it is allow."},
	{TLSExpiry, "gauge", "s", "listener", "Time until this agent's certificate ends, by its part of the tls block."},
	{APIHTTP, "timer", "ms", "method,path", "How long HTTP requests took, by method and path; blocking queries include their wait."},
	{AuditDropped, "counter", "lines", "", "Lines of the audit log that could not be written fast enough."},
	{AutopilotTolerance, "gauge", "servers", "", "Voters that may fail before the quorum is lost; on the leader only."},
	{AutopilotHealthy, "gauge", "bool", "", "1 if autopilot finds all servers healthy, 0 if not; on the leader only."},
	{CatalogDeregister, "timer", "ms", "", "How long deregistrations from the catalog took."},
	{CatalogRegister, "timer", "ms", "", "How long registrations in the catalog took."},
	{CatalogNotFound, "counter", "queries", "", "Catalog reads of a service without an instance."},
	{CatalogQuery, "counter", "queries", "service", "Catalog reads by service; those beyond the first 512 names count as _other."},
	{ClientRPC, "counter", "requests", "", "Requests of a client agent to servers."},
	{ClientRPCExceeded, "counter", "requests", "", "Requests of this agent to servers that were not sent because of limits.rpc_rate."},
	{ClientRPCFailed, "counter", "requests", "", "Requests of a client agent to servers that failed."},
	{DNSDataAge, "gauge", "s", "datacenter", "How long the names of a datacenter have been stale, by datacenter; 0 while changes arrive."},
	{DNSDomainQuery, "timer", "ms", "type", "How long DNS queries took, by query type."},
	{DNSDropped, "counter", "queries", "", "DNS messages not answered because too many were in progress."},
	{DNSLatency, "histogram", "s", "path", "How long DNS queries took from the request to the reply, by path: fast (prepared answers) or full."},
	{DNSLimited, "counter", "replies", "", "DNS replies truncated or not sent because too many went to one network."},
	{DNSObserved, "counter", "exchanges", "to,outcome", "DNS queries for dnstap or the query log, by destination and outcome: written or dropped."},
	{DNSPTRQuery, "timer", "ms", "", "How long reverse DNS queries took."},
	{DNSRecursorHits, "counter", "queries", "", "DNS queries for recursors that were answered from the cache."},
	{DNSRecursorFailed, "counter", "queries", "", "DNS queries that no recursor answered."},
	{DNSRecursorQuery, "timer", "ms", "", "How long DNS queries took that recursors answered."},
	{DNSResponses, "counter", "replies", "rcode", "DNS replies by response code."},
	{DNSStale, "counter", "replies", "", "DNS replies from stale data."},
	{DNSTopQuestions, "gauge", "questions/s", "name,type", "Queries for the ten most frequent names in the last ten to twenty minutes, by name and type."},
	{DNSTransfers, "counter", "transfers", "outcome", "Zone transfers to secondaries and notifications of them, by outcome: full, incremental, refused, broken, told, untold."},
	{DNSTruncated, "counter", "replies", "", "DNS replies with records left out for size."},
	{DNSUnknownRefused, "counter", "queries", "", "DNS queries refused because their network had asked for too many different names that do not exist."},
	{GossipKeys, "gauge", "keys", "network", "Gossip keys that this agent accepts; 0 means that gossip is not encrypted, more than one that a change of keys is not complete."},
	{HealthNotFound, "counter", "queries", "", "Health reads of a service without an instance."},
	{HealthQuery, "counter", "queries", "service", "Health reads by service; those beyond the first 512 names count as _other."},
	{HostCPUIdle, "gauge", "%", "cpu", "Share of time that a processor was idle."},
	{HostCPUWait, "gauge", "%", "cpu", "Share of time that a processor waited for a disk."},
	{HostCPUSystem, "gauge", "%", "cpu", "Share of time that a processor ran the kernel."},
	{HostCPUBusy, "gauge", "%", "cpu", "Share of time that a processor was busy since the last reading; with telemetry.enable_host_metrics."},
	{HostCPUUser, "gauge", "%", "cpu", "Share of time that a processor ran programs."},
	{HostDiskFree, "gauge", "bytes", "path", "Free space on the file system of the data directory."},
	{HostDiskInodes, "gauge", "%", "path", "Share of the inodes that are used on the file system of the data directory."},
	{HostDiskSize, "gauge", "bytes", "path", "Size of the file system of the data directory."},
	{HostDiskUsed, "gauge", "bytes", "path", "Used space on the file system of the data directory."},
	{HostDiskPercent, "gauge", "%", "path", "Share of the space that is used on the file system of the data directory."},
	{HostMemoryAvailable, "gauge", "bytes", "", "Memory available to programs without swapping."},
	{HostMemoryFree, "gauge", "bytes", "", "Unused memory of the machine."},
	{HostMemoryTotal, "gauge", "bytes", "", "Memory of the machine."},
	{HostMemoryUsed, "gauge", "bytes", "", "Memory of the machine that is in use, without buffers and cache."},
	{HostUptime, "gauge", "s", "", "Time since the machine started."},
	{KVApply, "timer", "ms", "", "How long changes of keys took."},
	{LogDropped, "counter", "lines", "", "Log lines that could not be written fast enough."},
	{MembersClients, "gauge", "agents", "datacenter", "Living client agents in the datacenter."},
	{MembersServers, "gauge", "agents", "datacenter", "Living servers in the datacenter."},
	{MeshCanSign, "gauge", "", "", "1 if this server may sign leaves and its last attempt has succeeded, else 0; once the authority exists."},
	{MeshCertExpiry, "gauge", "s", "kind,name", "Time until a certificate of the mesh ends: root and intermediate on servers, service and agent where they are kept. Beyond 256 names, (other) has the first to end."},
	{MeshCertLifetime, "gauge", "s", "kind,name", "Whole lifetime of that certificate."},
	{MeshConnect, "timer", "ms", "side,source,destination", "Time from the accept of a connection until it carried data."},
	{MeshConnections, "counter", "connections", "side,source,destination", "Connections that the built-in proxy has set up."},
	{MeshErrors, "counter", "connections", "side,source,destination,reason", "Connections that the built-in proxy has refused or closed."},
	{MeshOpen, "gauge", "connections", "side,source,destination", "Open connections of the built-in proxy."},
	{MeshReceived, "counter", "bytes", "side,source,destination", "Bytes that programs of this machine have received through the proxy."},
	{MeshSent, "counter", "bytes", "side,source,destination", "Bytes that programs of this machine have sent through the proxy."},
	{QueryApply, "timer", "ms", "", "How long changes of prepared queries took."},
	{QueryExecute, "timer", "ms", "", "How long executions of prepared queries took."},
	{QueryExecuteRemote, "timer", "ms", "", "How long executions of prepared queries took that other datacenters asked for."},
	{QueryExplain, "timer", "ms", "", "How long explanations of prepared queries took."},
	{RaftAppliedIndex, "gauge", "index", "", "Index of the last log entry that is part of this server's state."},
	{RaftDiskHung, "gauge", "bool", "", "1 while the disk blocks writes of the log, so that this server does not take part in the cluster."},
	{RaftDiskWrite, "timer", "ms", "", "How long it took to write and sync entries of the log."},
	{RaftLastIndex, "gauge", "index", "", "Index of the last entry in this server's log."},
	{RaftPeers, "gauge", "servers", "", "Servers in raft's configuration."},
	{RPCAcceptConn, "counter", "connections", "", "Connections accepted on the server port."},
	{RPCConsistentRead, "timer", "ms", "", "How long it took to confirm for consistent reads that this server is still leader."},
	{RPCCrossDC, "counter", "requests", "datacenter", "Requests of this agent for other datacenters."},
	{RPCQueriesBlocking, "gauge", "queries", "", "Blocking queries that wait."},
	{RPCQuery, "counter", "requests", "", "Read operations that this server performed."},
	{RPCRaftHandoff, "counter", "connections", "", "Raft connections accepted on the server port."},
	{RPCLimitExceeded, "counter", "requests", "limit_type,op,mode", "Requests above limits.request_limits, by operation, limit and mode."},
	{RPCLimitLogDropped, "counter", "lines", "", "Log lines about such requests that were left out because there were too many."},
	{RPCRequest, "counter", "requests", "", "Operations that this server performed."},
	{RPCRequestError, "counter", "requests", "", "Operations of this server that failed."},
	{RPCServerCall, "timer", "ms", "method,request_type,rpc_type,errored,leader", "How long operations took on this server; blocking queries include their wait."},
	{RuntimeAlloc, "gauge", "bytes", "", "Bytes in use on the heap."},
	{RuntimeFrees, "gauge", "objects", "", "Objects freed since the start."},
	{RuntimeGCPause, "timer", "ns", "", "How long garbage collections stopped the program."},
	{RuntimeObjects, "gauge", "objects", "", "Objects on the heap."},
	{RuntimeMallocs, "gauge", "objects", "", "Objects allocated since the start."},
	{RuntimeGoroutines, "gauge", "goroutines", "", "Goroutines that exist."},
	{RuntimeWaitMedian, "gauge", "ns", "", "Median time that runnable goroutines waited for a processor, since the last reading."},
	{RuntimeWaitP99, "gauge", "ns", "", "99th percentile of the same time."},
	{RuntimeSys, "gauge", "bytes", "", "Memory obtained from the system."},
	{RuntimeGCTotal, "gauge", "ns", "", "Total time for which garbage collections stopped the program."},
	{RuntimeGCRuns, "gauge", "runs", "", "Garbage collections since the start."},
	{ServerIsLeader, "gauge", "bool", "", "1 on the leader, 0 on other servers."},
	{ServerLeaderKnown, "gauge", "bool", "", "1 while this server knows the leader, 0 while it does not."},
	{SessionApply, "timer", "ms", "", "How long it took to create or destroy sessions."},
	{SessionRenew, "timer", "ms", "", "How long renewals of sessions took."},
	{SessionActive, "gauge", "sessions", "", "Sessions with a TTL that the leader watches; 0 on other servers."},
	{SessionInvalidate, "timer", "ms", "", "How long it took to destroy expired sessions."},
	{StateBillable, "gauge", "instances", "datacenter", "Service instances in the catalog, without servers and proxies."},
	{StateConfigEntries, "gauge", "entries", "datacenter,kind", "Config entries by kind."},
	{StateConnect, "gauge", "instances", "datacenter,kind", "Service instances of the mesh by kind."},
	{StateDiffering, "gauge", "servers", "", "Servers whose state differed from the others when the leader last compared them; 0 on other servers."},
	{StateKeys, "gauge", "keys", "datacenter", "Keys in the key/value store."},
	{StateNodes, "gauge", "nodes", "datacenter", "Nodes in the catalog."},
	{StateServiceInstance, "gauge", "instances", "datacenter", "Service instances in the catalog."},
	{StateServices, "gauge", "services", "datacenter", "Service names in the catalog."},
	{SeriesRefused, "gauge", "attempts", "", "New series that were rejected because there were too many."},
	{TxnApply, "timer", "ms", "", "How long transactions with changes took."},
	{TxnRead, "timer", "ms", "", "How long transactions without changes took."},
	{Version, "gauge", "", "version,pre_release", "1, with the version as a label."},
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
