package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"consul.internal/test/harness"
)

// TestValidateFindsWhatStopsTheAgent checks errors, and warnings where the machine decides.
func TestValidateFindsWhatStopsTheAgent(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, line := range []string{"tls ca create", "tls cert create -server"} {
		if code, _, errs := execute(t, strings.Fields(line)...); code != 0 {
			t.Fatal(errs)
		}
	}
	for _, tt := range []struct {
		text string
		code int
		want string
	}{
		{`tls { defaults { cert_file = "dc1-server-consul-0.pem" key_file = "consul-agent-ca-key.pem" } }`, 1, "private key does not match"},
		{`tls { defaults { ca_file = "none.pem" } }`, 0, "none.pem: no such file or directory (checked on this machine)"},
		{`retry_join = ["provider=aws tag_key"]`, 1, "provider=aws: setting 2 is not KEY=VALUE"},
		{`ports { https = 8501 }`, 0, "ports.https is open but refuses every connection"}, // the agent starts
		{`ports { dns_tls = 8853 }`, 1, "ports.dns_tls is open but there is no certificate"},
		{`check { name = "c" args = ["true"] interval = "1s" }`, 1, "Scripts are disabled on this agent"},
		{`addresses { http = "203.0.113.9" }`, 0, "x.hcl:1:13: addresses.http: no network interface"},
		{`addresses { dns = "203.0.113.9" }`, 0, "addresses.dns: no network interface"},
		{`client_addr = "203.0.113.9"`, 0, "client_addr: no network interface"},
		{`advertise_addr = "{{ GetInterfaceIP \"none\" }}"`, 0, "matches no address on this machine"},
		{`server = true bootstrap_expect = 1 retry_join = ["127.0.0.2"]`, 0, "starts a cluster of its own"},
	} {
		if err := os.WriteFile("x.hcl", []byte(tt.text+` data_dir = "d" bind_addr = "127.0.0.1"`), 0o600); err != nil {
			t.Fatal(err)
		}
		if code, _, errs := execute(t, "validate", "x.hcl"); code != tt.code || strings.Count(errs, tt.want) != 1 {
			t.Errorf("%s: exit %d, %q", tt.text, code, errs)
		}
	}
}

func TestClientFileBesidePackagedConfiguration(t *testing.T) {
	dir := t.TempDir()
	harness.Must(t, os.CopyFS(dir, os.DirFS("../../configs/samples/consul.d")))
	harness.Write(t, filepath.Join(dir, "client.hcl"), `retry_join = ["127.0.0.2"] data_dir = "`+t.TempDir()+`"`)
	code, _, errs := execute(t, "validate", dir)
	for _, want := range []string{filepath.Join(dir, "client.hcl") + ":", filepath.Join(dir, "agent.hcl"), "set server = false"} {
		if code != 1 || !strings.Contains(errs, want) {
			t.Errorf("validate: exit %d, %q; want 1 and an error with %q", code, errs, want)
		}
	}
}

func TestPackagedConfigurationHasNoWarning(t *testing.T) {
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("../../configs/samples")); err != nil {
		t.Fatal(err)
	}
	if code, _, errs := execute(t, "validate", dir+"/consul.d"); code != 0 || errs != "" {
		t.Errorf("exit %d, %q", code, errs)
	}
}
