package httpapi

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"consul.internal/acl"
	"consul.internal/httpapi/edge"
	"consul.internal/internal/warning"
)

// fullJSON returns the JSON of a T in which every field is set.
func fullJSON[T any](t *testing.T) string {
	t.Helper()
	var fill func(v reflect.Value, outer []reflect.Type)
	fill = func(v reflect.Value, outer []reflect.Type) {
		switch {
		case v.Type() == reflect.TypeFor[time.Time](), slices.Contains(outer, v.Type()):
		case v.Kind() == reflect.Pointer:
			v.Set(reflect.New(v.Type().Elem()))
			fill(v.Elem(), outer)
		case v.Kind() == reflect.Slice:
			v.Set(reflect.MakeSlice(v.Type(), 1, 1))
			fill(v.Index(0), outer)
		case v.Kind() == reflect.Map:
			item := reflect.New(v.Type().Elem()).Elem()
			fill(item, outer)
			v.Set(reflect.MakeMap(v.Type()))
			v.SetMapIndex(reflect.ValueOf("key").Convert(v.Type().Key()), item)
		case v.Kind() == reflect.Struct:
			for f, inner := range v.Fields() {
				if f.IsExported() {
					fill(inner, append(outer, v.Type()))
				}
			}
		case v.Kind() == reflect.String:
			v.SetString("default")
		case v.Kind() == reflect.Bool:
			v.SetBool(true)
		case v.CanInt(), v.CanUint(), v.CanFloat():
			v.Set(reflect.ValueOf(1).Convert(v.Type()))
		}
	}
	value := new(T)
	fill(reflect.ValueOf(value).Elem(), nil)
	text, err := json.Marshal(value)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// checkWrite returns the error, or else the warnings, of a request such as "PUT /v1/txn?dc=a".
func checkWrite(t *testing.T, routes []edge.Route, request, body string) string {
	t.Helper()
	method, target, _ := strings.Cut(request, " ")
	r, w, mux := httptest.NewRequest(method, target, strings.NewReader(body)), httptest.NewRecorder(), http.NewServeMux()
	outcome := "no route"
	for _, rt := range routes {
		mux.HandleFunc(rt.Path, func(w http.ResponseWriter, r *http.Request) {
			outcome = ""
			if err := rt.CheckWrite(w.Header(), r); err != nil {
				outcome = "refused: " + err.Error()
			}
			for _, text := range warning.From(w.Header()) {
				outcome += "warning: " + string(text)
			}
		})
	}
	mux.ServeHTTP(w, r)
	return outcome
}

// TestFieldsOfClients checks that what real clients send, and what replies have, passes without a warning.
func TestFieldsOfClients(t *testing.T) {
	routes := newTestServer(t, &fakeCaller{}, nil).routes()
	const proxy = `{"destination_service_name":"a","access_logs":{"json_format":"{}"},"mesh_gateway":{"mode":"local"},
		"upstreams":[{"destination_name":"b","destination_peer":"east","local_bind_port":1}],"expose":{"paths":[{"local_path_port":1}]}}`
	for _, tt := range [][2]string{
		{"PUT /v1/agent/service/register", fullJSON[api.AgentServiceRegistration](t)},
		{"PUT /v1/agent/service/register", `{"connect":[{"sidecar_service":[{"proxy":[` + proxy + `]}]}]}`},
		{"PUT /v1/agent/check/register", fullJSON[api.AgentCheckRegistration](t)},
		{"PUT /v1/agent/token/default", fullJSON[api.AgentToken](t)},
		{"POST /v1/agent/connect/authorize", fullJSON[api.AgentAuthorizeParams](t)},
		{"PUT /v1/catalog/register", fullJSON[api.CatalogRegistration](t)},
		{"PUT /v1/catalog/register", `{"Checks":` + fullJSON[api.HealthChecks](t) + `}`},
		{"PUT /v1/catalog/register", `{"node":"a","token":"t","WriteRequest":{"Token":"t"},"ModifyIndex":7,"service":{"proxy":` + proxy + `}}`},
		{"PUT /v1/catalog/deregister", fullJSON[api.CatalogDeregistration](t)},
		{"PUT /v1/catalog/deregister", `{"node":"a","serviceid":"b","Token":"t","WriteRequest":{"Token":"t"},"PeerName":""}`},
		{"PUT /v1/coordinate/update", fullJSON[api.CoordinateEntry](t)},
		{"PUT /v1/txn", fullJSON[api.TxnOps](t)},
		{"PUT /v1/session/create", fullJSON[api.SessionEntry](t)},
		{"POST /v1/query", fullJSON[api.PreparedQueryDefinition](t)},
		{"PUT /v1/query/id", `{"Service":{"Peer":"","Failover":{"Targets":[{"Peer":"east"}]}},"CreateIndex":1}`},
		{"PUT /v1/acl/token/id", fullJSON[api.ACLTokenExpanded](t)},
		{"PUT /v1/acl/token/id", fullJSON[api.ACLTokenListEntry](t)},
		{"PUT /v1/acl/token/id/clone", fullJSON[api.ACLTokenListEntry](t)},
		{"PUT /v1/acl/block/id", fullJSON[acl.Block](t)},
		{"PUT /v1/acl/policy", fullJSON[api.ACLPolicy](t)},
		{"PUT /v1/acl/role", fullJSON[api.ACLRole](t)},
		{"PUT /v1/acl/auth-method", fullJSON[api.ACLAuthMethod](t)},
		{"PUT /v1/acl/binding-rule", fullJSON[api.ACLBindingRule](t)},
		{"POST /v1/acl/login", fullJSON[api.ACLLoginParams](t)},
		{"PUT /v1/acl/bootstrap", fullJSON[api.BootstrapRequest](t)},
		{"PUT /v1/acl/update", fullJSON[api.ACLEntry](t)},
		{"PUT /v1/connect/intentions/exact", fullJSON[api.Intention](t)},
		{"PUT /v1/operator/autopilot/configuration", fullJSON[api.AutopilotConfiguration](t)},
		{"POST /v1/operator/keyring", `{"Key":"k","Token":"t","RelayFactor":1,"LocalOnly":false}`},
		{"PUT /v1/internal/service-virtual-ip", fullJSON[api.AssignServiceManualVIPsRequest](t)},
		{"PUT /v1/connect/ca/configuration", `{"Config":{"LeafCertTTL":"72h","root_pki_path":"p"}}`},
	} {
		if got := checkWrite(t, routes, tt[0], tt[1]); got != "" {
			t.Errorf("%s %s\n%s", tt[0], tt[1], got)
		}
	}
}

func TestSlipsInWrites(t *testing.T) {
	routes := newTestServer(t, &fakeCaller{}, nil).routes()
	for _, tt := range [][3]string{
		{"PUT /v1/catalog/deregister", `{"Node":"a","service_id":""}`, `the nearest known field is "ServiceID"`},
		{"PUT /v1/catalog/deregister", `{"Node":"a","PeerName":"east"}`, "refused"},
		{"PUT /v1/catalog/register", `{"Service":{"Check":{"Status":"critical"}}}`, `another level has "Check"`},
		{"PUT /v1/catalog/register", `{"Service":{"Namespace":"team"}}`, "refused"},
		{"PUT /v1/agent/service/register", `{"Name":"a","peer_name":"east"}`, "refused"},
		{"PUT /v1/txn", `[{"KV":{"Verb":"delete-tree","Prefix":"a/"}}]`, "refused"},
		{"PUT /v1/txn", `[{"KV":{"Verb":"delete-tree","Key":"a/","Partition":"p"}}]`, "refused"},
		{"PUT /v1/session/create", `{"ServiceChecks":[{"ID":"a","Namespace":"team"}]}`, "refused"},
		{"PUT /v1/acl/token", `{"TTL":"5m"}`, `the nearest known field is "ExpirationTTL"`},
		{"PUT /v1/acl/token/id/clone", `{"ExpirationTTL":"1h"}`, "warning"},
		{"POST /v1/query", `{"Service":{"Service":"a","Peer":"east"}}`, "refused"},
		{"POST /v1/query", `{"Service":{"Service":"a"},"OnlyPassing":true}`, `another level has "Service.OnlyPassing"`},
		{"POST /v1/query", `{"Service":{"Service":"a","Tag":"b"}}`, "refused"},
		{"POST /v1/query", `{"Service":{"Service":"a"},"Description":"b"}`, "warning"},
		{"PUT /v1/drain", `{"Zone":"a","Other":null}`, "refused"},
		{"PUT /v1/drain?dry_run", ``, `the nearest known parameter is "dry-run"`},
		{"PUT /v1/drain?dry-run=0&dry-run=1", ``, "repeated"},
		{"POST /v1/query", `{"Service":{"Service":"a","PassingOnly":true}}`, `refused`},
		{"PUT /v1/catalog/deregister", `{"Node":"a","ServiceName":"b"}`, `the nearest known field is "ServiceID"`},
		{"PUT /v1/enrolment/replace-root", `{"Other":false}`, "refused"},
		{"PUT /v1/undo/1", `{"DryRun":true}`, "refused"},
		{"PUT /v1/undo/1", `dry-run=true`, "not JSON"},
		{"PUT /v1/undo/zone/a?token_id=b", ``, `the nearest known parameter is "token-id"`},
		{"DELETE /v1/dns/zones/a?name=b", ``, "refused"},
		{"PUT /v1/dns/zones/a?dry-run", ``, "refused"},
		{"DELETE /v1/kv/a?recurse&DryRun=yes", ``, "refused"},
	} {
		if got := checkWrite(t, routes, tt[0], tt[1]); !strings.Contains(got, tt[2]) {
			t.Errorf("%s %s: got %q, want %q", tt[0], tt[1], got, tt[2])
		}
	}
}

// TestWritesReachWhatTheyName checks the parts of a request that select its object, or would select too much.
func TestWritesReachWhatTheyName(t *testing.T) {
	caller := &fakeCaller{}
	s := newTestServer(t, caller, func(c *Config) { c.ACLs = true })
	for _, tt := range [][4]string{ // the last item is a part of the call to the server, or "" if there must be none
		{"DELETE", "/v1/kv/a?recurse&datacenter=ams", "", `"Datacenter":"ams"`},
		{"GET", "/v1/kv/a?dc=fra&datacenter=ams", "", `"Datacenter":"ams"`},
		{"PUT", "/v1/kv/a?dc=fra&datacenter=", "", `"Datacenter":"fra"`},
		{"PUT", "/v1/coordinate/update", `{"Node":"a","Datacenter":"ams"}`, `"Datacenter":"ams"`},
		{"PUT", "/v1/internal/service-virtual-ip", `{"Service":"a","Datacenter":"ams"}`, `"Datacenter":"ams"`},
		{"PUT", "/v1/catalog/register", `{"Service":{"Proxy":{"destination_service_name":"db"}}}`, `"DestinationServiceName":"db"`},
		{"PUT", "/v1/txn", `[{"Service":{"Verb":"set","Service":{"Proxy":{"local_service_port":80}}}}]`, `"LocalServicePort":80`},
		{"PUT", "/v1/connect/intentions/exact?source=a&destination=b", `{"Action":"allow","SourceNS":"team"}`, ""},
		{"PUT", "/v1/txn", `[{"Node":{"Verb":"delete","Node":{"Node":"a","Datacenter":"ams"}}}]`, ""},
		{"PUT", "/v1/txn", `[{"Service":{"Verb":"delete","Node":"a","Service":{"ID":"b","Datacenter":"ams"}}}]`, ""},
		{"PUT", "/v1/txn?dc=ams", `[{"Node":{"Verb":"delete","Node":{"Node":"a","Datacenter":"ams"}}}]`, "delete"},
		{"PUT", "/v1/acl/token", `{"ExpirationTTL":""}`, ""},
		{"PUT", "/v1/acl/token", `{"ExpirationTTL":null,"Description":"ci"}`, `"ci"`},
		{"PUT", "/v1/drain", `{"WholeDatacenter":true,"Service":"","Reason":"","For":"1h"}`, ""},
		{"PUT", "/v1/drain", `{"WholeDatacenter":true,"Service":null,"For":"1h"}`, "Datacenter"},
		{"PUT", "/v1/drain", `{"Zone":"a","NodeMeta":null,"WholeDatacenter":false,"Service":"","Reason":"","For":"1h0m0s"}`, ""},
		{"PUT", "/v1/dns/records", `{"Changes":[{"Verb":"delete","Name":"a.example","Type":"A","Data":[]}]}`, ""},
		{"PUT", "/v1/dns/records", `{"Changes":[{"Verb":"delete","Name":"a.example","Type":"A","Data":null}]}`, "a.example"},
		{"PUT", "/v1/dns/keys/k", `{"Zone":"example","Names":[]}`, ""},
		{"PUT", "/v1/dns/keys/k", `{"Zone":"example","Names":null}`, "example"},
		{"PUT", "/v1/dns/keys/k", `{"Zone":"example","Names":[],"Types":[],"Transfer":true}`, "example"},
	} {
		caller.first = nil
		r := do(s, tt[0], tt[1], tt[2])
		call, err := json.Marshal(caller.first)
		if (tt[3] == "" && (caller.first != nil || r.StatusCode != http.StatusBadRequest)) || !strings.Contains(string(call), tt[3]) {
			t.Errorf("%s %s %s: status %d and the call %s (%v), want %q", tt[0], tt[1], tt[2], r.StatusCode, call, err, tt[3])
		}
	}
}
