package services

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
	"consul.internal/cmd/consul/commandtest"
)

func TestServicesRegister(t *testing.T) {
	var bodies []map[string]any
	s := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var body map[string]any
		if r.Method == http.MethodPut && json.NewDecoder(r.Body).Decode(&body) == nil {
			bodies = append(bodies, body)
		}
	}))
	defer s.Close()
	t.Setenv("CONSUL_HTTP_ADDR", s.URL)
	code, out, errs := commandtest.Run(t, Commands(), "services", "register", "-name=api", "-id=a1", "-port=80", "-tag=x", "--tag=y", "-meta=k=v=w",
		"-address=10.0.0.1", "-tagged-address=wan=[2001:db8::1]:443", "-tagged-address=lan=10.0.0.9")
	if code != 0 || out != "Registered service: api\n" || errs != "" {
		t.Fatalf("exit %d, %q, %q", code, out, errs)
	}
	got, err := json.Marshal(bodies)
	if err != nil {
		t.Fatal(err)
	}
	want := `[{"Address":"10.0.0.1","Check":null,"Checks":null,"ID":"a1","Meta":{"k":"v=w"},"Name":"api","Port":80,"TaggedAddresses":{"lan":{"Address":"10.0.0.9","Port":0},"wan":{"Address":"2001:db8::1","Port":443}},"Tags":["x","y"]}]`
	if string(got) != want {
		t.Errorf("sent %s\nwant %s", got, want)
	}
	bodies = nil
	file := filepath.Join(t.TempDir(), "svc.hcl")
	text := `services { name = "one" port = 1 check { ttl = "1h" } }
services { name = "two" id = "t2" ports = [{ name = "a" port = 1 }, { name = "b" port = 2 default = true }] checks = [{ http = "http://x" interval = "10s" }] }`
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if code, out, errs = commandtest.Run(t, Commands(), "services", "register", file); code != 0 ||
		out != "Registered service: one\nRegistered service: two\n" {
		t.Fatalf("exit %d, %q, %q", code, out, errs)
	}
	if check := bodies[0]["Checks"].([]any)[0].(map[string]any); check["TTL"] != "1h0m0s" {
		t.Errorf("check %v", check)
	}
	if check := bodies[1]["Checks"].([]any)[0].(map[string]any); check["HTTP"] != "http://x" || check["Interval"] != "10s" {
		t.Errorf("check %v", check)
	}
	if ports, err := json.Marshal(bodies[1]["Ports"]); err != nil ||
		string(ports) != `[{"Default":false,"Name":"a","Port":1},{"Default":true,"Name":"b","Port":2}]` {
		t.Errorf("ports %s, %v", ports, err)
	}
	if code, out, _ = commandtest.Run(t, Commands(), "services", "deregister", file); code != 0 ||
		out != "Deregistered service: one\nDeregistered service: t2\n" {
		t.Errorf("exit %d, %q", code, out)
	}
	if code, _, errs = commandtest.Run(t, Commands(), "services", "register", "nothere.json"); code != 1 ||
		!strings.HasPrefix(errs, "Error: config: Open failed on nothere.json. open nothere.json: no such file or directory") {
		t.Errorf("exit %d, %q", code, errs)
	}
}

func TestTaggedAddresses(t *testing.T) {
	for text, want := range map[string]api.ServiceAddress{
		"10.0.0.1":         {Address: "10.0.0.1"},
		"10.0.0.1:80":      {Address: "10.0.0.1", Port: 80},
		"[2001:db8::1]:80": {Address: "2001:db8::1", Port: 80},
		"2001:db8::1":      {Address: "2001:db8::1"},
		"host.example:1":   {Address: "host.example", Port: 1},
	} {
		got, err := taggedAddresses(command.Map{"wan": text})
		if err != nil || got["wan"] != want {
			t.Errorf("taggedAddresses(%s) = %v, %v; want wan to be %v", text, got, err, want)
		}
	}
	if _, err := taggedAddresses(command.Map{"wan": "h:99999"}); err == nil {
		t.Error("port 99999 was taken")
	}
}

func TestFileWithLimitThatWouldBeDropped(t *testing.T) {
	const upstream = `connect { sidecar_service { proxy { upstreams = [{ destination_name = "db", local_bind_port = 1, %s = "ams" }] } } }`
	for more, want := range map[string]string{
		`namespace = "team"`: "namespace", `partition = "p"`: "partition", fmt.Sprintf(upstream, "datacentre"): `"Datacenter"`,
		`namespace = "default"`: "", fmt.Sprintf(upstream, "datacenter"): "",
	} {
		file := filepath.Join(t.TempDir(), "a.hcl")
		if err := os.WriteFile(file, []byte("service {\nname = \"web\"\nport = 80\n"+more+"\n}"), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := fileRegistrations([]string{file}); (err == nil) != (want == "") || (err != nil && !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: got %v, want an error with %s", more, err, want)
		}
	}
}
