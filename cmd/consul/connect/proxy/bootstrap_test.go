package proxy

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/commandtest"
)

// ofNomad is the command line of Nomad 1.11, without -http-addr and -proxy-id.
const ofNomad = "connect envoy -grpc-addr unix://alloc/tmp/consul_grpc.sock -admin-bind 127.0.0.2:19001 -address 127.0.0.1:19101 " +
	"-bootstrap -token secret"

func TestEnvoyOnlyBootstrapsSidecarsOfNomad(t *testing.T) {
	commandtest.Answering(t, map[string]string{"/v1/agent/service/on": `{"RunByNomad":true}`, "/v1/agent/service/off": `{}`})
	for _, line := range []string{
		"connect envoy", "connect envoy -proxy-id on", "connect envoy -sidecar-for web", ofNomad,
		ofNomad + " -proxy-id off", ofNomad + " -proxy-id missing", ofNomad + " -proxy-id on -gateway mesh",
	} {
		code, out, errs := commandtest.Run(t, Commands(), strings.Fields(line)...)
		if code != 1 || out != "" || !strings.Contains(errs, "There is no Envoy") {
			t.Errorf("%s: exit code %d, %q, %q", line, code, out, errs)
		}
	}
	code, out, errs := commandtest.Run(t, Commands(), strings.Fields(ofNomad+" -proxy-id on")...)
	if code != 0 || strings.Contains(out, "secret") {
		t.Fatalf("exit code %d, %q, %q", code, out, errs)
	}

	read := func(text string) (string, error) {
		o, cfg := options{bootstrapFile: filepath.Join(t.TempDir(), "file")}, api.DefaultConfig()
		if err := os.WriteFile(o.bootstrapFile, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		err := o.readBootstrap(cfg)
		return o.proxyID + " " + cfg.Address, err
	}
	t.Setenv("NOMAD_ALLOC_DIR", "/data/alloc")
	if got, err := read(out); err != nil || got != "on unix:///data/alloc/tmp/consul_grpc.sock" {
		t.Errorf("got %q, %v", got, err)
	}
	t.Setenv("NOMAD_ALLOC_DIR", "")
	for text, want := range map[string]string{out: "NOMAD_ALLOC_DIR", `{"admin":{}}`: "no ProxyID", "": "Nomad's PATH"} {
		if _, err := read(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got error %v, want %q", text, err, want)
		}
	}
}
