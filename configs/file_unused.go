package configs

import "time"

// These blocks configure unimplemented features. They are still decoded strictly, so that
// typos are reported.

type raftLogStoreFile struct {
	Backend         *string `hcl:"backend" doc:"name of the log store"`
	DisableLogCache *bool   `hcl:"disable_log_cache" doc:"no log entries in memory"`
	Verification    struct {
		Enabled  *bool          `hcl:"enabled" doc:"verify what was written"`
		Interval *time.Duration `hcl:"interval" doc:"pause between verifications"`
	} `hcl:"verification" doc:"checks of the log"`
	BoltDB struct {
		NoFreelistSync *bool `hcl:"no_freelist_sync" doc:"do not write the list of free pages"`
	} `hcl:"boltdb" doc:"tuning of BoltDB"`
	WAL struct {
		SegmentSizeMB *int `hcl:"segment_size_mb" doc:"size of one log file"`
	} `hcl:"wal" doc:"tuning of the write-ahead log"`
}

type segmentFile struct {
	Name        *string `hcl:"name" doc:"name"`
	Bind        *string `hcl:"bind" doc:"address"`
	Port        *int    `hcl:"port" doc:"port"`
	Advertise   *string `hcl:"advertise" doc:"address for others"`
	RPCListener *bool   `hcl:"rpc_listener" doc:"own listener for calls"`
}

type cacheFile struct {
	EntryFetchMaxBurst *int     `hcl:"entry_fetch_max_burst" doc:"fetches of one entry in a moment"`
	EntryFetchRate     *float64 `hcl:"entry_fetch_rate" doc:"fetches of one entry a second"`
}

type rpcFile struct {
	EnableStreaming *bool `hcl:"enable_streaming" always:"true" doc:"no effect: always on"`
}

type autoConfigFile struct {
	Enabled         *bool          `hcl:"enabled" doc:"client: ask for a configuration"`
	IntroToken      *string        `hcl:"intro_token" doc:"JWT to introduce oneself with"`
	IntroTokenFile  *string        `hcl:"intro_token_file" doc:"file with it"`
	ServerAddresses []string       `hcl:"server_addresses" doc:"servers to ask"`
	DNSSANs         []string       `hcl:"dns_sans" doc:"names for the certificate"`
	IPSANs          []string       `hcl:"ip_sans" doc:"addresses for the certificate"`
	Authorization   map[string]any `hcl:"authorization" doc:"server: who may ask"`
}

type peeringFile struct {
	Enabled              *bool `hcl:"enabled" doc:"turn peering on"`
	TestAllowPeerRegistr *bool `hcl:"test_allow_peer_registrations" doc:"for tests"`
}

type xdsFile struct {
	UpdateMaxPerSecond *float64 `hcl:"update_max_per_second" doc:"pushes a second"`
}

type cloudFile struct {
	ResourceID   *string `hcl:"resource_id" doc:"resource"`
	ClientID     *string `hcl:"client_id" doc:"client"`
	ClientSecret *string `hcl:"client_secret" doc:"secret"`
	Hostname     *string `hcl:"hostname" doc:"host"`
	AuthURL      *string `hcl:"auth_url" doc:"authority"`
	ScadaAddress *string `hcl:"scada_address" doc:"address"`
	NodeID       *string `hcl:"node_id" doc:"node"`
	NodeName     *string `hcl:"node_name" doc:"node name"`
}
