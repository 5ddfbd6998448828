package configs

import (
	"flag"
	"fmt"
	"strconv"
	"strings"

	"consul.internal/internal/fault"
	"consul.internal/internal/hclconf"
)

// Input names the sources of a configuration.
type Input struct {
	Files     []string // files and directories, in order
	Format    string   // "hcl" or "json" for all files; if empty, each file's extension decides
	Dev       bool
	Fragments []string // inline HCL, named flags-0.hcl and so on in messages
	Image     Image

	// CheckOnly downgrades problems with this machine's network to warnings, since the
	// configuration may be intended for a different machine.
	CheckOnly bool
	// LocalOnly refuses the namespace, partition or peer of a service, for a command that would act on the local one.
	LocalOnly bool

	values []*flagValue
}

// flagKind is the type of a flag's value.
type flagKind uint8

const (
	textFlag flagKind = iota
	intFlag
	boolFlag
	listFlag
	mapFlag // key:value
)

// flagDef connects a flag to the key that it sets.
type flagDef struct {
	name  string
	key   string
	kind  flagKind
	usage string
}

// flagDefs returns all flags that set a key.
func flagDefs() []flagDef {
	return []flagDef{
		{"advertise", "advertise_addr", textFlag, "Address to advertise to the other agents in the datacenter."},
		{"advertise-wan", "advertise_addr_wan", textFlag, "Address to advertise to servers in other datacenters."},
		{"allow-write-http-from", "http_config.allow_write_http_from", listFlag,
			"Network (CIDR) allowed to make HTTP write requests. May be repeated."},
		{"alt-domain", "alt_domain", textFlag, "Additional DNS domain to serve."},
		{"auto-reload-config", "auto_reload_config", boolFlag, "Reload when a configuration file changes."},
		{"bind", "bind_addr", textFlag, "Address to bind for traffic between agents."},
		{"bootstrap", "bootstrap", boolFlag, "Let this server bootstrap a cluster on its own."},
		{"bootstrap-expect", "bootstrap_expect", intFlag, "Number of servers to wait for before bootstrapping the cluster."},
		{"check_output_max_size", "check_output_max_size", intFlag, "Maximum output stored per check, in bytes."},
		{"client", "client_addr", textFlag, "Space-separated listen addresses for DNS and HTTP."},
		{"data-dir", "data_dir", textFlag, "Directory for the agent's persistent state."},
		{"datacenter", "datacenter", textFlag, "Datacenter of the agent."},
		{"dc", "datacenter", textFlag, "Deprecated alias for -datacenter."},
		{"default-query-time", "default_query_time", textFlag, "How long a blocking query waits if the request has no wait parameter."},
		{"disable-host-node-id", "disable_host_node_id", boolFlag,
			"Accepted for compatibility; the node ID is never derived from the host."},
		{"disable-keyring-file", "disable_keyring_file", boolFlag, "Keep gossip keys in memory only."},
		{"dns-port", "ports.dns", intFlag, "DNS port."},
		{"domain", "domain", textFlag, "DNS domain to serve."},
		{"enable-local-script-checks", "enable_local_script_checks", boolFlag,
			"Allow script checks, but only those defined in configuration files."},
		{"enable-script-checks", "enable_script_checks", boolFlag, "Allow script checks, including those registered over HTTP."},
		{"encrypt", "encrypt", textFlag, "Gossip encryption key, as printed by consul keygen."},
		{"grpc-port", "ports.grpc", intFlag, "gRPC port. Accepted for compatibility; the port is not opened."},
		{"grpc-tls-port", "ports.grpc_tls", intFlag, "Port for gRPC over TLS. Accepted for compatibility; the port is not opened."},
		{"http-port", "ports.http", intFlag, "HTTP port."},
		{"https-port", "ports.https", intFlag, "HTTPS port."},
		{"join", "retry_join", listFlag, "Deprecated alias for -retry-join. May be repeated."},
		{"join-wan", "retry_join_wan", listFlag, "Deprecated alias for -retry-join-wan. May be repeated."},
		{"log-file", "log_file", textFlag, "Also write logs to this file."},
		{"log-json", "log_json", boolFlag, "Write logs as JSON."},
		{"log-level", "log_level", textFlag, "TRACE, DEBUG, INFO, WARN or ERROR."},
		{"log-rotate-bytes", "log_rotate_bytes", intFlag, "Size in bytes at which the log file is rotated."},
		{"log-rotate-duration", "log_rotate_duration", textFlag, "Age at which the log file is rotated."},
		{"log-rotate-max-files", "log_rotate_max_files", intFlag, "Number of rotated log files to keep; 0 keeps all, -1 keeps none."},
		{"max-query-time", "max_query_time", textFlag, "Maximum time a blocking query may wait."},
		{"node", "node_name", textFlag, "Name of this node; must be unique in the cluster."},
		{"node-id", "node_id", textFlag, "UUID of this node."},
		{"node-meta", "node_meta", mapFlag, "Node metadata as key:value. May be repeated."},
		{"non-voting-server", "read_replica", boolFlag, "Deprecated alias for -read-replica."},
		{"pid-file", "pid_file", textFlag, "File to write the process ID to."},
		{"primary-gateway", "primary_gateways", listFlag, "Accepted for compatibility; has no effect."},
		{"protocol", "protocol", intFlag, "Version of the gossip protocol."},
		{"raft-protocol", "raft_protocol", intFlag, "Version of the raft protocol."},
		{"read-replica", "read_replica", boolFlag, "Run this server as a non-voter."},
		{"recursor", "recursors", listFlag, "Upstream DNS server for names outside the domain. May be repeated."},
		{"rejoin", "rejoin_after_leave", boolFlag, "Rejoin the previous cluster at startup, even after a graceful leave."},
		{"restore", "restore", textFlag,
			"Snapshot file (from consul snapshot save) to bootstrap a new cluster from. Never replaces existing data."},
		{"retry-interval", "retry_interval", textFlag, "Maximum interval between join attempts."},
		{"retry-interval-wan", "retry_interval_wan", textFlag, "Maximum interval between WAN join attempts."},
		{"retry-join", "retry_join", listFlag, "Agent to join, retrying until a join succeeds. May be repeated."},
		{"retry-join-wan", "retry_join_wan", listFlag,
			"Server in another datacenter to join, retrying until a join succeeds. May be repeated."},
		{"retry-max", "retry_max", intFlag, "Give up joining after this many -retry-interval periods; 0 retries forever."},
		{"retry-max-wan", "retry_max_wan", intFlag,
			"Give up joining the WAN pool after this many -retry-interval-wan periods; 0 retries forever."},
		{"segment", "segment", textFlag, "Accepted for compatibility; has no effect."},
		{"serf-lan-allowed-cidrs", "serf_lan_allowed_cidrs", listFlag, "Network (CIDR) allowed in the LAN pool. May be repeated."},
		{"serf-lan-bind", "serf_lan", textFlag, "Address to bind for LAN gossip."},
		{"serf-lan-port", "ports.serf_lan", intFlag, "LAN gossip port."},
		{"serf-wan-allowed-cidrs", "serf_wan_allowed_cidrs", listFlag, "Network (CIDR) allowed in the WAN pool. May be repeated."},
		{"serf-wan-bind", "serf_wan", textFlag, "Address to bind for WAN gossip."},
		{"serf-wan-port", "ports.serf_wan", intFlag, "WAN gossip port."},
		{"server", "server", boolFlag, "Run as a server."},
		{"server-port", "ports.server", intFlag, "Port for server RPC and raft."},
		{"syslog", "enable_syslog", boolFlag, "Also log to syslog."},
		{"ui", "ui_config.enabled", boolFlag, "Serve the web UI."},
		{"ui-content-path", "ui_config.content_path", textFlag, "URL path of the web UI."},
		{"ui-dir", "ui_config.dir", textFlag, "Directory containing a custom web interface."},
	}
}

