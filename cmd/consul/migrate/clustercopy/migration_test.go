package clustercopy

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"strings"
	"testing"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/client/consulhttp"
)

func scriptedCluster(s scripted) *Cluster {
	return &Cluster{Timeout: time.Hour, Client: &consulhttp.Client{URL: "http://x", Transport: s}}
}

// planOf returns m's plan for one kind as text.
func planOf(t *testing.T, m Migration, k Kind, from, to scripted) string {
	t.Helper()
	source := scripted{"/v1/status/leader": `200 "a"`, "/v1/acl/policies": "401 ACL support disabled"}
	dest := scripted{"/v1/status/leader": `200 "b"`, "/v1/operator/federation/primary": "200 {}"}
	maps.Copy(source, from)
	maps.Copy(dest, to)
	m.From, m.To = scriptedCluster(source), scriptedCluster(dest)
	if err := m.Prepare(t.Context()); err != nil {
		t.Fatal(err)
	}
	p, err := m.Compare(t.Context(), k)
	if err != nil {
		return err.Error()
	}
	var lines []string
	for _, c := range p.Changes {
		lines = append(lines, strings.TrimSpace(fmt.Sprintln(c.Action, c.Name, c.Detail)))
	}
	if p.Partial {
		lines = append(lines, "partial")
	}
	return strings.Join(append(lines, p.Failures...), " | ")
}

// withKey returns a destination that has the key "a" at index, unless that is 0, and has recorded it at index 7.
func withKey(index int) scripted {
	page, _ := json.Marshal(map[string]string{digest("a"): "7"})
	s := scripted{"/v1/kv/" + RecordPrefix + "keys/": fmt.Sprintf(`200 [{"Value":%q}]`, base64.StdEncoding.EncodeToString(page))}
	if index > 0 {
		s["/v1/kv/"] = fmt.Sprintf(`200 [{"Key":"a","ModifyIndex":%d},{"Key":"%skeys/0"}]`, index, RecordPrefix)
	}
	return s
}

func TestConflicts(t *testing.T) {
	changed, foreign := scripted{"/v1/kv/": `200 [{"Key":"a","Flags":1}]`}, scripted{"/v1/kv/": `200 [{"Key":"a"}]`}
	held := scripted{"/v1/kv/": `200 [{"Key":"a","Session":"s"}]`, "/v1/session/list": `200 [{"ID":"s","Behavior":"delete"}]`}
	for _, c := range []struct {
		m        Migration
		from, to scripted
		want     string
	}{
		{Migration{}, changed, withKey(7), "update a Flags"},
		{Migration{}, changed, withKey(8), "conflict a it was changed here after the last copy; -force replaces it"},
		{Migration{}, changed, withKey(0), "conflict a it was deleted here after the last copy; -force copies it again"},
		{Migration{}, changed, foreign, "conflict a it was written here, not copied; -force replaces it"},
		{Migration{Force: true}, changed, withKey(8), "update a Flags; it was changed here after the last copy"},
		{Migration{}, foreign, withKey(8), ""},
		{Migration{}, nil, withKey(8), "only here a"},
		{Migration{Prune: true}, nil, withKey(7), "only here a"},
		{Migration{Prune: true}, nil, withKey(8), "conflict a it was changed here after the last copy; -force deletes it"},
		{Migration{Prune: true}, nil, foreign, "conflict a it was written here, not copied; -force deletes it"},
		{Migration{}, held, withKey(8),
			"skip a it is deleted when its session ends | conflict a it was changed here after the last copy; -force deletes it"},
	} {
		if got := planOf(t, c.m, keys(), c.from, c.to); got != c.want {
			t.Errorf("got  %s\nwant %s", got, c.want)
		}
	}
	damaged := scripted{"/v1/kv/" + RecordPrefix + "keys/": `200 [{"Key":"k"}]`}
	if got := planOf(t, Migration{}, keys(), changed, damaged); !strings.Contains(got, `"k" is not a record of earlier copies`) {
		t.Errorf("with a damaged record: %s", got)
	}
}

// withPolicies returns a source with ACLs whose token has these policies.
func withPolicies(ids ...string) scripted {
	return scripted{"/v1/acl/policies": "200 []", "/v1/acl/replication": "200 {}",
		"/v1/acl/token/self": `200 {"Policies":[{"ID":"` + strings.Join(ids, `"},{"ID":"`) + `"}]}`}
}

