package clustercopy

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/internal/client/consulhttp"
	"consul.internal/internal/fault"
)

// scripted answers each path with "STATUS BODY"; answers that are separated by "|" come in turn.
type scripted map[string]string

func (s scripted) RoundTrip(r *http.Request) (*http.Response, error) {
	answer, rest, more := strings.Cut(s[r.URL.Path], "|")
	if more {
		s[r.URL.Path] = rest
	}
	w := httptest.NewRecorder()
	switch status, body, _ := strings.Cut(answer, " "); status {
	case "":
		switch {
		case r.URL.Path == "/v1/txn":
			fmt.Fprint(w, "{}")
		case r.Method == http.MethodGet && strings.HasPrefix(r.URL.Path, "/v1/config/") && strings.Count(r.URL.Path, "/") > 3:
			w.WriteHeader(http.StatusNotFound) // a single entry
		default:
			fmt.Fprint(w, "[]")
		}
	case "slow":
		<-r.Context().Done()
		return nil, r.Context().Err()
	case "unconfirmed":
		w.Header().Set(fault.ReasonHeader, string(fault.UnconfirmedWrite))
		w.WriteHeader(http.StatusInternalServerError)
		fmt.Fprint(w, body)
	case "filtered":
		w.Header().Set("X-Consul-Results-Filtered-By-ACLs", "true")
		fmt.Fprint(w, body)
	default:
		var code int
		fmt.Sscan(status, &code)
		w.WriteHeader(code)
		fmt.Fprint(w, body)
	}
	return w.Result(), nil
}

