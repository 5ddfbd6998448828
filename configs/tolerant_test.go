package configs

import (
	"errors"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"
)

// TestTolerated checks that the agent accepts configurations that the reference
// accepts, with a warning that has the position and says what happens instead.
func TestTolerated(t *testing.T) {
	host := testHost()
	host.Lookup = func(name string) ([]netip.Addr, error) {
		if name == "dns.example.com" {
			return []netip.Addr{netip.MustParseAddr("192.0.2.53")}, nil
		}
		return nil, errors.New("no such host")
	}
	write(t, map[string]string{"ui/index.html": "<html>"})
	for _, tt := range []struct {
		src, warning string
		is           func(*Settings) bool
	}{
		{`node_name = ""`, "1:1: node_name is empty; the host name is used: machine", func(s *Settings) bool { return s.Node.Name == "machine" }},
		{`node_name = "my_node"`, `1:1: node name "my_node" may not resolve in DNS`, nil},
		{`tls_min_version = "tls12"`, `1:1: tls_min_version: "tls12" is a deprecated name for TLSv1_2`, func(s *Settings) bool {
			return s.TLS.HTTPS.MinVersion == "TLSv1_2" && s.TLS.InternalRPC.MinVersion == "TLSv1_2"
		}},
		{`tls { defaults { verify_server_hostname = true } }`, "", func(s *Settings) bool {
			return s.TLS.InternalRPC.VerifyServerHostname && s.TLS.InternalRPC.VerifyOutgoing && !s.TLS.HTTPS.VerifyServerHostname
		}},
		{`tls { defaults { verify_server_hostname = true } internal_rpc { verify_server_hostname = false } }`,
			"", func(s *Settings) bool { return !s.TLS.InternalRPC.VerifyServerHostname }},
		{"log_level = \"WARN\"\nlog_level = \"DEBUG\"", `2:1: "log_level" is set twice, and this one counts; the first time at`,
			func(s *Settings) bool { return s.Log.Level == "DEBUG" }},
		{"ports { http = 1 }\nports { http = 2 }", `2:9: "http" is set twice`, func(s *Settings) bool { return s.Ports.HTTP == 2 }},
		{"node = \"a\"\nnode_name = \"b\"", `2:1: node_name is set twice, and this one counts; the first time, as node, at`,
			func(s *Settings) bool { return s.Node.Name == "b" }},
		{"service { name = \"a\" Port = 1\nport = 2 }", `2:1: services.port is set twice`,
			func(s *Settings) bool { return s.Definitions.Services[0].Port == 2 }},
		{`server = true bootstrap = true bootstrap_expect = 1`, "1:32: bootstrap_expect = 1 and bootstrap = true are equivalent",
			func(s *Settings) bool { return s.Server.Bootstrap && s.Server.BootstrapExpect == 0 }},
		{`reconnect_timeout = "1h"`, "1:1: reconnect_timeout = 1h0m0s is too short: using the minimum of 8h0m0s",
			func(s *Settings) bool { return s.Gossip.ReconnectTimeout == 8*time.Hour }},
		{`reconnect_timeout_wan = "1h"`, "1:1: reconnect_timeout_wan = 1h0m0s", func(s *Settings) bool { return s.Gossip.ReconnectWAN == 8*time.Hour }},
		{`snapshot_agent { interval = "1h" }`, "1:1: snapshot_agent has no effect: servers make backups by themselves; use the block snapshots { interval, retain, path, command }", nil},
		{`disable_kv_key_validation = true`, "", nil},
		{`disable_kv_key_validation = false`, "1:1: disable_kv_key_validation has no effect", nil},
		{`telemetry { disable_compat_1.9 = true }`, "", nil},
		{`ports { grpc = 8502 }`, "1:9: ports.grpc has no effect", nil},
		{`addresses { https = "unix:///run/consul/https" }`, "1:13: addresses.https: the socket /run/consul/https is not opened", nil},
		{`ports { grpc = -1 }`, "", nil},
		{`disable_update_check = true`, "", nil},
		{`node_name = "web1.example.com"`, "", nil},
		{`reconnect_timeout = "" session_ttl_min = "" log_level = ""`, "", func(s *Settings) bool {
			return s.Gossip.ReconnectTimeout == 72*time.Hour && s.Log.Level == "INFO"
		}},
		{`raft_protocol = 2`, "1:1: raft_protocol = 2 has no effect", func(s *Settings) bool { return s.Raft.Multiplier == 1 }},
		{`raft_boltdb { no_freelist_sync = true }`, "1:1: raft_boltdb has no effect", nil},
		{`raft_prevote_disabled = true`, "1:1: raft_prevote_disabled has no effect", nil},
		{`performance { enable_xds_load_balancing = false }`, "1:15: performance.enable_xds_load_balancing has no effect", nil},
		{`tagged_addresses { mgmt = "10.7.0.1", lan = "127.0.0.1" }`, "", func(s *Settings) bool {
			return s.Agent.TaggedAddresses["mgmt"] == "10.7.0.1" && s.Agent.TaggedAddresses["wan"] == "127.0.0.1"
		}},
		{`tagged_addresses { lan = "10.7.0.1" }`, "1:20: tagged_addresses.lan has no effect", func(s *Settings) bool {
			return s.Agent.TaggedAddresses["lan"] == "127.0.0.1"
		}},
		{`partition = "default" segment = ""`, "", nil},
		{`service { name = "a" check { script = "" ttl = "1s" } }`, "", nil},
		{`use_streaming_backend = false`, "1:1: use_streaming_backend has no effect: servers always stream changes to agents", nil},
		{`recursors = ["dns.example.com", "192.0.2.1"]`,
			"1:1: recursors: dns.example.com was resolved to 192.0.2.53, which is used until the next reload", func(s *Settings) bool {
				return len(s.DNS.Recursion.Upstreams) == 2 && s.DNS.Recursion.Upstreams[0].String() == "192.0.2.53:53"
			}},
		{`recursors = ["nowhere.example:5353"]`,
			"1:1: recursors: nowhere.example:5353 is ignored because it could not be resolved: no such host",
			func(s *Settings) bool { return len(s.DNS.Recursion.Upstreams) == 0 }},
		{`auto_encrypt { tls = true }`, "1:16: auto_encrypt.tls has no effect", nil},
		{`ui_dir = "/opt/consul/ui"`, "1:1: ui_config.dir is ignored because /opt/consul/ui has no index.html",
			func(s *Settings) bool { return s.HTTP.UI && s.HTTP.Pages.Dir == "" }},
		{`ui = true ui_dir = "/opt/consul/ui"`, "1:11: ui_config.dir is ignored", func(s *Settings) bool { return s.HTTP.UI && s.HTTP.Pages.Dir == "" }},
		{`ui_dir = "ui"`, "ui_dir is a deprecated name for ui_config.dir", func(s *Settings) bool { return s.HTTP.Pages.Dir == "ui" }},
		{`check { id = "c" ttl = "1s" }`, "", func(s *Settings) bool { return s.Definitions.Checks[0].Name == "c" }},
	} {
		s, warnings, err := Load([]string{"-data-dir=x", "-bind=127.0.0.1", "-hcl", tt.src}, host)
		got := strings.Join(warnings, "\n")
		switch {
		case err != nil:
			t.Errorf("Load(%s) failed: %v", tt.src, err)
		case tt.warning == "" && got != "", !strings.Contains(got, tt.warning), tt.warning != "" && !strings.Contains(got, "flags-0.hcl:"):
			t.Errorf("%s: warnings\n%s\nwant %s", tt.src, got, tt.warning)
		case tt.is != nil && !tt.is(s):
			t.Errorf("%s does not have the expected effect", tt.src)
		}
	}
}

