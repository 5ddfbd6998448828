package definition

import (
	"errors"
	"strings"
	"testing"
	"time"

	"consul.internal/internal/fault"
)

func TestValidateCheck(t *testing.T) {
	const s = time.Second
	for _, tt := range []struct {
		name string
		def  Check
		kind CheckKind
		err  string
	}{
		{"none", Check{}, "", "TTL must be > 0 for TTL checks"},
		{"negative ttl", Check{TTL: -s}, "", "TTL must be > 0 for TTL checks"},
		{"ttl", Check{TTL: s}, TTLCheck, ""},
		{"http", Check{HTTP: "http://x/", Interval: s}, HTTPCheck, ""},
		{"https", Check{HTTP: "https://x/", Interval: s}, HTTPCheck, ""},
		{"no interval", Check{HTTP: "http://x/"}, HTTPCheck, "Interval must be > 0 for Script, HTTP, H2PING, TCP, UDP or OSService checks"},
		{"ttl and interval", Check{HTTP: "http://x/", Interval: s, TTL: s}, HTTPCheck, "Interval and TTL cannot both be specified"},
		{"two kinds", Check{HTTP: "http://x/", TCP: "x:1", Interval: s}, HTTPCheck, "http and tcp"},
		{"script", Check{Args: []string{"true"}, Interval: s}, ScriptCheck, ""},
		{"docker", Check{Args: []string{"true"}, DockerContainerID: "c", Interval: s}, DockerCheck, ""},
		{"docker without command", Check{DockerContainerID: "c", Interval: s}, DockerCheck, "needs Args"},
		{"docker path", Check{Args: []string{"true"}, DockerContainerID: "../c", Interval: s}, DockerCheck, "not a valid ID or name"},
		{"alias", Check{AliasService: "x"}, AliasCheck, ""},
		{"alias of both", Check{AliasService: "x", AliasNode: "n"}, AliasCheck, ""},
		{"alias with interval", Check{AliasService: "x", Interval: s}, AliasCheck, "Interval cannot be set for Alias checks"},
		{"alias with ttl", Check{AliasService: "x", TTL: s}, AliasCheck, "TTL must be not be set for Alias checks"},
		{"udp", Check{UDP: "x:1", Interval: s}, UDPCheck, ""},
		{"grpc", Check{GRPC: "x:1/svc", Interval: s}, GRPCCheck, ""},
		{"h2ping", Check{H2PING: "x:1", Interval: s}, H2PINGCheck, ""},
		{"os service", Check{OSService: "getty@tty1.service", Interval: s}, OSServiceCheck, ""},
		{"os service pattern", Check{OSService: "get*", Interval: s}, OSServiceCheck, "is not a valid name of a systemd service"},
		{"os service long", Check{OSService: strings.Repeat("x", 256), Interval: s}, OSServiceCheck, "is not a valid name of a systemd service"},
		{"header name", Check{HTTP: "http://x", Header: map[string][]string{"a b": {"c"}}, Interval: s},
			HTTPCheck, `"a b" is not the name of an HTTP header`},
		{"header value", Check{HTTP: "http://x", Header: map[string][]string{"a": {"c\r\nd: e"}}, Interval: s}, HTTPCheck, "control characters"},
		{"named port", Check{TCP: "x:https", Interval: s}, TCPCheck, ""},
		{"large port", Check{TCP: "x:65536", Interval: s}, TCPCheck, "between 1 and 65535"},
		{"huge port", Check{UDP: "x:99999999999999999999", Interval: s}, UDPCheck, "between 1 and 65535"},
		{"port zero", Check{GRPC: "x:0/svc", Interval: s}, GRPCCheck, "between 1 and 65535"},
		{"exposed port", Check{TTL: s, ExposedPort: 70000}, TTLCheck, "ExposedPort 70000"},
		{"bad url", Check{HTTP: "ftp://x", Interval: s}, HTTPCheck, "http://127.0.0.1:8080/health"},
		{"bad method", Check{HTTP: "http://x", Method: "G T", Interval: s}, HTTPCheck, `"G T" is not an HTTP method`},
		{"bad tcp", Check{TCP: "localhost", Interval: s}, TCPCheck, `TCP must be HOST:PORT, not "localhost"`},
		{"negative timeout", Check{TCP: "x:1", Interval: s, Timeout: -s}, TCPCheck, "Timeout must not be negative"},
		{"status", Check{TTL: s, Status: "superb"}, TTLCheck, "Bad check status"},
		{"output size", Check{TTL: s, OutputMaxSize: -1}, TTLCheck, "OutputMaxSize must be positive"},
		{"thresholds", Check{TTL: s, FailuresBeforeWarning: 2, FailuresBeforeCritical: 1}, TTLCheck, "FailuresBeforeWarning can't be higher"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if k := tt.def.Kind(); k != tt.kind {
				t.Errorf("kind %q, want %q", k, tt.kind)
			}
			err := tt.def.Validate()
			switch {
			case tt.err == "" && err != nil:
				t.Errorf("refused: %v", err)
			case tt.err != "" && (err == nil || !strings.Contains(err.Error(), tt.err)):
				t.Errorf("error %v, want one with %q", err, tt.err)
			case tt.err != "" && !errors.Is(err, fault.Invalid):
				t.Errorf("error %v has not the kind invalid", err)
			}
		})
	}
}

func TestCommandsAreKnown(t *testing.T) {
	for _, tt := range []struct {
		def  Check
		runs bool
	}{
		{Check{Args: []string{"true"}}, true},
		{Check{DockerContainerID: "c"}, true},
		{Check{OSService: "x"}, false},
		{Check{HTTP: "http://x"}, false},
	} {
		if got := tt.def.RunsCommands(); got != tt.runs {
			t.Errorf("RunsCommands of %+v = %v, want %v", tt.def, got, tt.runs)
		}
	}
}
