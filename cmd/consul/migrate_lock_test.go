package main

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"consul.internal/cmd/consul/migrate/clustercopy"
	"consul.internal/internal/client/consulhttp"
)

// TestMigrateKeepsNewLocks locks keys of the destination between the plan and the copy.
func TestMigrateKeepsNewLocks(t *testing.T) {
	from, to := startSide(t, migratedSecret(1e9)), startSide(t, migratedSecret(2e9))
	for _, key := range []string{"created", "updated", "free"} {
		from.put("/v1/kv/"+key, "source")
	}
	from.put("/v1/kv/large", "%s", strings.Repeat("x", 300<<10))
	for _, key := range []string{"updated", "pruned", "free"} {
		to.put("/v1/kv/"+key, "earlier")
	}
	cluster := func(s *side) *clustercopy.Cluster {
		return &clustercopy.Cluster{Timeout: time.Hour, Client: &consulhttp.Client{URL: "http://" + s.addr, Token: s.token, Transport: http.DefaultTransport}}
	}
	kinds := clustercopy.Kinds()
	plan, err := clustercopy.Compare(t.Context(), kinds[len(kinds)-1], cluster(from), cluster(to))
	if err != nil {
		t.Fatal(err)
	}
	var session struct{ ID string }
	to.call(http.MethodPut, "/v1/session/create", nil, &session)
	for _, key := range []string{"created", "updated", "pruned", "large"} {
		to.put("/v1/kv/"+key+"?acquire="+session.ID, "holder")
	}
	if err := plan.Apply(t.Context(), cluster(to), true, func(int) {}); err != nil {
		t.Fatal(err)
	}
	got := ""
	for _, k := range to.keys() {
		got += k.Key + "=" + string(k.Value[:6]) + " "
	}
	if want := "created=holder free=source large=holder pruned=holder updated=holder "; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// TestMigrateSkipsSessionKeys checks that a key which ends with its session gets no lasting copy.
func TestMigrateSkipsSessionKeys(t *testing.T) {
	from, to := startSide(t, migratedSecret(1e9)), startSide(t, migratedSecret(2e9))
	hold := func(s *side, behavior string, keys ...string) {
		var session struct{ ID string }
		s.call(http.MethodPut, "/v1/session/create", map[string]string{"Behavior": behavior}, &session)
		for _, key := range keys {
			s.put("/v1/kv/"+key+"?acquire="+session.ID, "holder")
		}
	}
	t.Setenv("CONSUL_SOURCE_TOKEN", from.token)
	from.put("/v1/kv/copied", "earlier")
	if code, out, errs := execute(t, "migrate", "-http-addr="+to.addr, "-token="+to.token, "-only=keys", from.addr); code != 0 {
		t.Fatalf("exit %d: %s%s", code, out, errs)
	}
	hold(from, "delete", "new", "copied", "moved")
	hold(from, "release", "released")
	hold(to, "delete", "moved")
	for _, run := range []struct{ flag, said, keys string }{
		{"-dry-run", `remove: keys "copied"`, "copied moved "},
		{"-dry-run=false", `removed: keys "copied"`, "moved released "},
	} {
		code, out, errs := execute(t, "migrate", "-http-addr="+to.addr, "-token="+to.token, "-only=keys", run.flag, from.addr)
		keys := ""
		for _, k := range to.keys() {
			keys += k.Key + " "
		}
		if code != 0 || keys != run.keys || !strings.Contains(out, run.said) || !strings.Contains(out, `skip: keys "new": it is deleted when`) {
			t.Errorf("%s: exit %d with the keys %s: %s%s", run.flag, code, keys, out, errs)
		}
	}
}