// TestRefusedWithPlace checks that Load and Validate reject values that the agent's
// parts would reject later, with their position and before anything is written.
func TestRefusedWithPlace(t *testing.T) {
	write(t, nil)
	for src, want := range map[string]string{
		`node_name = "a b"`:                                     "1:1: node_name: the node name \"a b\" has a space",
		`node_name = "a'b"`:                                     "1:1: node_name: the node name",
		"node_name = \"a\\u001bb\"":                             "1:1: node_name: the node name",
		`retry_join = ["provider=aws tag_key"]`:                 `1:1: retry_join: provider=aws: setting 2 is not KEY=VALUE`,
		`retry_join = ["http://10.0.0.1"]`:                      "1:1: retry_join: ",
		`retry_join_wan = ["a b"]`:                              "1:1: retry_join_wan: ",
		`retry_join_ec2 { tag_key = "a" }`:                      "1:1: retry_join_ec2 is no longer supported: use retry_join with addresses",
		`auto_encrypt { dns_san = ["server.dc1.consul"] }`:      `1:16: auto_encrypt.dns_san: the DNS name "server.dc1.consul" is reserved`,
		`connect { ca_config { leaf_cert_ttl = "1s" } }`:        "1:11: connect: error configuring provider: leaf cert TTL",
		`bind_addr = "GetPrivateInterfaces | attr \"address\""`: `1:1: bind_addr: a template needs braces: {{ GetPrivateInterfaces | attr "address" }}`,
		`client_addr = "GetPrivateIP"`:                          "1:1: client_addr: a template needs braces: {{ GetPrivateIP }}",
		`gossip_lan { probe_timeout = "5s" }`:                   "1:14: gossip_lan.probe_timeout (5s) must not be longer than probe_interval",
		`check { ttl = "1s" }`:                                  "1:7: a check needs a name or an id",
		`service { name = "a" id = "b\nc" }`:                    "Invalid service ID",
	} {
		if _, _, err := Load([]string{"-data-dir=x", "-hcl", src}, testHost()); err == nil ||
			!strings.Contains(err.Error(), "flags-0.hcl:") || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", src, err, want)
		}
		if err := os.WriteFile("x.hcl", []byte("data_dir = \"x\"\n"+src), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, _, err := Validate([]string{"x.hcl"}, "", testHost()); err == nil || !strings.Contains(err.Error(), "x.hcl:2") {
			t.Errorf("Validate accepts %s: %v", src, err)
		}
	}
}

