package definition

import (
	"strings"
	"testing"
)

func decoded(t *testing.T, fields string) *Service {
	t.Helper()
	s, err := DecodeService(strings.NewReader(`{"Name":"web",` + fields + "}"))
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestWarnings(t *testing.T) {
	const upstream = `"Connect":{"SidecarService":{"Proxy":{"Upstreams":[{"DestinationName":"api","LocalBindPort":1,`
	for fields, want := range map[string]string{
		upstream + `"DestinationPort":"admin"}]}}}`:      "",
		upstream + `"DestinationPeer":"other"}]}}}`:      `service "web-sidecar-proxy": DestinationPeer of the upstream api is stored, but has no effect`,
		upstream + `"datacentre":"dc2"}]}}}`:             "Datacentre of the upstream api",
		upstream + `"MeshGateway":{"Mode":"local"}}]}}}`: "MeshGateway of the upstream api",
		upstream + `"Datacenter":"dc2","DestinationNamespace":"default","DestinationPeer":"","MeshGateway":{}}]}}}`: "",
		`"Proxy":{"Mode":"transparent","TransparentProxy":{"OutboundListenerPort":0}}`:                              "Proxy.Mode is",
		`"Kind":"ingress-gateway"`: "no ingress-gateway runs here",
	} {
		got := decoded(t, fields).Warnings()
		if len(got) != min(1, len(want)) || (want != "" && !strings.Contains(string(got[0]), want)) {
			t.Errorf("%s: %q, want %q", fields, got, want)
		}
	}
}

// A gateway that an earlier release accepted is refused as a new registration, but keeps no agent from starting.
func TestInvalidGateways(t *testing.T) {
	for fields, want := range map[string]string{
		`"Kind":"mesh-gateway"`: "Port must be non-zero",
		`"Kind":"terminating-gateway","Port":1,"Connect":{"SidecarService":{}}`:                      "cannot have a sidecar",
		`"Kind":"ingress-gateway","Proxy":{"Upstreams":[{"DestinationName":"a","LocalBindPort":1}]}`: "Proxy.Upstreams",
		`"Kind":"api-gateway","Proxy":{"LocalServicePort":1}`:                                        "Proxy.LocalServicePort",
	} {
		s := decoded(t, fields)
		if err := s.ValidateGateway(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("ValidateGateway of %s = %v, want an error with %q", fields, err, want)
		}
		found := (&Set{Services: []Service{*s}}).Examine(Rules{})
		if s.Validate() != nil || len(found.Errors) > 0 || !strings.Contains(strings.Join(found.Warnings, "\n"), want) {
			t.Errorf("%s in a file: %+v", fields, found)
		}
	}
	for _, fields := range []string{`"Kind":"mesh-gateway","Port":1`, `"Kind":"ingress-gateway"`, `"Connect":{"SidecarService":{}}`} {
		if err := decoded(t, fields).ValidateGateway(); err != nil {
			t.Errorf("ValidateGateway of %s failed: %v", fields, err)
		}
	}
}

func TestAddressWarnings(t *testing.T) {
	for address, want := range map[string]string{
		"": "", "10.0.0.5": "", "fe80::1": "", "db.example.com.": "", "my_host": "",
		"10.0.0.5:8080":       "write 10.0.0.5 as the address, and 8080 as the port",
		"[2001:db8::1]:80":    "write 2001:db8::1 as the address",
		"db.example.com:5432": "write db.example.com as the address",
		"http://10.0.0.5":     "write only the address", "10.0.0.5/24": "write only", "[::1]": "write only",
		"10.0.0.256": "four numbers", "10.0.01": "four numbers",
	} {
		for _, fields := range []string{`"Address":"` + address + `"`, `"TaggedAddresses":{"wan":{"Address":"` + address + `"}}`} {
			s := decoded(t, fields)
			inFile := (&Set{Services: []Service{*s}}).Examine(Rules{}).Warnings
			got := s.Warnings()
			if len(got) != min(1, len(want)) || len(inFile) != len(got) || (want != "" && !strings.Contains(string(got[0]), want)) {
				t.Errorf("%s: %q, and in a file %q, want %q", fields, got, inFile, want)
			}
		}
	}
}