func TestPruningNeedsAManagementToken(t *testing.T) {
	byRole := withPolicies()
	byRole["/v1/acl/token/self"], byRole["/v1/acl/role/r"] = `200 {"Roles":[{"ID":"r"}]}`, withPolicies(acl.ManagementID)["/v1/acl/token/self"]
	for name, c := range map[string]struct {
		from scripted
		want string
	}{
		"management":          {withPolicies(acl.ManagementID), "only here a"},
		"by a role":           {byRole, "only here a"},
		"may read ACLs":       {withPolicies("other"), "partial"},
		"may have a denial":   {withPolicies(acl.ManagementID, "other"), "partial"},
		"reads only":          {withPolicies(acl.ReadOnlyID), "partial"},
		"may not read ACLs":   {scripted{"/v1/acl/policies": "403 Permission denied"}, "partial"},
		"has no policy route": {scripted{"/v1/acl/policies": "404"}, "partial"},
	} {
		if got := planOf(t, Migration{Prune: true}, keys(), c.from, withKey(7)); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestSecondaryAsSourceOfPruning(t *testing.T) {
	to := scripted{"/v1/acl/tokens": `200 [{"AccessorID":"1","SecretID":"s"}]`}
	for state, want := range map[string]string{
		`"Running":true,"ReplicatedIndex":5,"ReplicationType":"tokens"`:   "only here 1",
		`"Running":true,"ReplicatedIndex":5,"ReplicationType":"policies"`: "nothing is pruned, because the source is a secondary datacenter without token",
		`"Running":true,"ReplicationType":"tokens"`:                       "nothing is pruned, because the source is a secondary datacenter whose",
	} {
		from := withPolicies(acl.ManagementID)
		from["/v1/acl/replication"] = `200 {"Enabled":true,` + state + `}`
		if got := planOf(t, Migration{Prune: true, Force: true}, tokens(), from, to); !strings.HasPrefix(got, want) {
			t.Errorf("%s: got %s, want %s", state, got, want)
		}
	}
}

func TestWhatAMigrationNames(t *testing.T) {
	const intentions = "/v1/connect/intentions"
	login := scripted{"/v1/acl/tokens": `200 [{"AccessorID":"1","SecretID":"s","AuthMethod":"k8s"}]`}
	external := func() scripted {
		return scripted{"/v1/catalog/nodes": `200 [{"Node":"rds"}]`, "/v1/catalog/node/rds": `200 {"Node":{"Node":"rds"}}`}
	}
	following := scripted{"/v1/operator/federation": "200 [{}]"}
	for _, c := range []struct {
		m        Migration
		kind     Kind
		from, to scripted
		want     string
	}{
		{Migration{}, externalNodes(), external(), nil, "create rds"},
		{Migration{}, externalNodes(), external(), following, "skip rds a copy would freeze while the source is followed; -only=catalog copies it"},
		{Migration{Catalog: true}, externalNodes(), external(), following,
			"create rds the copy replaces a followed entry, and gets no more changes from the source"},
		{Migration{}, tokens(), login, nil, "skip 1 it comes from a login: its program logs in again, or -login-tokens copies it"},
		{Migration{Logins: true}, tokens(), login, nil, "create 1 it comes from a login, and becomes an ordinary token that no logout ends"},
		{Migration{Logins: true}, tokens(), login, scripted{"/v1/acl/tokens": `200 [{"AccessorID":"1","SecretID":"s"}]`}, ""},
		{Migration{}, tokens(), scripted{"/v1/acl/tokens": `200 [{"AccessorID":"1","SecretID":"s","Legacy":true}]`}, nil,
			"blocked 1 the ACL token is a legacy token with rules of its own: give it a policy in the source"},
		{Migration{}, configEntries(), scripted{"/v1/config/service-resolver": `200 [{"Name":"web"}]`}, nil,
			"create service-resolver/web its Meta gets affects-dns = false, so that it applies to the mesh only, as in Consul"},
		{Migration{}, configEntries(),
			scripted{intentions: `200 [{"SourceName":"*","DestinationName":"db","Action":"deny"},{"SourceName":"web","DestinationName":"db","Action":"allow"}]`},
			scripted{"/v1/config/service-intentions": `200 [{"Name":"db","Sources":[` +
				`{"Name":"web","Action":"allow","Type":"consul"},{"Name":"*","Action":"deny","Type":"consul"}]}]`}, ""},
		{Migration{}, configEntries(), scripted{intentions: `200 [{"SourceName":"a","DestinationName":"db"}]`}, nil, "create service-intentions/db"},
		{Migration{}, configEntries(), scripted{intentions: `200 [{"SourceNS":"n","SourceName":"a","DestinationNS":"default","DestinationName":"db"}]`},
			nil, `the intention "n/a" => "default/db" names a namespace: write it here by hand`},
		{Migration{Prune: true, Force: true}, configEntries(), scripted{intentions: "500 no"},
			scripted{"/v1/config/service-intentions": `200 [{"Name":"db"}]`}, `could not read the intentions: the : status 500 "no"`},
	} {
		if got := planOf(t, c.m, c.kind, c.from, c.to); got != c.want {
			t.Errorf("got  %s\nwant %s", got, c.want)
		}
	}
}

func TestRefusedCheckAndSet(t *testing.T) {
	for answer, want := range map[string]error{"200 true": nil, "200 false": errChanged} {
		large := &entry{key: "k", value: make([]byte, 300<<10)}
		if err := putKey(t.Context(), scriptedCluster(scripted{"/v1/kv/k": answer}), large, nil); err != want {
			t.Errorf("%s: got %v, want %v", answer, err, want)
		}
	}
}

// TestRecordPages fills more than one page, while another run writes the record once.
func TestRecordPages(t *testing.T) {
	versions := map[string]string{}
	for i := range pageSize + 1 {
		versions[digest(fmt.Sprint(i))] = digest("")
	}
	const path = "/v1/kv/" + RecordPrefix + "keys/"
	s := scripted{path + "0": "200 false|200 true", path + "1": "200 true|" + fmt.Sprint(http.StatusTeapot)}
	if err := updateRecord(t.Context(), scriptedCluster(s), "keys", versions); err != nil || s[path+"1"] != "418" {
		t.Errorf("%v, with the answers %v left", err, s)
	}
}
