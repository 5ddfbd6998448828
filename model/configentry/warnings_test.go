package configentry

import (
	"strings"
	"testing"
)

func TestWarnings(t *testing.T) {
	const resolver, defaults = `"Kind":"service-resolver","Name":"web",`, `"Kind":"service-defaults","Name":"web",`
	for _, c := range []struct{ fields, want string }{
		{`"Kind":"service-router","Name":"web"`, `service-router "web": entries of this kind are stored, but have no effect`},
		{`"Kind":"terminating-gateway","Name":"out"`, "entries of this kind"},
		{`"Kind":"service-resolver","Name":"*"`, "no wildcard"},
		{resolver + `"PrioritizeByLocality":{"Mode":"failover"}`, ""},
		{resolver + `"PrioritizeByLocality":{"Mode":"near"}`, `Mode "near" is unknown`},
		{`"Kind":"proxy-defaults","Name":"global","PrioritizeByLocality":{"Mode":"failover"}`, ""},
		{resolver + `"LoadBalancer":{"Policy":"least_request"}`, ""},
		{resolver + `"LoadBalancer":{"Policy":"least_request","LeastRequestConfig":{"ChoiceCount":3}}`, "LeastRequestConfig is"},
		{resolver + `"LoadBalancer":{"Policy":"maglev"}`, "nothing to hash"},
		{resolver + `"LoadBalancer":{"Policy":"maglev","HashPolicies":[{"SourceIP":true},{"Field":"cookie","FieldValue":"c"}]}`,
			"HashPolicies[1] has no effect"},
		{`"Kind":"service-splitter","Name":"web","Splits":[{"Weight":100,"RequestHeaders":{"Remove":["a"]}}]`, "Splits[0].RequestHeaders is"},
		{resolver + `"Failover":{"*":{"Datacenters":["dc2","dc9"]}}`, `Failover["*"] leads to the unknown datacenter "dc9"`},
		{resolver + `"Failover":{"*":{"Targets":[{"Peer":"p"}]}}`, `Failover["*"].Targets[0].Peer is`},
		{resolver + `"Redirect":{"Datacenter":"dc9"}`, "Redirect leads to the unknown"},
		{resolver + `"ConnectTimeout":"1s","Failover":{"*":{"Targets":[{"Datacenter":"dc2","Namespace":"default"}]}}`, ""},
		{defaults + `"Protocol":"http","Mode":"direct","MeshGateway":{"Mode":"none"},"EnvoyExtensions":[],"MaxInboundConnections":1`, ""},
		{defaults + `"MutualTLSMode":"permissive"`, "MutualTLSMode is"},
		{defaults + `"UpstreamConfig":{"Defaults":{"Limits":{"MaxConnections":1,"MaxConcurrentRequests":1}}}`, "Limits.MaxConcurrentRequests is"},
		{`"Kind":"proxy-defaults","Name":"global","Config":{"protocol":"htpp"}`, `Config.protocol "htpp" is unknown`},
		{`"Kind":"proxy-defaults","Name":"global","Config":{"handshake_timeout_ms":1,"envoy_x":1}`, "Config.envoy_x is"},
		{`"Kind":"mesh","TLS":{"Incoming":{"TLSMinVersion":"TLSv1_3"}},"ValidateClusters":true`, "ValidateClusters is"},
		{`"Kind":"service-intentions","Name":"web","Sources":[{"Name":"a","Action":"allow"}]`, ""},
		{`"Kind":"service-intentions","Name":"web","Sources":[{"Name":"a","Permissions":[{"Action":"allow","HTTP":{"PathExact":"/"}}]}]`,
			"the intention denies connections"},
	} {
		e, err := DecodeJSON([]byte("{" + c.fields + "}"))
		if err == nil {
			err = e.Prepare()
		}
		if err != nil {
			t.Fatalf("decoding and preparing %s failed: %v", c.fields, err)
		}
		got := e.Warnings([]string{"dc1", "dc2"})
		if len(got) != min(1, len(c.want)) || (c.want != "" && !strings.Contains(string(got[0]), c.want)) {
			t.Errorf("%s: %q, want %q", c.fields, got, c.want)
		}
	}
}

// Stored and replicated entries pass through Prepare, and only a user's writes through Admit.
func TestUnknownProtocolIsRefusedOnlyWhenWritten(t *testing.T) {
	e := &Entry{Kind: KindServiceDefaults, Name: "web", Body: Body{ServiceDefaults: &ServiceDefaults{Protocol: "htpp"}}}
	if err := e.Prepare(); err != nil {
		t.Fatal(err)
	}
	if err := Admit(nil, e.Kind, e.Name, e); err == nil || !strings.Contains(err.Error(), `"htpp"`) {
		t.Error(err)
	}
}