// flagValue collects the values of a flag.
type flagValue struct {
	def   flagDef
	given []string
}

func (v *flagValue) String() string {
	if v == nil {
		return ""
	}
	return strings.Join(v.given, ",")
}

// IsBoolFlag makes "-server" mean "-server=true".
func (v *flagValue) IsBoolFlag() bool { return v.def.kind == boolFlag }

func (v *flagValue) Set(s string) error {
	switch v.def.kind {
	case intFlag:
		if _, err := strconv.Atoi(s); err != nil {
			return fmt.Errorf("the value must be an integer")
		}
	case boolFlag:
		if _, err := strconv.ParseBool(s); err != nil {
			return fmt.Errorf("the value must be true or false")
		}
	case mapFlag:
		if k, _, ok := strings.Cut(s, ":"); !ok || k == "" {
			return fmt.Errorf("the value must have the form key:value")
		}
	}
	v.given = append(v.given, s)
	return nil
}

// FlagSet returns the flags of the agent command. Parsing it fills the Input.
func (in *Input) FlagSet() *flag.FlagSet {
	fs := flag.NewFlagSet("agent", flag.ContinueOnError)
	in.values = nil
	for _, def := range flagDefs() {
		v := &flagValue{def: def}
		in.values = append(in.values, v)
		fs.Var(v, def.name, def.usage)
	}
	path := func(s string) error {
		in.Files = append(in.Files, s)
		return nil
	}
	fs.Func("config-file", "Configuration `file` in HCL or JSON. May be repeated.", path)
	fs.Func("config-dir", "Directory of .hcl and .json files, which are loaded in lexical order. May be repeated.", path)
	fs.StringVar(&in.Format, "config-format", in.Format,
		"Parse every configuration file as this format, whatever its extension: hcl or json.")
	fs.BoolVar(&in.Dev, "dev", in.Dev, "Run a single in-memory server for development. All state is lost on exit.")
	fs.Func("hcl", "HCL `fragment`, merged after the files. May be repeated.", func(s string) error {
		in.Fragments = append(in.Fragments, s)
		return nil
	})
	return fs
}

