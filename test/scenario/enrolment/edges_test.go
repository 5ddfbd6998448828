package enrolment_test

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
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// enrolWithUI adds a client agent of fra that serves the web UI.
func enrolWithUI(f *lab.Fleet, key string, flags ...string) {
	f.T.Helper()
	n := f.Add(lab.Spec{Key: key, Flags: append(flags, "-ui")})
	e, err := f.Apply(n.IP, key, f.Invite("fra1", rpc.InviteRequest{}))
	harness.Must(f.T, err)
	f.Install(n, e)
	f.WantNode(key, key, "fra")
}

func TestMachinesPage(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		enrolWithUI(f, "ui", "-hcl", `http_config { allow_write_http_from = ["127.0.0.1/32"] }`)
		submit := func(from, origin, form string, status int) string {
			f.T.Helper()
			r := httptest.NewRequestWithContext(f.T.Context(), http.MethodPost, "http://localhost/ui/fra/machines", strings.NewReader(form))
			r.RemoteAddr = from + ":1"
			r.Header = http.Header{"Content-Type": {"application/x-www-form-urlencoded"}, "Origin": {origin}, "X-Consul-Token": {f.Root}}
			w := httptest.NewRecorder()
			f.Nodes["ui"].HTTP.Handler().ServeHTTP(w, r)
			if w.Code != status {
				f.T.Fatalf("%s from %s and %s: %d %s", form, from, origin, w.Code, w.Body)
			}
			return w.Body.String()
		}
		wantList := func(token, want, absent string) {
			f.T.Helper()
			page, err := f.Request("ui", token, "GET /ui/fra/machines/invitations", "")
			if err != nil || !strings.Contains(page, want) || strings.Contains(page, absent) {
				f.T.Fatalf("want %q and not %q: %v\n%s", want, absent, err, page)
			}
		}
		const here, origin = "127.0.0.1", "http://localhost"
		submit("127.0.0.2", origin, "action=invite", http.StatusForbidden)
		submit(here, "http://other.example", "action=invite", http.StatusForbidden)
		submit(here, origin, "action=invite&role=branch&site=fra", http.StatusConflict)
		submit(here, origin, "action=invite&role=branch&site=shop", http.StatusOK)

		page := submit(here, origin, "action=invite&role=client&uses=3&ttl=24h&services=web", http.StatusOK)
		code, err := trust.ParseCode(regexp.MustCompile(`consul1-[^<]*`).FindString(page))
		harness.Must(f.T, err)
		_, err = f.Apply(f.Add(lab.Spec{Key: "a"}).IP, "a", code)
		harness.Must(f.T, err)
		wantList(f.Root, "1 of 3", "consul1-")
		wantList(f.Identity("ui").Secrets().ReadOnly, code.ID(), `method="post"`)

		submit(here, origin, "action=cancel&id="+code.ID(), http.StatusSeeOther)
		wantList(f.Root, "first server of shop", code.ID())
		_, err = f.Apply(f.Add(lab.Spec{Key: "b"}).IP, "b", code)
		f.WantRefusal(err, "was cancelled")
	})
}

// TestEnrolmentRefusesStrangers complements the ACL matrices, whose servers are not enrolled.
func TestEnrolmentRefusesStrangers(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		f.Enrol("a", trust.Client, "fra")
		own, code := f.Identity("a"), f.Invite("fra1", rpc.InviteRequest{})
		for _, token := range append(own.Secrets().All(), "") {
			for line, body := range map[string]string{
				"invite": `{"Node": "a"}`, "cancel/" + code.ID(): "", "revoke": `{"Node": "a"}`, "replace-root": "",
			} {
				_, err := f.Request("a", token, "PUT /v1/enrolment/"+line, body)
				f.WantRefusal(err, "lacks permission")
			}
		}
		password := f.Identity("fra1").Ledger.Password()
		for i, token := range []string{"", f.Root, own.Ledger.Password(), password} {
			_, err := rpc.Call(f.T.Context(), f.Nodes["fra1"].Caller, rpc.EnrolAdmit, &rpc.AdmitRequest{
				Target: rpc.Target{Token: token}, Machine: trust.Machine{Name: "b", Site: own.Self.Site, Key: "ab"},
			})
			if (err == nil) != (token == password) {
				f.T.Errorf("token %d: got the error %v, but only the servers' password may admit a machine", i, err)
			}
		}
	})
}

// TestRootKeyIsOnlyInSnapshots checks that not even the management token reads the root's key in another way.
func TestRootKeyIsOnlyInSnapshots(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		enrolWithUI(f, "ui")
		id := f.Identity("fra1")
		key := base64.StdEncoding.EncodeToString(id.Ledger.RootKey)
		secrets := append(id.Secrets().All(), key, f.Root)
		// "consul debug" saves the first two.
		for _, path := range []string{"/v1/agent/self", "/v1/agent/members", "/v1/agent/enrolment", "/v1/machines"} {
			reply := f.Insist("fra1", "GET "+path, "")
			for _, secret := range secrets {
				if strings.Contains(reply, secret) {
					f.T.Errorf("%s has the secret %s", path, secret)
				}
			}
		}
		page := f.Insist("ui", "GET /ui/fra/changes?kind=object", "")
		if !strings.Contains(page, ">ui<") || !strings.Contains(page, "enrolled") || strings.Contains(page, trust.KindLedger) {
			f.T.Errorf("want the machine and not the ledger in\n%s", page)
		}
		_, err := rpc.Call(f.T.Context(), f.Nodes["ui"].Caller, rpc.ObjectList, &rpc.ObjectListRequest{
			ReadOptions: rpc.ReadOptions{Target: rpc.Target{Token: f.Root}}, Kind: trust.KindLedger,
		})
		f.WantRefusal(err, "does not know the kind")
	})
}

func TestPartialRestoreIgnoresEnrolment(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		read := func() *clustercopy.Archive {
			a, err := clustercopy.ReadArchive(strings.NewReader(f.Insist("fra1", "GET /v1/snapshot", "")), func(string) bool { return true })
			harness.Must(f.T, err)
			return a
		}
		code := f.Invite("fra1", rpc.InviteRequest{})
		f.Insist("fra1", "PUT /v1/kv/a", "1")
		saved := read()
		f.Insist("fra1", "PUT /v1/enrolment/cancel/"+code.ID(), "")
		f.Insist("fra1", "PUT /v1/enrolment/replace-root", "")
		f.Insist("fra1", "DELETE /v1/kv/a", "")
		to := &clustercopy.Cluster{Client: &consulhttp.Client{Token: f.Root}}
		r := clustercopy.Restore{To: to, Saved: saved, Present: read(), Prune: true}
		for _, k := range clustercopy.RestoreKinds() {
			p, err := r.Compare(f.T.Context(), k)
			harness.Must(f.T, err)
			if len(p.Changes) != map[string]int{"keys": 1}[k.Name] {
				f.T.Errorf("%s has %d changes", k.Name, len(p.Changes))
			}
		}
	})
}