func TestBadInput(t *testing.T) {
	const kv, a, ab = "/v1/kv/", `200 [{"Key":"a"}]`, `200 [{"Key":"a"},{"Key":"b"}]`
	for _, c := range []struct {
		name     string
		kind     Kind
		from, to scripted
		want     string
	}{
		{"slow once", keys(), scripted{kv: "slow|" + a}, nil, "create a;"},
		{"slow", keys(), scripted{kv: "slow"}, nil,
			"fatal the source at http://x: the cluster's agent did not answer within 1m0s; check it, or raise -timeout"},
		{"429 for a while", keys(), scripted{kv: "429|429|500 No cluster leader|" + a}, nil, "create a;"},
		{"429", keys(), scripted{kv: "429"}, nil, "fatal the source at http://x: status 429"},
		{"token expires", keys(), scripted{kv: "403 ACL not found"}, nil, "fatal the source does not know the token"},
		{"403", keys(), scripted{kv: "403 Permission denied"}, nil, "the source: status 403"},
		{"hidden keys are not pruned", keys(), scripted{kv: `filtered [{"Key":"c"}]`}, scripted{kv: ab}, "create c; partial"},
		{"a 404 of a proxy prunes nothing", keys(), scripted{kv: "404 page not found"}, scripted{kv: ab}, "the source: status 404"},
		{"a 404 prunes no queries", queries(), scripted{"/v1/query": "404"}, scripted{"/v1/query": `200 [{"Name":"a"}]`}, "the source: status 404"},
		{"a 404 makes no agent external", externalNodes(), scripted{"/v1/health/state/any": "404"}, nil, "the source: status 404"},
		{"a creation that may have happened", queries(), scripted{"/v1/query": `200 [{"ID":"1"}]`},
			scripted{"/v1/query": "200 []|500 No cluster leader; the change may or may not have happened|200"}, "fatal the destination"},
		{"a creation that may have happened, reworded", queries(), scripted{"/v1/query": `200 [{"ID":"1"}]`},
			scripted{"/v1/query": "200 []|unconfirmed No cluster leader, new words|200"}, "fatal the destination"},
		{"an unconfirmed write of a key is repeated", keys(), scripted{kv: a},
			scripted{"/v1/txn": "unconfirmed new words|unconfirmed new words|200 {}"}, "create a;"},
		{"one key is refused", keys(), scripted{kv: ab}, scripted{"/v1/txn": "409|409 long|200 {}"}, `create a the destination: status 409 "long"; create b;`},
		{"name is not UTF-8", keys(), scripted{kv: `200 [{"Key":"\ufffd"}]`, "/v1/txn": "409"}, nil, "blocked \uFFFD the key's name is not UTF-8"},
		{"locked here", keys(), scripted{kv: a}, scripted{kv: `200 [{"Key":"a","Flags":1,"Session":"s"}]`}, "blocked a in the destination a session"},
		{"403 for one policy", policies(),
			scripted{"/v1/acl/policies": `200 [{"ID":"1","Name":"a"},{"ID":"2","Name":"b"}]`, "/v1/acl/policy/1": "403", "/v1/acl/policy/2": "200 {}"}, nil,
			`blocked a the source: status 403 ""; create b; partial`},
		{"older list of tokens", tokens(),
			scripted{"/v1/acl/tokens": `200 [{"AccessorID":"1"}]`, "/v1/acl/token/1": `200 {"SecretID":"s3cret"}`}, scripted{"/v1/acl/token": "500 bad s3cret"},
			`create 1 the destination: status 500 "bad hidden";`},
		{"legacy token", tokens(), scripted{"/v1/acl/tokens": `200 [{"AccessorID":"1","SecretID":"s","Legacy":true}]`},
			nil, "blocked 1 the ACL token is a legacy token"},
		{"no ACLs here", roles(), scripted{"/v1/acl/roles": `200 [{"Name":"a"}]`},
			scripted{"/v1/acl/roles": "401 ACL support disabled"}, "the destination has no ACLs"},
		{"metadata of an intention", configEntries(),
			scripted{"/v1/config/service-intentions": `200 [{"Name":"db","Sources":[{"Name":"web","LegacyMeta":{"a":"b"}}]}]`}, nil,
			"skip metadata of the intention web => db a config entry has no metadata for single sources; " +
				"the intention is copied without it; create service-intentions/db;"},
		{"older kinds", configEntries(),
			scripted{"/v1/config/mesh": "500 invalid config entry kind: mesh",
				"/v1/config/service-defaults": `200 [{"Name":"a"}]`}, nil, "create service-defaults/a;"},
	} {
		synctest.Test(t, func(t *testing.T) {
			cluster := func(name string, s scripted) *Cluster {
				return &Cluster{Name: name, Timeout: time.Minute, Client: &consulhttp.Client{URL: "http://x", Transport: s}}
			}
			to := cluster("destination", c.to)
			p, err := Compare(t.Context(), c.kind, cluster("source", c.from), to)
			if err == nil {
				err = p.Apply(t.Context(), to, true, func(int) {})
			}
			got := fmt.Sprint(err)
			if Fatal(err) {
				got = "fatal " + got
			} else if err == nil {
				got = ""
				for _, c := range p.Changes {
					if c.Err != nil {
						c.Detail = c.Err.Error()
					}
					got += strings.TrimSpace(fmt.Sprintln(c.Action, c.Name, c.Detail)) + "; "
				}
				if p.Partial {
					got += "partial"
				}
			}
			if !strings.HasPrefix(got, c.want) {
				t.Errorf("%s:\ngot  %s\nwant %s", c.name, got, c.want)
			}
		})
	}
}

// TestMissingListPrunesNothing uses a 404, which may come from an older version or from a proxy.
func TestMissingListPrunesNothing(t *testing.T) {
	cluster := func(answer string) *Cluster {
		return &Cluster{Timeout: time.Hour, Client: &consulhttp.Client{URL: "http://x", Transport: scripted{"/v1/acl/roles": answer}}}
	}
	if p, err := Compare(t.Context(), roles(), cluster("404"), cluster(`200 [{"Name":"a"}]`)); err != nil || len(p.Changes) > 0 {
		t.Errorf("Compare = %+v, %v; want no changes", p, err)
	}
}

func TestAddressOfAWebPage(t *testing.T) {
	c := &Cluster{Name: "source", Timeout: time.Hour, Client: &consulhttp.Client{URL: "http://x/ui", Transport: scripted{"/ui/v1/status/leader": "200 <html>"}}}
	if err := Check(t.Context(), c, c); err == nil || !strings.Contains(err.Error(), "check that http://x/ui has") {
		t.Error(err)
	}
}
