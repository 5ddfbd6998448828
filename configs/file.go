package configs

import (
	"time"

	"consul.internal/model/catalog"
	"consul.internal/model/definition"
)

// file is the decoded form of one configuration source. A nil field means that the source
// does not set the key. Fields use these struct tags:
//
//	hcl     the key's name, followed by any aliases
//	doc     a one-line description for users
//	ignored instead of doc, why the key changes nothing; the key is accepted with a warning
//	always  with ignored, the value that gets no warning because it is in force: "true", "any" or "none"
//	reload  "yes" if a change takes effect without a restart
//	merge   "replace" on a list that a later source replaces instead of extending it
//	later   the unimplemented feature that the key belongs to; the key is accepted
//	        with a warning. On a block, the tag applies to all nested keys.
type file struct {
	// Identity and role.
	Datacenter            *string           `hcl:"datacenter" doc:"name of this datacenter: lowercase letters, digits, - and _"`
	FormerDatacenter      *string           `hcl:"former_datacenter" doc:"the name that a server's data have, which permits a rename to datacenter"`
	PrimaryDatacenter     *string           `hcl:"primary_datacenter" doc:"datacenter that owns ACLs and config entries; default is this one"`
	NodeName              *string           `hcl:"node_name,node" doc:"name of this node; default is the host name"`
	NodeID                *string           `hcl:"node_id" doc:"UUID of this node; default is a random one kept in the data directory"`
	NodeMeta              map[string]string `hcl:"node_meta" reload:"yes" doc:"node metadata, up to 64 key/value pairs"`
	DisableHostNodeID     *bool             `hcl:"disable_host_node_id" doc:"accepted for compatibility; the node ID is never derived from the host"`
	Domain                *string           `hcl:"domain" doc:"DNS domain to serve"`
	AltDomain             *string           `hcl:"alt_domain" doc:"additional DNS domain to serve"`
	DataDir               *string           `hcl:"data_dir" doc:"directory for the agent's persistent state"`
	IdentityDir           *string           `hcl:"identity_dir" doc:"directory with the key, certificate and tokens of an enrolled machine"`
	PidFile               *string           `hcl:"pid_file" doc:"file to write the process ID to"`
	Server                *bool             `hcl:"server" doc:"run as a server"`
	Bootstrap             *bool             `hcl:"bootstrap" doc:"let this server bootstrap a cluster on its own"`
	BootstrapExpect       *int              `hcl:"bootstrap_expect" doc:"number of servers to wait for before bootstrapping the cluster"`
	Restore               *string           `hcl:"restore" doc:"snapshot file (from consul snapshot save) to bootstrap a new cluster from; ignored if the server has data or joins an existing cluster"`
	Snapshots             snapshotsFile     `hcl:"snapshots" doc:"servers only: automatic backups; they are on if this block or their default directory exists"`
	ReadReplica           *bool             `hcl:"read_replica,non_voting_server" doc:"run this server as a non-voter"`
	ServerRejoinAgeMax    *time.Duration    `hcl:"server_rejoin_age_max" doc:"downtime that gets a warning; if set, a server with other voters refuses to start"`
	RaftProtocol          *int              `hcl:"raft_protocol" doc:"raft protocol version; only 3 is supported"`
	Protocol              *int              `hcl:"protocol" doc:"gossip protocol version: 2 or 3"`
	RaftSnapshotThreshold *int              `hcl:"raft_snapshot_threshold" doc:"number of new log entries that triggers a snapshot"`
	RaftSnapshotInterval  *time.Duration    `hcl:"raft_snapshot_interval" doc:"how often to check whether a snapshot is due"`
	RaftTrailingLogs      *int              `hcl:"raft_trailing_logs" doc:"number of log entries to retain after a snapshot"`
	RaftPreVoteDisabled   *bool             `hcl:"raft_prevote_disabled" ignored:"servers always hold a pre-vote before an election"`
	RaftLogStore          raftLogStoreFile  `hcl:"raft_logstore" later:"never" ignored:"the raft log store is not configurable and always verifies what it reads"`
	Performance           performanceFile   `hcl:"performance" doc:"timing for raft, RPC and graceful leave"`
	Limits                limitsFile        `hcl:"limits" doc:"limits on requests and connections"`

	// Addresses.
	BindAddr          *string        `hcl:"bind_addr" doc:"address to bind for traffic between agents; may be a go-sockaddr template"`
	ClientAddr        *string        `hcl:"client_addr" doc:"space-separated listen addresses for DNS and HTTP; may be a go-sockaddr template"`
	AdvertiseAddr     *string        `hcl:"advertise_addr" doc:"address advertised to the other agents in the datacenter"`
	AdvertiseAddrIPv4 *string        `hcl:"advertise_addr_ipv4" doc:"IPv4 address advertised within the datacenter"`
	AdvertiseAddrIPv6 *string        `hcl:"advertise_addr_ipv6" doc:"IPv6 address advertised within the datacenter"`
	AdvertiseWAN      *string        `hcl:"advertise_addr_wan" doc:"address advertised to servers in other datacenters; may be a host name, and may have the port at which they reach the server port"`
	AdvertiseWANIPv4  *string        `hcl:"advertise_addr_wan_ipv4" doc:"IPv4 address advertised to other datacenters"`
	AdvertiseWANIPv6  *string        `hcl:"advertise_addr_wan_ipv6" doc:"IPv6 address advertised to other datacenters"`
	SerfLAN           *string        `hcl:"serf_lan" doc:"address to bind for LAN gossip; default is bind_addr"`
	SerfWAN           *string        `hcl:"serf_wan" doc:"address to bind for WAN gossip; default is bind_addr"`
	SerfLANCIDRs      []string       `hcl:"serf_lan_allowed_cidrs" doc:"networks (CIDR) allowed in the LAN pool"`
	SerfWANCIDRs      []string       `hcl:"serf_wan_allowed_cidrs" doc:"networks (CIDR) allowed in the WAN pool"`
	Addresses         addressesFile  `hcl:"addresses" doc:"listen addresses for individual protocols; these override client_addr"`
	Ports             portsFile      `hcl:"ports" doc:"port numbers; -1 disables a listener"`
	UnixSockets       unixSocketFile `hcl:"unix_sockets" doc:"ownership and permissions of Unix sockets"`
	TranslateWANAddrs *bool          `hcl:"translate_wan_addrs" doc:"return WAN addresses for nodes and services in remote datacenters"`

	TaggedAddresses map[string]string `hcl:"tagged_addresses" doc:"further addresses of this node, by tag; the advertised addresses keep their tags, such as lan and wan"`

	// DNS.
	DNS                dnsFile        `hcl:"dns_config" reload:"yes" doc:"DNS server settings"`
	Recursors          []string       `hcl:"recursors" reload:"yes" doc:"upstream DNS servers for names outside the domain: IP, IP:port, tls://IP#name or https://IP/path#name"`
	DiscoveryMaxStale  *time.Duration `hcl:"discovery_max_stale" reload:"yes" doc:"let any server answer HTTP discovery requests if its data is no staler than this"`
	UseStreaming       *bool          `hcl:"use_streaming_backend" always:"true" ignored:"servers always stream changes to agents"`
	DefaultQueryTime   *time.Duration `hcl:"default_query_time" doc:"how long a blocking query waits if the request has no wait parameter"`
	MaxQueryTime       *time.Duration `hcl:"max_query_time" doc:"maximum time a blocking query may wait"`
	EnableCentralConf  *bool          `hcl:"enable_central_service_config" always:"true" ignored:"always on"`
	DisableCoordinates *bool          `hcl:"disable_coordinates" doc:"do not send network coordinates"`

	// Services and checks.
	Services                []definition.Service `hcl:"services,service" reload:"yes" doc:"services to register on this node"`
	Checks                  []definition.Check   `hcl:"checks,check" reload:"yes" doc:"health checks for this node or, with service_id, for a service"`
	Watches                 []watchFile          `hcl:"watches,watch" reload:"yes" doc:"queries that invoke a handler when their result changes"`
	EnableScriptChecks      *bool                `hcl:"enable_script_checks" doc:"allow script checks, including those registered over HTTP; without ACLs, any API client can then run commands"`
	EnableLocalScriptChecks *bool                `hcl:"enable_local_script_checks" doc:"allow script checks, but only those defined in configuration files"`
	EnableAgentTLSForChecks *bool                `hcl:"enable_agent_tls_for_checks" doc:"make TLS checks use the certificate and CAs from tls.internal_rpc (or tls.defaults)"`
	CheckUpdateInterval     *time.Duration       `hcl:"check_update_interval" doc:"how often changed check output is sent to the servers while the status stays the same"`
	CheckOutputMaxSize      *int                 `hcl:"check_output_max_size" doc:"maximum output stored per check, in bytes"`
	DiscardCheckOutput      *bool                `hcl:"discard_check_output" reload:"yes" doc:"do not store check output"`

	// Joining and leaving.
	RetryJoin            []string            `hcl:"retry_join" doc:"agents to join, retried until one responds: addresses, host names, templates or cloud join strings (provider=...)"`
	RetryInterval        *time.Duration      `hcl:"retry_interval" doc:"maximum interval between join attempts"`
	RetryMax             *int                `hcl:"retry_max" doc:"give up joining after this many retry_interval periods; 0 retries forever"`
	RetryJoinWAN         []string            `hcl:"retry_join_wan" doc:"servers in other datacenters to join, retried until one responds"`
	RetryIntervalWAN     *time.Duration      `hcl:"retry_interval_wan" doc:"maximum interval between WAN join attempts"`
	RetryMaxWAN          *int                `hcl:"retry_max_wan" doc:"give up joining the WAN pool after this many retry_interval_wan periods; 0 retries forever"`
	RejoinAfterLeave     *bool               `hcl:"rejoin_after_leave" doc:"rejoin the previous cluster at startup, even after a graceful leave"`
	LeaveOnTerm          *bool               `hcl:"leave_on_terminate" doc:"leave gracefully on SIGTERM; default is true for clients, false for servers"`
	SkipLeaveOnInt       *bool               `hcl:"skip_leave_on_interrupt" doc:"do not leave on SIGINT; default is false for clients, true for servers"`
	ReconnectTimeout     *time.Duration      `hcl:"reconnect_timeout" doc:"how long a failed node is remembered"`
	ReconnectTimeoutWAN  *time.Duration      `hcl:"reconnect_timeout_wan" doc:"how long a failed server in a remote datacenter is remembered; without this key, 72 hours while that datacenter runs, and for ever while all of it is silent"`
	AdvertiseReconnect   *time.Duration      `hcl:"advertise_reconnect_timeout" doc:"client agents only: how long other agents remember this node after it fails; overrides their reconnect_timeout"`
	EncryptKey           *string             `hcl:"encrypt" doc:"gossip encryption key: 16, 24 or 32 bytes, base64-encoded"`
	EncryptVerifyIn      *bool               `hcl:"encrypt_verify_incoming" reload:"yes" doc:"refuse unencrypted gossip"`
	EncryptVerifyOut     *bool               `hcl:"encrypt_verify_outgoing" reload:"yes" doc:"encrypt all outgoing gossip"`
	DisableKeyringFile   *bool               `hcl:"disable_keyring_file" doc:"keep gossip keys in memory only"`
	GossipLAN            gossipFile          `hcl:"gossip_lan" doc:"gossip timing for the LAN pool"`
	GossipWAN            gossipFile          `hcl:"gossip_wan" doc:"gossip timing for the WAN pool"`
	Federation           federationFile      `hcl:"federation" doc:"links to other datacenters, names to keep, and Consul datacenters to follow"`
	FullCopy             fullCopyFile        `hcl:"full_copy" doc:"copies of all names, which answer during an outage what nobody has asked before"`
	Containers           containersFile      `hcl:"containers" doc:"services from the labels of Docker's or Podman's containers"`
	Autopilot            autopilotFile       `hcl:"autopilot" doc:"automatic promotion and removal of servers; consul operator autopilot set-config overrides these settings"`
	PrimaryGateways      []string            `hcl:"primary_gateways" later:"mesh" doc:"mesh gateways of the primary datacenter"`
	PrimaryGatewaysEvery *time.Duration      `hcl:"primary_gateways_interval" later:"mesh" doc:"interval between attempts to discover the primary gateways"`
	Segment              *string             `hcl:"segment" later:"enterprise" doc:"network segment of this agent"`
	Segments             []segmentFile       `hcl:"segments" later:"enterprise" doc:"network segments of a server"`
	Partition            *string             `hcl:"partition" later:"enterprise" doc:"admin partition of this agent"`
	Locality             *catalog.Locality   `hcl:"locality" doc:"region and zone of this agent, its services and its clients; for traffic policies and drains"`
	Cache                cacheFile           `hcl:"cache" later:"never" ignored:"servers push changes to the agent's cache"`
	RPC                  rpcFile             `hcl:"rpc" doc:"streaming between agents"`
	SessionGrace         *time.Duration      `hcl:"session_grace" doc:"servers only: how long sessions outlive the failure of their node; 0s ends them at once"`
	SessionTTLMin        *time.Duration      `hcl:"session_ttl_min" doc:"servers only: minimum TTL for new sessions; at least 1s"`
	RecordLookups        *string             `hcl:"record_lookups" reload:"yes" doc:"what the agent records for consul lookups: agents, addresses (also the clients' addresses) or off"`
	DisableRemoteExec    *bool               `hcl:"disable_remote_exec" doc:"refuse consul exec on this node"`
	Telemetry            telemetryFile       `hcl:"telemetry" doc:"metrics collection and export"`
	HTTP                 httpFile            `hcl:"http_config" doc:"HTTP API settings"`
	UI                   uiFile              `hcl:"ui_config" doc:"the web UI"`
	LogLevel             *string             `hcl:"log_level" reload:"yes" doc:"TRACE, DEBUG, INFO, WARN or ERROR"`
	LogJSON              *bool               `hcl:"log_json" doc:"write logs as JSON"`
	LogFile              *string             `hcl:"log_file" doc:"also log to this file, or to a file in this directory if the path ends in a slash"`
	LogRotateDuration    *time.Duration      `hcl:"log_rotate_duration" doc:"age at which the log file is rotated"`
	LogRotateBytes       *int                `hcl:"log_rotate_bytes" doc:"size in bytes at which the log file is rotated; 0 means no limit"`
	LogRotateMaxFiles    *int                `hcl:"log_rotate_max_files" doc:"number of rotated log files to keep; 0 keeps all, -1 keeps none"`
	EnableSyslog         *bool               `hcl:"enable_syslog" doc:"also log to syslog"`
	SyslogFacility       *string             `hcl:"syslog_facility" doc:"syslog facility"`
	EnableDebug          *bool               `hcl:"enable_debug" doc:"serve runtime profiles at /debug/pprof"`
	DisableUpdateCheck   *bool               `hcl:"disable_update_check" always:"any" ignored:"the agent never checks for updates"`
	DisableAnonSignature *bool               `hcl:"disable_anonymous_signature" always:"any" ignored:"the agent never checks for updates"`
	Version              *string             `hcl:"version" later:"never" ignored:"the agent always reports the version of its binary"`
	DisableCharFilter    *bool               `hcl:"disable_http_unprintable_char_filter" always:"true" ignored:"paths may contain any character, and names with control characters are rejected at registration"`
	ACL                  aclFile             `hcl:"acl" doc:"access control"`
	TLS                  tlsFile             `hcl:"tls" doc:"TLS certificates, keys and verification"`
	ServerName           *string             `hcl:"server_name" doc:"with enable_agent_tls_for_checks, the certificate name expected by checks that set no tls_server_name; default is the check's host"`
	AutoEncrypt          autoEncryptFile     `hcl:"auto_encrypt" doc:"TLS certificates that servers issue to client agents"`
	AutoConfig           autoConfigFile      `hcl:"auto_config" later:"mesh" doc:"initial configuration that servers distribute to client agents"`
	AutoReloadConfig     *bool               `hcl:"auto_reload_config" doc:"reload when a configuration file changes"`
	Connect              connectFile         `hcl:"connect" doc:"the service mesh"`
	ConfigEntries        configEntryFile     `hcl:"config_entries" doc:"config entries to create on first start"`
	DefaultIntention     *string             `hcl:"default_intention_policy" doc:"allow or deny connections that match no intention; defaults to the servers' setting, then to acl.default_policy"`
	Peering              peeringFile         `hcl:"peering" later:"mesh" doc:"cluster peering"`
	XDS                  xdsFile             `hcl:"xds" later:"mesh" doc:"xDS configuration streams for proxies"`
	Cloud                cloudFile           `hcl:"cloud" later:"never" doc:"HashiCorp Cloud Platform (HCP) integration"`
	LicensePath          *string             `hcl:"license_path" later:"enterprise" doc:"path to the license file"`
	Audit                auditFile           `hcl:"audit" doc:"audit log of HTTP requests and DNS updates"`
	Reporting            map[string]any      `hcl:"reporting" later:"enterprise" doc:"license usage reporting"`
	RaftBoltDB           map[string]any      `hcl:"raft_boltdb" later:"never" ignored:"the raft log is not stored in BoltDB"`
	SnapshotAgent        map[string]any      `hcl:"snapshot_agent" later:"enterprise" ignored:"servers make backups by themselves; use the block snapshots { interval, retain, path, command }"`
	NoKeyValidation      *bool               `hcl:"disable_kv_key_validation" always:"true" ignored:"key names are always accepted as given"`
	FeatureGates         map[string]any      `hcl:"feature_gates" later:"never" ignored:"the agent has no feature gates"`
	GlobalRegistry       *globalRegistryFile `hcl:"global_registry" later:"enterprise" doc:"synchronization with a global registry"`
	FederationStateSync  *time.Duration      `hcl:"federation_state_anti_entropy_sync_interval" later:"mesh" doc:"interval between updates of the mesh gateways' federation state"`
	Experiments          []string            `hcl:"experiments" later:"never" doc:"experimental Consul features to enable"`
	ExternalChecks       externalChecksFile  `hcl:"external_checks" doc:"running the checks of services that have no agent"`

	_ struct{} `hcl:"retry_join_ec2" removed:"use retry_join with addresses or a cloud join string (provider=...)"`
	_ struct{} `hcl:"retry_join_gce" removed:"use retry_join with addresses or a cloud join string (provider=...)"`
	_ struct{} `hcl:"retry_join_azure" removed:"use retry_join with addresses or a cloud join string (provider=...)"`
	_ struct{} `hcl:"advertise_addrs" removed:"use advertise_addr and advertise_addr_wan, and set port numbers in the ports block"`
}

type performanceFile struct {
	LeaveDrainTime       *time.Duration `hcl:"leave_drain_time" doc:"how long an agent keeps serving requests while it leaves"`
	RaftMultiplier       *int           `hcl:"raft_multiplier" doc:"multiplier for raft timeouts, from 1 (fastest) to 10"`
	RPCHoldTimeout       *time.Duration `hcl:"rpc_hold_timeout" doc:"how long a request waits for a leader"`
	XDSLoadBalancing     *bool          `hcl:"enable_xds_load_balancing" later:"mesh" always:"none" ignored:"servers have no xDS streams to balance"`
	GRPCKeepaliveEvery   *time.Duration `hcl:"grpc_keepalive_interval" later:"never" ignored:"active connections have their own, faster failure detection"`
	GRPCKeepaliveTimeout *time.Duration `hcl:"grpc_keepalive_timeout" later:"never" ignored:"active connections have their own, faster failure detection"`
}
