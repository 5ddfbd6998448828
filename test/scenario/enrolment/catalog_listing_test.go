package enrolment_test

import (
	"strings"
	"testing"

	"consul.internal/test/lab"
)

// TestListingsAreCurrent checks that the cached lists of services and nodes follow each change, and each token's rights.
func TestListingsAreCurrent(t *testing.T) {
	withStatusFleet(t, func(f *lab.Fleet) {
		narrow := createPolicyToken(f, `service "shop" { policy = "read" } node_prefix "" { policy = "read" }`)
		want := func(token, list, text string, listed bool) {
			f.T.Helper()
			for range 2 {
				if body, _ := f.Request("fra1", token, "GET /v1/catalog/"+list, ""); strings.Contains(body, text) != listed {
					f.T.Errorf("the list of %s is %s; want it to contain %s: %t", list, body, text, listed)
				}
			}
		}
		register := func(address, service string) {
			f.Insist("app1", "PUT /v1/catalog/register", `{"Node": "east", "Address": "`+address+`", "Service": `+service+`}`)
		}
		want(f.Root, "services", `"shop"`, false)
		want(f.Root, "nodes", `"east"`, false)
		register("10.9.0.1", `{"Service": "shop"}`)
		register("10.9.0.1", `{"Service": "db"}`)
		want(f.Root, "services", `"shop":[]`, true)
		want(narrow, "services", `"db"`, false)
		want(narrow, "services", `"shop"`, true)
		want(f.Root, "services", `"db":[]`, true)
		want(f.Root, "nodes", `"10.9.0.1"`, true)
		register("10.9.0.2", `{"Service": "shop", "Tags": ["v2"]}`)
		want(f.Root, "services", `"shop":["v2"]`, true)
		want(f.Root, "nodes", `"10.9.0.1"`, false)
		f.Insist("app1", "PUT /v1/catalog/deregister", `{"Node": "east"}`)
		want(f.Root, "services", `"shop"`, false)
	})
}
