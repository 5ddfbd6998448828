package configs

import (
	"time"

	"consul.internal/catalog"
	"consul.internal/checks"
	"consul.internal/definition"
)

// file is the decoded form of one configuration source. A nil field means that the source
// does not set the key. Fields use these struct tags:
//
//	hcl     the key's name, followed by any aliases
//	doc     a one-line description for users
//	reload  "yes" if a change takes effect without a restart
//	later   the unimplemented feature that the key belongs to; the key is accepted
//	        with a warning. On a block, the tag applies to all nested keys.
type file struct {
	// Identity and role.
	Datacenter            *string           `hcl:"datacenter" doc:"name of this datacenter: lower case letters, digits, - and _"`
	PrimaryDatacenter     *string           `hcl:"primary_datacenter" doc:"datacenter that owns ACLs and config entries; default is this one"`
	NodeName              *string           `hcl:"node_name,node" doc:"name of this node; default is the host name"`
	NodeID                *string           `hcl:"node_id" doc:"UUID of this node; default is a random one kept in the data directory"`
	NodeMeta              map[string]string `hcl:"node_meta" reload:"yes" doc:"key and value pairs shown with this node, 64 at most"`
	DisableHostNodeID     *bool             `hcl:"disable_host_node_id" doc:"do not derive the node ID from the machine"`
	Domain                *string           `hcl:"domain" doc:"DNS domain that this agent answers"`
	AltDomain             *string           `hcl:"alt_domain" doc:"second DNS domain that this agent answers"`
	DataDir               *string           `hcl:"data_dir" doc:"directory for everything that must survive a restart"`
	PidFile               *string           `hcl:"pid_file" doc:"file to write the process ID to"`
	Server                *bool             `hcl:"server" doc:"run as a server"`
	Bootstrap             *bool             `hcl:"bootstrap" doc:"let this server alone start the cluster"`
	BootstrapExpect       *int              `hcl:"bootstrap_expect" doc:"number of servers that start the cluster together"`
	Restore               *string           `hcl:"restore" doc:"archive of consul snapshot save with which a new cluster begins; ignored by a server that has data or joins a cluster"`
	ReadReplica           *bool             `hcl:"read_replica,non_voting_server" doc:"server without a vote"`
	ServerRejoinAgeMax    *time.Duration    `hcl:"server_rejoin_age_max" doc:"longest absence after which a server may come back"`
	RaftProtocol          *int              `hcl:"raft_protocol" doc:"version of the raft protocol; 3 is the only one"`
	Protocol              *int              `hcl:"protocol" doc:"version of the gossip protocol; 2 or 3"`
	RaftSnapshotThreshold *int              `hcl:"raft_snapshot_threshold" doc:"log entries after which a snapshot is taken"`
	RaftSnapshotInterval  *time.Duration    `hcl:"raft_snapshot_interval" doc:"how often to check whether a snapshot is due"`
	RaftTrailingLogs      *int              `hcl:"raft_trailing_logs" doc:"log entries kept behind a snapshot"`
	RaftLogStore          raftLogStoreFile  `hcl:"raft_logstore" later:"never" doc:"no effect: there is one log store, and it checks what it reads"`
	Performance           performanceFile   `hcl:"performance" doc:"timing of raft and of leaving"`
	Limits                limitsFile        `hcl:"limits" doc:"limits on requests and connections"`

	// Addresses.
	BindAddr          *string        `hcl:"bind_addr" doc:"address for traffic between agents; may be a go-sockaddr template"`
	ClientAddr        *string        `hcl:"client_addr" doc:"addresses for DNS and HTTP, separated by spaces; may be a go-sockaddr template"`
	AdvertiseAddr     *string        `hcl:"advertise_addr" doc:"address that other agents of the datacenter reach this one by"`
	AdvertiseAddrIPv4 *string        `hcl:"advertise_addr_ipv4" doc:"the same, IPv4"`
	AdvertiseAddrIPv6 *string        `hcl:"advertise_addr_ipv6" doc:"the same, IPv6"`
	AdvertiseWAN      *string        `hcl:"advertise_addr_wan" doc:"address that servers of other datacenters reach this one by"`
	AdvertiseWANIPv4  *string        `hcl:"advertise_addr_wan_ipv4" doc:"the same, IPv4"`
	AdvertiseWANIPv6  *string        `hcl:"advertise_addr_wan_ipv6" doc:"the same, IPv6"`
	SerfLAN           *string        `hcl:"serf_lan" doc:"address for gossip inside the datacenter; default is bind_addr"`
	SerfWAN           *string        `hcl:"serf_wan" doc:"address for gossip between datacenters; default is bind_addr"`
	SerfLANCIDRs      []string       `hcl:"serf_lan_allowed_cidrs" doc:"networks that may gossip inside the datacenter"`
	SerfWANCIDRs      []string       `hcl:"serf_wan_allowed_cidrs" doc:"networks that may gossip between datacenters"`
	Addresses         addressesFile  `hcl:"addresses" doc:"addresses of single services, instead of client_addr"`
	Ports             portsFile      `hcl:"ports" doc:"port numbers; -1 turns a service off"`
	UnixSockets       unixSocketFile `hcl:"unix_sockets" doc:"owner and mode of unix sockets"`
	TranslateWANAddrs *bool          `hcl:"translate_wan_addrs" doc:"give WAN addresses to clients of other datacenters"`

	// DNS.
	DNS                dnsFile        `hcl:"dns_config" reload:"yes" doc:"how DNS answers"`
	Recursors          []string       `hcl:"recursors" reload:"yes" doc:"DNS servers asked for names outside of the domain: IP addresses, with a port if it is not 53"`
	DiscoveryMaxStale  *time.Duration `hcl:"discovery_max_stale" reload:"yes" doc:"age up to which discovery over HTTP may be answered by any server"`
	UseStreaming       *bool          `hcl:"use_streaming_backend" always:"true" doc:"no effect: views are always pushed"`
	DefaultQueryTime   *time.Duration `hcl:"default_query_time" doc:"how long a blocking query waits if it names no time"`
	MaxQueryTime       *time.Duration `hcl:"max_query_time" doc:"how long a blocking query may wait"`
	EnableCentralConf  *bool          `hcl:"enable_central_service_config" always:"true" doc:"no effect: always on"`
	DisableCoordinates *bool          `hcl:"disable_coordinates" doc:"do not send network coordinates"`

	// Services and checks.
	Services                []definition.Service `hcl:"services,service" reload:"yes" doc:"services of this machine"`
	Checks                  []checks.Definition  `hcl:"checks,check" reload:"yes" doc:"checks of this node or of a service (service_id)"`
	Watches                 []watchFile          `hcl:"watches,watch" reload:"yes" doc:"queries whose change starts a handler"`
	EnableScriptChecks      *bool                `hcl:"enable_script_checks" doc:"allow script checks, also such as come over HTTP: a remote shell without ACLs"`
	EnableLocalScriptChecks *bool                `hcl:"enable_local_script_checks" doc:"allow script checks of configuration files only"`
	EnableAgentTLSForChecks *bool                `hcl:"enable_agent_tls_for_checks" doc:"checks over TLS present the certificate of tls.internal_rpc (or tls.defaults) and trust its authorities"`
	CheckUpdateInterval     *time.Duration       `hcl:"check_update_interval" doc:"how often a new output is sent to the servers while the state is unchanged"`
	CheckOutputMaxSize      *int                 `hcl:"check_output_max_size" doc:"bytes of check output that are kept"`
	DiscardCheckOutput      *bool                `hcl:"discard_check_output" reload:"yes" doc:"keep no check output at all"`

	// Joining and leaving.
	RetryJoin            []string          `hcl:"retry_join" doc:"agents to join, tried until one answers: addresses, host names, templates or provider=... of a cloud"`
	RetryInterval        *time.Duration    `hcl:"retry_interval" doc:"pause between attempts to join"`
	RetryMax             *int              `hcl:"retry_max" doc:"attempts to join before giving up; 0 never gives up"`
	RetryJoinWAN         []string          `hcl:"retry_join_wan" doc:"servers of other datacenters to join, tried until one answers"`
	RetryIntervalWAN     *time.Duration    `hcl:"retry_interval_wan" doc:"pause between attempts to join over the WAN"`
	RetryMaxWAN          *int              `hcl:"retry_max_wan" doc:"attempts to join over the WAN before giving up; 0 never gives up"`
	RejoinAfterLeave     *bool             `hcl:"rejoin_after_leave" doc:"join the former cluster again after a leave"`
	LeaveOnTerm          *bool             `hcl:"leave_on_terminate" doc:"leave gracefully on SIGTERM; default is true for clients, false for servers"`
	SkipLeaveOnInt       *bool             `hcl:"skip_leave_on_interrupt" doc:"do not leave on SIGINT; default is false for clients, true for servers"`
	ReconnectTimeout     *time.Duration    `hcl:"reconnect_timeout" doc:"how long a failed node is remembered"`
	ReconnectTimeoutWAN  *time.Duration    `hcl:"reconnect_timeout_wan" doc:"how long a failed server of another datacenter is remembered"`
	AdvertiseReconnect   *time.Duration    `hcl:"advertise_reconnect_timeout" doc:"client: how long other agents remember this node after it failed, instead of their reconnect_timeout"`
	EncryptKey           *string           `hcl:"encrypt" doc:"gossip key, base64 of 16, 24 or 32 bytes"`
	EncryptVerifyIn      *bool             `hcl:"encrypt_verify_incoming" reload:"yes" doc:"refuse unencrypted gossip"`
	EncryptVerifyOut     *bool             `hcl:"encrypt_verify_outgoing" reload:"yes" doc:"send encrypted gossip only"`
	DisableKeyringFile   *bool             `hcl:"disable_keyring_file" doc:"keep gossip keys in memory only"`
	GossipLAN            gossipFile        `hcl:"gossip_lan" doc:"timing of gossip inside the datacenter"`
	GossipWAN            gossipFile        `hcl:"gossip_wan" doc:"timing of gossip between datacenters"`
	Federation           federationFile    `hcl:"federation" doc:"names of other datacenters that this agent subscribes to"`
	Autopilot            autopilotFile     `hcl:"autopilot" doc:"promotion and removal of servers, until consul operator autopilot set-config is used"`
	PrimaryGateways      []string          `hcl:"primary_gateways" later:"mesh" doc:"mesh gateways of the primary datacenter"`
	PrimaryGatewaysEvery *time.Duration    `hcl:"primary_gateways_interval" later:"mesh" doc:"pause between attempts to reach them"`
	Segment              *string           `hcl:"segment" later:"enterprise" doc:"network segment of this agent"`
	Segments             []segmentFile     `hcl:"segments" later:"enterprise" doc:"network segments of a server"`
	Partition            *string           `hcl:"partition" later:"enterprise" doc:"admin partition of this agent"`
	Locality             *catalog.Locality `hcl:"locality" doc:"region and zone of this agent; shown with the node"`
	Cache                cacheFile         `hcl:"cache" later:"never" doc:"no effect: answers come from views"`
	RPC                  rpcFile           `hcl:"rpc" doc:"streaming between agents"`
	SessionTTLMin        *time.Duration    `hcl:"session_ttl_min" doc:"server: shortest time to live of new sessions; 1s or more"`
	DisableRemoteExec    *bool             `hcl:"disable_remote_exec" doc:"refuse consul exec on this node"`
	Telemetry            telemetryFile     `hcl:"telemetry" doc:"metrics"`
	HTTP                 httpFile          `hcl:"http_config" doc:"the HTTP interface"`
	UI                   uiFile            `hcl:"ui_config" doc:"the web interface"`
	LogLevel             *string           `hcl:"log_level" reload:"yes" doc:"TRACE, DEBUG, INFO, WARN or ERROR"`
	LogJSON              *bool             `hcl:"log_json" doc:"log in JSON"`
	LogFile              *string           `hcl:"log_file" doc:"file (or directory, with a slash at the end) to log to as well"`
	LogRotateDuration    *time.Duration    `hcl:"log_rotate_duration" doc:"age at which the log file is rotated"`
	LogRotateBytes       *int              `hcl:"log_rotate_bytes" doc:"size at which the log file is rotated; 0 is no limit"`
	LogRotateMaxFiles    *int              `hcl:"log_rotate_max_files" doc:"old log files kept; 0 keeps all, -1 none"`
	EnableSyslog         *bool             `hcl:"enable_syslog" doc:"log to syslog as well"`
	SyslogFacility       *string           `hcl:"syslog_facility" doc:"facility for syslog"`
	EnableDebug          *bool             `hcl:"enable_debug" doc:"offer profiles under /debug/pprof"`
	DisableUpdateCheck   *bool             `hcl:"disable_update_check" always:"any" doc:"no effect: nothing is ever asked"`
	DisableAnonSignature *bool             `hcl:"disable_anonymous_signature" always:"any" doc:"no effect: nothing is ever asked"`
	Version              *string           `hcl:"version" later:"never" doc:"no effect: the agent states its own version"`
	DisableCharFilter    *bool             `hcl:"disable_http_unprintable_char_filter" always:"true" doc:"no effect: paths may have any character; names with control characters are refused where they are registered"`
	ACL                  aclFile           `hcl:"acl" doc:"access control"`
	TLS                  tlsFile           `hcl:"tls" doc:"certificates, keys and what is verified"`
	ServerName           *string           `hcl:"server_name" doc:"name that checks with enable_agent_tls_for_checks expect in certificates, unless they name another; default is the host that they ask"`
	AutoEncrypt          autoEncryptFile   `hcl:"auto_encrypt" doc:"certificates for clients, given out by servers"`
	AutoConfig           autoConfigFile    `hcl:"auto_config" later:"mesh" doc:"first configuration for clients, given out by servers"`
	AutoReloadConfig     *bool             `hcl:"auto_reload_config" doc:"reload when a configuration file changes"`
	Connect              connectFile       `hcl:"connect" doc:"the service mesh"`
	ConfigEntries        configEntryFile   `hcl:"config_entries" doc:"config entries to create on first start"`
	DefaultIntention     *string           `hcl:"default_intention_policy" doc:"allow or deny connections to which no intention applies; default is that of the servers, else acl.default_policy"`
	Peering              peeringFile       `hcl:"peering" later:"mesh" doc:"cluster peering"`
	XDS                  xdsFile           `hcl:"xds" later:"mesh" doc:"streams to proxies"`
	Cloud                cloudFile         `hcl:"cloud" later:"never" doc:"the reference vendor's hosted service"`
	LicensePath          *string           `hcl:"license_path" later:"enterprise" doc:"license file of the reference"`
	Audit                auditFile         `hcl:"audit" doc:"audit log of requests over HTTP"`
	Reporting            map[string]any    `hcl:"reporting" later:"enterprise" doc:"license reports"`
	RaftBoltDB           map[string]any    `hcl:"raft_boltdb" later:"never" doc:"no effect: the log is not kept in BoltDB"`
	SnapshotAgent        map[string]any    `hcl:"snapshot_agent" later:"enterprise" doc:"snapshots by schedule"`
	NoKeyValidation      *bool             `hcl:"disable_kv_key_validation" always:"any" doc:"no effect: all keys are accepted as they are"`
	Experiments          []string          `hcl:"experiments" later:"never" doc:"experiments of the reference"`

	_ struct{} `hcl:"retry_join_ec2" removed:"name addresses in retry_join, or a provider=... of the cloud"`
	_ struct{} `hcl:"retry_join_gce" removed:"name addresses in retry_join, or a provider=... of the cloud"`
	_ struct{} `hcl:"retry_join_azure" removed:"name addresses in retry_join, or a provider=... of the cloud"`
	_ struct{} `hcl:"advertise_addrs" removed:"use advertise_addr and advertise_addr_wan, and ports for the ports"`
}

type performanceFile struct {
	LeaveDrainTime       *time.Duration `hcl:"leave_drain_time" doc:"how long a leaving agent still answers"`
	RaftMultiplier       *int           `hcl:"raft_multiplier" doc:"scale of raft's timing, 1 (fast) to 10"`
	RPCHoldTimeout       *time.Duration `hcl:"rpc_hold_timeout" doc:"how long a request waits for a leader"`
	GRPCKeepaliveEvery   *time.Duration `hcl:"grpc_keepalive_interval" later:"never" doc:"no effect: connections in use are watched more closely than this"`
	GRPCKeepaliveTimeout *time.Duration `hcl:"grpc_keepalive_timeout" later:"never" doc:"no effect, as grpc_keepalive_interval"`
}