// Extra returns an error if any arguments remain after flag parsing.
func Extra(args []string) error {
	if len(args) == 0 {
		return nil
	}
	return fault.Newf(fault.Invalid, "Unexpected extra arguments: %v", args)
}

// flagTree converts the flags to the syntax tree of an equivalent configuration file.
func (in *Input) flagTree() *hclconf.Node {
	root := &hclconf.Node{Kind: hclconf.Object, Range: hclconf.Range{Filename: "flags"}}
	for _, v := range in.values {
		if len(v.given) == 0 {
			continue
		}
		rng := hclconf.Range{Filename: "flag -" + v.def.name}
		last := v.given[len(v.given)-1]
		n := &hclconf.Node{Range: rng}
		switch v.def.kind {
		case textFlag:
			n.Kind, n.Text = hclconf.String, last
		case intFlag:
			i, _ := strconv.Atoi(last) // checked by Set
			n.Kind, n.Text = hclconf.Number, strconv.Itoa(i)
		case boolFlag:
			n.Kind = hclconf.Bool
			n.Bool, _ = strconv.ParseBool(last) // checked by Set
		case listFlag:
			n.Kind = hclconf.List
			for _, s := range v.given {
				n.Items = append(n.Items, &hclconf.Node{Kind: hclconf.String, Text: s, Range: rng})
			}
		case mapFlag:
			n.Kind = hclconf.Object
			for _, s := range v.given {
				k, val, _ := strings.Cut(s, ":")
				n.Graft([]string{k}, hclconf.Field{KeyRange: rng, Value: &hclconf.Node{Kind: hclconf.String, Text: val, Range: rng}})
			}
		}
		root.Graft(strings.Split(v.def.key, "."), hclconf.Field{KeyRange: rng, Value: n})
	}
	return root
}
