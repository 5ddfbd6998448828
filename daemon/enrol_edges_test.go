package daemon_test

import (
	"encoding/base64"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"consul.internal/cmd/consul/migrate/clustercopy"
	"consul.internal/internal/client/consulhttp"
	"consul.internal/model/trust"
	"consul.internal/rpc"
)

// enrolWithUI adds a client agent of fra that serves the web UI.
func (f *fleet) enrolWithUI(key string, flags ...string) {
	f.t.Helper()
	n := f.add(spec{key: key, flags: append(flags, "-ui")})
	e, err := f.apply(n.ip, key, f.invite("fra1", rpc.InviteRequest{}))
	mustSucceed(f.t, err)
	f.install(n, e)
	f.wantNode(key, key, "fra")
}

func TestMachinesPage(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.enrolWithUI("ui", "-hcl", `http_config { allow_write_http_from = ["127.0.0.1/32"] }`)
		submit := func(from, origin, form string, status int) string {
			f.t.Helper()
			r := httptest.NewRequestWithContext(f.t.Context(), http.MethodPost, "http://localhost/ui/fra/machines", strings.NewReader(form))
			r.RemoteAddr = from + ":1"
			r.Header = http.Header{"Content-Type": {"application/x-www-form-urlencoded"}, "Origin": {origin}, "Cookie": {"consul_ui_token=" + f.root}}
			w := httptest.NewRecorder()
			f.edgesOf("ui").http.ServeHTTP(w, r)
			if w.Code != status {
				f.t.Fatalf("%s from %s and %s: %d %s", form, from, origin, w.Code, w.Body)
			}
			return w.Body.String()
		}
		wantList := func(token, want, absent string) {
			f.t.Helper()
			page, err := f.request("ui", token, "GET /ui/fra/machines/invitations", "")
			if err != nil || !strings.Contains(page, want) || strings.Contains(page, absent) {
				f.t.Fatalf("want %q and not %q: %v\n%s", want, absent, err, page)
			}
		}
		const here, origin = "127.0.0.1", "http://localhost"
		submit("127.0.0.2", origin, "action=invite", http.StatusForbidden)
		submit(here, "http://other.example", "action=invite", http.StatusForbidden)
		submit(here, origin, "action=invite&role=branch&site=fra", http.StatusConflict)
		submit(here, origin, "action=invite&role=branch&site=shop", http.StatusOK)

		page := submit(here, origin, "action=invite&role=client&uses=3&ttl=24h&services=web", http.StatusOK)
		code, err := trust.ParseCode(regexp.MustCompile(`consul1-[^<]*`).FindString(page))
		mustSucceed(f.t, err)
		_, err = f.apply(f.add(spec{key: "a"}).ip, "a", code)
		mustSucceed(f.t, err)
		wantList(f.root, "1 of 3", "consul1-")
		wantList(f.identity("ui").Secrets().ReadOnly, code.ID(), `method="post"`)

		submit(here, origin, "action=cancel&id="+code.ID(), http.StatusSeeOther)
		wantList(f.root, "first server of shop", code.ID())
		_, err = f.apply(f.add(spec{key: "b"}).ip, "b", code)
		f.wantRefusal(err, "was cancelled")
	})
}

// TestEnrolmentRefusesStrangers complements the ACL matrices, whose servers are not enrolled.
func TestEnrolmentRefusesStrangers(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.enrol("a", trust.Client, "fra")
		own, code := f.identity("a"), f.invite("fra1", rpc.InviteRequest{})
		for _, token := range append(own.Secrets().All(), "") {
			for line, body := range map[string]string{"invite": `{"Node": "a"}`, "cancel/" + code.ID(): "", "revoke": `{"Node": "a"}`, "replace-root": ""} {
				_, err := f.request("a", token, "PUT /v1/enrolment/"+line, body)
				f.wantRefusal(err, "lacks permission")
			}
		}
		password := f.identity("fra1").Ledger.Password()
		for i, token := range []string{"", f.root, own.Ledger.Password(), password} {
			_, err := rpc.Call(f.t.Context(), f.nodes["fra1"].d.Caller(), rpc.EnrolAdmit, &rpc.AdmitRequest{
				Target: rpc.Target{Token: token}, Machine: trust.Machine{Name: "b", Site: own.Self.Site, Key: "ab"},
			})
			if (err == nil) != (token == password) {
				f.t.Errorf("token %d: got the error %v, but only the servers' password may admit a machine", i, err)
			}
		}
	})
}

// TestRootKeyIsOnlyInSnapshots checks that not even the management token reads the root's key in another way.
func TestRootKeyIsOnlyInSnapshots(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.enrolWithUI("ui")
		id := f.identity("fra1")
		key := base64.StdEncoding.EncodeToString(id.Ledger.RootKey)
		secrets := append(id.Secrets().All(), key, f.root)
		// "consul debug" saves the first two.
		for _, path := range []string{"/v1/agent/self", "/v1/agent/members", "/v1/agent/enrolment", "/v1/machines"} {
			reply := f.must("fra1", "GET "+path, "")
			for _, secret := range secrets {
				if strings.Contains(reply, secret) {
					f.t.Errorf("%s has the secret %s", path, secret)
				}
			}
		}
		page := f.must("ui", "GET /ui/fra/changes?kind=object", "")
		if !strings.Contains(page, ">ui<") || !strings.Contains(page, "enrolled") || strings.Contains(page, trust.KindLedger) {
			f.t.Errorf("want the machine and not the ledger in\n%s", page)
		}
		_, err := rpc.Call(f.t.Context(), f.nodes["ui"].d.Caller(), rpc.ObjectList, &rpc.ObjectListRequest{
			ReadOptions: rpc.ReadOptions{Target: rpc.Target{Token: f.root}}, Kind: trust.KindLedger,
		})
		f.wantRefusal(err, "does not know the kind")
	})
}

func TestPartialRestoreIgnoresEnrolment(t *testing.T) {
	withFleet(t, func(f *fleet) {
		read := func() *clustercopy.Archive {
			a, err := clustercopy.ReadArchive(strings.NewReader(f.must("fra1", "GET /v1/snapshot", "")), func(string) bool { return true })
			mustSucceed(f.t, err)
			return a
		}
		code := f.invite("fra1", rpc.InviteRequest{})
		f.must("fra1", "PUT /v1/kv/a", "1")
		saved := read()
		f.must("fra1", "PUT /v1/enrolment/cancel/"+code.ID(), "")
		f.must("fra1", "PUT /v1/enrolment/replace-root", "")
		f.must("fra1", "DELETE /v1/kv/a", "")
		to := &clustercopy.Cluster{Client: &consulhttp.Client{Token: f.root}}
		r := clustercopy.Restore{To: to, Saved: saved, Present: read(), Prune: true}
		for _, k := range clustercopy.RestoreKinds() {
			p, err := r.Compare(f.t.Context(), k)
			mustSucceed(f.t, err)
			if len(p.Changes) != btoi(k.Name == "keys") {
				f.t.Errorf("%s has %d changes", k.Name, len(p.Changes))
			}
		}
	})
}
