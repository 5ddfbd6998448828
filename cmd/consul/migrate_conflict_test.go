package main

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
)

// TestMigrateKeepsChanges repeats the copy after a program has moved and a token was revoked in the new cluster.
func TestMigrateKeepsChanges(t *testing.T) {
	from, to := startSide(t, migratedSecret(1e9)), startSide(t, migratedSecret(2e9))
	for _, key := range []string{"a/changed", "a/deleted", "b/kept", "b/pruned"} {
		from.put("/v1/kv/"+key, "1")
	}
	const accessor = "acce5504-0000-4000-8000-000000000001"
	from.put("/v1/acl/token", `{"AccessorID":%q,"SecretID":%q}`, accessor, migratedSecret(1))
	migrate := func(flags string, wantCode int, wantKeys string, said ...string) {
		t.Helper()
		code, out, errs := execute(t, slices.Concat([]string{"migrate", "-http-addr=" + to.addr, "-token=" + to.token,
			"-source-token-file=" + from.tokenFile}, strings.Fields(flags), []string{from.addr})...)
		var keys []string
		for _, k := range to.keys() {
			keys = append(keys, k.Key+"="+string(k.Value))
		}
		missing := slices.ContainsFunc(said, func(text string) bool { return !strings.Contains(out+errs, text) })
		if code != wantCode || strings.Join(keys, " ") != wantKeys || missing {
			t.Fatalf("%s: exit %d with the keys %s, want %d, %s and %q:\n%s%s", flags, code, keys, wantCode, wantKeys, said, out, errs)
		}
	}
	revoked := func() bool { return !strings.Contains(to.get("/v1/acl/tokens?token="+to.token), accessor) }
	migrate("-prefix=a/", 0, "a/changed=1 a/deleted=1")
	if !revoked() {
		t.Error("-prefix has copied a token")
	}
	migrate("", 0, "a/changed=1 a/deleted=1 b/kept=1 b/pruned=1")

	to.put("/v1/kv/a/changed", "new")
	to.put("/v1/kv/a/created", "new")
	to.call(http.MethodDelete, "/v1/kv/a/deleted", nil, nil)
	to.call(http.MethodDelete, "/v1/acl/token/"+accessor, nil, nil)
	from.put("/v1/kv/b/kept", "2")
	from.call(http.MethodDelete, "/v1/kv/b/pruned", nil, nil)
	said := []string{`conflict: keys "a/changed"`, `conflict: keys "a/deleted"`, `conflict: tokens "` + accessor, `update: keys "b/kept"`}
	migrate("-dry-run", 2, "a/changed=new a/created=new b/kept=1 b/pruned=1", said...)
	migrate("", 2, "a/changed=new a/created=new b/kept=2 b/pruned=1", said...)
	migrate("-prefix=b/ -prune", 0, "a/changed=new a/created=new b/kept=2", `delete: keys "b/pruned"`)
	migrate("-only=keys,tokens -prune", 2, "a/changed=new a/created=new b/kept=2", append(said[:3], `conflict: keys "a/created"`)...)
	migrate("-only=tokens -prefix=a/", 1, "a/changed=new a/created=new b/kept=2", "add keys to -only")
	if !revoked() {
		t.Error("the revoked token is back")
	}
	migrate("-only=keys,tokens -prune -force", 0, "a/changed=1 a/deleted=1 b/kept=2",
		`update: keys "a/changed"`, `create: keys "a/deleted"`, `delete: keys "a/created"`, `create: tokens "`+accessor)
	if revoked() {
		t.Error("-force has not copied the token")
	}
}

// TestMigrateWhileTheSourceChanges checks that a key which the source changes during its copy is no conflict later.
func TestMigrateWhileTheSourceChanges(t *testing.T) {
	from, to := startSide(t, migratedSecret(1e9)), startSide(t, migratedSecret(2e9))
	write := func(letter string) {
		from.put("/v1/kv/small", "%s", letter)
		from.put("/v1/kv/large", "%s", strings.Repeat(letter, 300<<10))
	}
	write("a")
	var changed atomic.Bool
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: to.addr})
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPut && !changed.Swap(true) {
			write("b")
		}
		forward.ServeHTTP(w, r)
	}))
	defer proxy.Close()
	for _, want := range []int{2, 0} {
		code, out, errs := execute(t, "migrate", "-http-addr="+proxy.URL, "-token="+to.token, "-source-token-file="+from.tokenFile, "-only=keys", from.addr)
		if code != want || strings.Contains(out, "conflict") {
			t.Fatalf("exit %d, want %d: %s%s", code, want, out, errs)
		}
	}
}
