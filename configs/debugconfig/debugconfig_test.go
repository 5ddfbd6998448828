package debugconfig

import (
	"encoding/json"
	"net/http"
	"reflect"
	"strings"
	"testing"
	"time"

	"consul.internal/configs"
	"consul.internal/model/definition"
)

// TestDebugConfig checks that the DebugConfig of /v1/agent/self has the settings,
// without secrets.
func TestDebugConfig(t *testing.T) {
	settings, _, err := configs.Load([]string{"-dev", "-bind=127.0.0.7", "-hcl", `
encrypt = "c2VjcmV0LWdvc3NpcC1rZXktMTIzNDU2Nzg5MGFiY2Q="
acl { tokens { agent = "very-secret" } }
service {
  name = "web"
  port = 80
  token = "very-secret"
  check { http = "http://user:very-secret@127.0.0.1/" interval = "10s" header = { Authorization = ["very-secret"] } }
}`}, configs.SystemHost())
	if err != nil {
		t.Fatal(err)
	}
	got := Of(settings, "id")
	text, err := json.Marshal(got)
	if err != nil {
		t.Fatal(err)
	}
	if strings.Contains(string(text), "secret") {
		t.Errorf("a secret is shown: %s", text)
	}
	for name, want := range map[string]any{
		"SerfAdvertiseAddrLAN": "tcp://127.0.0.7:8301", "NodeID": "id", "ServerMode": true, "DNSNodeTTL": "0s",
		"CheckUpdateInterval": "5m0s", "EncryptKey": "hidden", "RPCBindAddr": "tcp://127.0.0.7:8300",
		"JoiningInterval": "30s", "ServerRejoinAgeMax": "168h0m0s",
	} {
		if !reflect.DeepEqual(got[name], want) {
			t.Errorf("%s is %v, want %v", name, got[name], want)
		}
	}
	services := got["Services"].([]any)
	if len(services) != 1 || services[0].(map[string]any)["Name"] != "web" {
		t.Errorf("services: %v", services)
	}
}

// TestPlainHidesSecrets checks that withoutSecrets and plain replace secrets in
// addresses and fields.
func TestPlainHidesSecrets(t *testing.T) {
	for in, want := range map[string]string{
		"http://u:p@h/x": "http://u:***@h/x",
		"provider=aws secret_access_key=abc region=x": "provider=aws secret_access_key=hidden region=x", "10.0.0.1": "10.0.0.1",
		`provider=os password="a b" region=x`: "provider=os password=hidden region=x",
	} {
		if got := withoutSecrets(in); got != want {
			t.Errorf("%s is shown as %s", in, got)
		}
	}
	got := plain(reflect.ValueOf(struct {
		Token  string
		Header http.Header
		Wait   time.Duration
		Check  *definition.Service
	}{"x", http.Header{"A": {"b"}}, time.Second, nil}))
	if want := map[string]any{"Token": hidden, "Header": hidden, "Wait": "1s", "Check": nil}; !reflect.DeepEqual(got, want) {
		t.Errorf("debug configuration = %v, want %v", got, want)
	}
}