// TestJSONHints checks the hints for HCL or JavaScript syntax in a JSON file.
func TestJSONHints(t *testing.T) {
	for src, want := range map[string]string{
		"{\n  // a comment\n  \"server\": true}": "x.json:2:3: invalid character '/' looking for " +
			"beginning of object key string; JSON has no comments",
		"{\"server\": true, # no\n}":            "JSON has no comments",
		"{\"server\": true, /* no */ \"a\": 1}": "JSON has no comments",
		"{\"server\": true,\n}": "x.json:2:1: invalid character '}' looking for " +
			"beginning of object key string; remove the comma before it",
		`{"recursors": ["1.1.1.1",]}`:                                     "remove the comma before it",
		`{"server" = true}`:                                               `JSON writes "key": value`,
		"{\"server\": true\n\"ui\": true}":                                "a comma is missing before it",
		`{"service":{"name":"a","check":{"script":"x","interval":"1s"}}}`: `script is no longer supported: use args, such as ["/bin/sh", "-c", "..."]`,
	} {
		write(t, map[string]string{"x.json": src})
		if _, _, err := Load([]string{"-data-dir=x", "-config-file=x.json"}, testHost()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", src, err, want)
		}
	}
}

// TestEmptyFiles checks that empty files cause only a warning. Templates without a
// value leave such files behind.
func TestEmptyFiles(t *testing.T) {
	write(t, map[string]string{"d/a.json": "", "d/b.hcl": " \n", "d/c.json": "\xef\xbb\xbf\r\n", "d/d.hcl": `data_dir = "x"`})
	_, warnings := mustLoad(t, "-config-dir=d")
	for _, name := range []string{"a.json", "b.hcl", "c.json"} {
		if !strings.Contains(strings.Join(warnings, "\n"), "d/"+name+": the file is empty") {
			t.Errorf("no warning for %s: %q", name, warnings)
		}
	}
}

// TestTextForms checks that the line ends and encodings of other systems do not change
// the meaning of a file.
func TestTextForms(t *testing.T) {
	const text = "# a comment\nnode_name = \"zoe\"\nnode_meta { owner = \"Zoë\" }\n"
	utf16 := func(little bool) string {
		out := []byte{}
		for _, r := range "\ufeff" + text { // all characters are below U+10000
			a, b := byte(r), byte(r>>8)
			if !little {
				a, b = b, a
			}
			out = append(out, a, b)
		}
		return string(out)
	}
	for name, saved := range map[string]string{
		"LF": text, "CR LF": strings.ReplaceAll(text, "\n", "\r\n"), "CR": strings.ReplaceAll(text, "\n", "\r"),
		"a byte order mark": "\ufeff" + text, "UTF-16, little endian": utf16(true), "UTF-16, big endian": utf16(false),
	} {
		write(t, map[string]string{"x.hcl": saved})
		s, _ := mustLoad(t, "-data-dir=x", "-config-file=x.hcl")
		if s.Node.Name != "zoe" || s.Node.Meta["owner"] != "Zoë" {
			t.Errorf("%s: Load gave node %+v, want the name zoe and the owner Zoë", name, s.Node)
		}
	}
}
