package takeover

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"consul.internal/configs"
	"consul.internal/test/harness"
)

// changes converts an agent with one more file, which is rewritten because it has a data_dir. It
// returns the keys whose resolved values differ afterwards, and what the conversion has printed.
func changes(t *testing.T, old files) (keys []string, report string) {
	t.Helper()
	old["etc/b.hcl"] += "\ndata_dir = \"data\""
	report, _, _ = strings.Cut(convert(t, old), "\nnew")
	before, _, err := configs.Validate([]string{"etc"}, "", configs.SystemHost())
	if err != nil {
		t.Fatal(err)
	}
	after, _, err := configs.Validate([]string{"new/etc"}, "", configs.SystemHost())
	if err != nil {
		t.Fatalf("Validate of the new files failed after the report %s: %v", report, err)
	}
	keys, _ = configs.Diff(before, after)
	return slices.DeleteFunc(keys, func(key string) bool { return key == "data_dir" }), report
}

// TestOlderKeys checks that no older key changes a setting that the report does not name.
func TestOlderKeys(t *testing.T) {
	harness.Heavy(t)
	values := map[string]string{
		"acl_default_policy": `"deny"`, "acl_down_policy": `"deny"`, "acl_ttl": `"7s"`, "ui_content_path": `"/pages/"`,
		"recursor": `"192.0.2.1"`, "serf_lan_bind": `"127.0.0.2"`, "serf_wan_bind": `"127.0.0.2"`,
		"tls_min_version": `"TLSv1_3"`, "tls_cipher_suites": `"TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256"`,
		"statsd_addr": `"127.0.0.1:8125"`, "statsite_addr": `"127.0.0.1:8125"`, "dogstatsd_addr": `"127.0.0.1:8125"`,
		"start_join": `["192.0.2.1"]`, "start_join_wan": `["192.0.2.1"]`, "dogstatsd_tags": `["a:b"]`,
		"http_api_response_headers": `{ A = "b" }`, "enable_additional_node_meta_txt": "false",
	}
	types := map[string]string{}
	for _, k := range configs.Keys() {
		types[k.Name] = k.Type
	}
	for key, renamed := range configs.Names() {
		t.Run(key, func(t *testing.T) {
			value := values[key]
			switch {
			case value != "":
			case types[renamed] == "bool":
				value = "true"
			default:
				value = fmt.Sprintf("%q", someID)
			}
			old := files{"etc/b.hcl": key + " = " + value}
			if strings.HasPrefix(renamed, "tls.") {
				old["etc/a.hcl"] = `bind_addr = "127.0.0.1", node_name = "n", tls { defaults { ca_file = "ca", cert_file = "c", key_file = "k" } }`
			}
			if key == "start_join_wan" {
				old["etc/c.hcl"] = "server = true"
			}
			keys, report := changes(t, old)
			for _, changed := range keys {
				if !strings.Contains(report, changed) {
					t.Errorf("%s has changed, and the report is %s", changed, report)
				}
			}
		})
	}
}

func TestSameSettings(t *testing.T) {
	for name, old := range map[string]files{
		"ACLs by acl_datacenter": {"etc/b.hcl": `acl_datacenter = "dc1"`},
		"turned off earlier":     {"etc/b.hcl": `acl_datacenter = "dc1"`, "etc/0.hcl": `acl { enabled = false }`},
		"turned off later":       {"etc/b.hcl": `acl_datacenter = "dc1"`, "etc/c.hcl": `acl { enabled = false }`},
		"both names":             {"etc/b.hcl": `acl_datacenter = "dc1", primary_datacenter = "dc2"`},
		"two spellings":          {"etc/b.hcl": `log_level = "warn", LOG_LEVEL = "debug"`},
		"fraction":               {"etc/b.hcl": `watches = [{ type = "nodes", args = ["true"] }], limits { rpc_rate = 1.0 }`},
	} {
		t.Run(name, func(t *testing.T) {
			keys, report := changes(t, old)
			if keys = slices.DeleteFunc(keys, func(key string) bool { return key == "watches" }); !slices.Equal(keys, []string{"retry_join"}) {
				t.Errorf("%v have changed: %s", keys, report)
			}
		})
	}
}

// TestKeysThatAreLeftOut checks that the comparison expects every key which the conversion drops.
func TestKeysThatAreLeftOut(t *testing.T) {
	got := convert(t, files{"data/acl-tokens.json": `{"agent":"a","agent_master":"b"}`, "etc/b.hcl": `
		server = true, bootstrap = true, bootstrap_expect = 3, retry_join_wan = ["a"], non_voting_server = true, restore = "a"
		encrypt = "x", encrypt_verify_incoming = false, encrypt_verify_outgoing = false, retry_join_ec2 { region = "a" }
		config_entries { bootstrap = [{ kind = "mesh" }] }
		federation { datacenter "old" { consul = ["a"] } }
		auto_encrypt { allow_tls = true }
		auto_config { enabled = true, unknown = 1 }
		connect { enabled = true, ca_provider = "vault", ca_config { token = "a" } }
		acl_replication_token = "a"
		acl { enabled = true, enable_token_persistence = true, tokens { master = "a" } }
		services = [{ name = "a", port = 1, connect { sidecar_service { proxy { config { share = 1.0 } } } } }]
		service { name = "b", check { ttl = "1s" } }`})
	if !strings.Contains(got, "new/etc/b.json") {
		t.Error(got)
	}
}

func TestUnannouncedChangeIsRefused(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "a.hcl")
	write := func(text string) {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write(`acl_datacenter = "dc1", service { name = "web" }`)
	old, err := configs.Merge([]string{path})
	if err != nil {
		t.Fatal(err)
	}
	write(`primary_datacenter = "dc1"`)
	c := &conversion{old: old, files: []configFile{{name: "a.hcl"}}}
	if err := c.compareSettings(dir); err == nil || !strings.Contains(err.Error(), "would change acl.enabled, services:") {
		t.Error(err)
	}
}
