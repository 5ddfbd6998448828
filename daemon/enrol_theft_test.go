package daemon_test

import (
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"consul.internal/internal/notify"
	"consul.internal/model/trust"
	"consul.internal/rpc"
	"consul.internal/rpc/enroll"
)

// secretsOnDisk returns all that has the form of a token in a machine's files, and the secrets that derive from its identity.
func (f *fleet) secretsOnDisk(key string) []string {
	f.t.Helper()
	id, uuid := f.identity(key), regexp.MustCompile(`[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}`)
	secrets := append(id.Derived().All(), id.Ledger.Password())
	for _, dir := range []string{f.nodes[key].dir, f.identityDir(key)} {
		mustSucceed(f.t, filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
			if err != nil || !e.Type().IsRegular() {
				return err
			}
			data, err := os.ReadFile(path)
			secrets = append(secrets, uuid.FindAllString(string(data), -1)...)
			return err
		}))
	}
	slices.Sort(secrets)
	return slices.Compact(secrets)
}

// validAt returns those of the secrets that a server accepts.
func (f *fleet) validAt(server string, secrets []string) []string {
	return slices.DeleteFunc(slices.Clone(secrets), func(secret string) bool {
		_, err := f.request(server, secret, "GET /v1/acl/token/self", "")
		return err != nil
	})
}

// replaceManagementToken does for the management token what the guide says for every token of a person or a program.
func (f *fleet) replaceManagementToken() {
	const next = "11111111-2222-4333-8444-555555555555"
	f.must("fra1", "PUT /v1/acl/token", `{"SecretID": "`+next+`", "Policies": [{"Name": "global-management"}]}`)
	f.root = next
	f.must("fra1", "DELETE /v1/acl/token/"+trust.AccessorOf(f.identity("fra1").Self.ID()), "")
}

func TestStolenServerIsLockedOut(t *testing.T) {
	withFleet(t, func(f *fleet) {
		for _, server := range []string{"fra2", "stolen"} {
			f.enrol(server, trust.Server, "fra")
		}
		f.enrol("on", trust.Client, "fra")
		f.enrol("off", trust.Client, "fra")
		f.enrol("ams1", trust.NewDatacenter, "ams")
		f.enrol("ams-c", trust.Client, "ams")
		f.enrolBranch("shop1", "shop", f.nodes["fra1"].ip, func(*trust.Identity) {})
		off := f.identity("off")
		f.must("fra1", "PUT /v1/acl/token/"+off.Self.Accessors.Agent, `{"Local": true, "NodeIdentities": [{"NodeName": "off", "Datacenter": "fra"}],
			"ServiceIdentities": [{"ServiceName": "web"}, {"ServiceName": "added"}]}`)
		f.wait(30 * time.Second) // until all are voters
		before := f.snapshot("fra1")
		mustSucceed(f.t, f.kill(f.nodes["stolen"]), f.kill(f.nodes["off"]))
		f.nodes["stolen"].end.Wait() // its files change until it has closed
		thief, secrets := f.identity("stolen"), f.secretsOnDisk("stolen")
		for _, key := range []string{"ams1", "ams-c", "shop1"} { // a server may have seen their seeds
			secrets = append(secrets, f.identity(key).Derived().All()...)
		}
		if n := len(f.validAt("fra1", secrets)); n < 15 {
			f.t.Fatalf("the disk has only %d valid secrets, so the test would prove little", n)
		}

		f.must("fra1", "PUT /v1/enrolment/revoke", `{"Node": "stolen"}`)
		watchers := []string{"fra2", "on", "ams1", "ams-c", "shop1"}
		for _, at := range watchers {
			f.wantWeb(at, "on", "fra")
		}
		f.must("fra1", "PUT /v1/enrolment/replace-root", "")
		f.wantForgeryRefused(thief)
		for range 200 {
			for _, at := range watchers {
				if addrs, err := f.resolve(at, "web.service.fra.consul."); !slices.Contains(addrs, f.nodes["on"].ip) {
					f.t.Fatalf("DNS at %s has a gap while the tokens are replaced: %v %v", at, addrs, err)
				}
			}
			f.wait(100 * time.Millisecond)
		}
		f.replaceManagementToken()
		f.wait(time.Minute)
		for _, server := range []string{"fra1", "fra2", "ams1", "shop1"} {
			if valid := f.validAt(server, secrets); len(valid) > 0 {
				f.t.Errorf("%s accepts these secrets of the stolen disk: %v", server, valid)
			}
			if status := f.wantReply(server, "GET /v1/agent/enrolment"); strings.Contains(status, "OldTokens") {
				f.t.Errorf("%s reports old tokens: %s", server, status)
			}
		}

		mustSucceed(f.t, f.start(f.nodes["off"]))
		for _, at := range append(watchers, "off") {
			f.wantWeb(at, "off", "fra")
			f.wantWeb(at, "ams-c", "ams")
		}
		off = f.identity("off")
		f.wantText("off", off.Secrets().Agent, "GET /v1/acl/token/self", "added")
		f.must("fra1", "PUT /v1/enrolment/revoke", `{"Node": "off"}`)
		f.wantLockedOut("off", "fra1", off)

		f.must("fra1", "PUT /v1/snapshot", before)
		f.wait(2 * time.Second)
		if valid := f.validAt("fra1", f.identity("on").Derived().All()); len(valid) > 0 {
			f.t.Errorf("a restore has brought these secrets back: %v", valid)
		}
		f.wantWeb("on", "on", "fra")
	})
}

// wantForgeryRefused signs a certificate for a new key with a thief's root, which has been replaced but is still trusted.
func (f *fleet) wantForgeryRefused(thief *trust.Identity) {
	f.t.Helper()
	key, err := trust.NewKey()
	forged := &trust.Identity{Self: trust.Machine{Name: "forged", Site: thief.Self.Site, Server: true}, Key: key, Ledger: thief.Ledger}
	mustSucceed(f.t, err, forged.SignOwn(time.Now()))
	chain, err := x509.ParseCertificates(slices.Concat(forged.Chain...))
	mustSucceed(f.t, err)
	f.eventually("the refusal of a forged certificate", func() error {
		if f.identity("fra1").Permit(chain, false) == nil {
			return errors.New("it is accepted")
		}
		return nil
	})
}

// TestOldAgentKeepsDerivedTokens makes the exchange of release 0.4.0, which cannot fetch secrets, after they were replaced.
func TestOldAgentKeepsDerivedTokens(t *testing.T) {
	withFleet(t, func(f *fleet) {
		e, err := f.apply("10.9.9.9", "old", f.invite("fra1", rpc.InviteRequest{}))
		mustSucceed(f.t, err)
		old := e.Identity
		f.must("fra1", "PUT /v1/enrolment/replace-root", "")
		f.wait(time.Minute)
		if valid := f.validAt("fra1", old.Derived().All()); len(valid) != 3 {
			f.t.Fatalf("a new root without a theft has left %d of 3 tokens", len(valid))
		}
		f.must("fra1", "PUT /v1/enrolment/replace-root", `{"Tokens": true}`)
		f.wait(time.Minute)
		if valid := f.validAt("fra1", old.Derived().All()); len(valid) > 0 {
			f.t.Fatalf("a machine that is off has kept these tokens: %v", valid)
		}
		own, err1 := old.Certificate()
		c, err2 := f.net.Host("10.9.9.9").Dial(f.t.Context(), f.nodes["fra1"].ip+":8300")
		mustSucceed(f.t, err1, err2)
		out, err := enroll.Exchange(f.t.Context(), c, own, func([]*x509.Certificate) (*enroll.Offer, error) {
			return &enroll.Offer{Seed: old.Seed()}, nil
		})
		if mustSucceed(f.t, err); out.Secrets != old.Derived() {
			f.t.Errorf("its tokens are %v, want the derived ones", out.Secrets)
		}
	})
}

// TestEnrolledBootstrap empties the data of the only server, after its management token was deleted.
func TestEnrolledBootstrap(t *testing.T) {
	withFleet(t, func(f *fleet) {
		first, server := f.root, f.nodes["fra1"]
		f.replaceManagementToken()
		if text, err := os.ReadFile(f.identityDir("fra1") + "/identity.json"); err != nil || strings.Contains(string(text), first) {
			f.t.Fatalf("the identity still has the management token: %v", err)
		}
		mustSucceed(f.t, f.stop(server), os.RemoveAll(server.dir), f.start(server))
		f.wantNode("fra1", "fra1", "fra")
		f.wait(5 * time.Second) // the reset index changes until the server has created its tokens
		if valid := f.validAt("fra1", []string{first}); len(valid) > 0 {
			f.t.Error("the deleted management token is valid again")
		}
		_, err := f.request("fra1", "", "PUT /v1/acl/bootstrap", "")
		f.wantRefusal(err, "reset index")
		index := regexp.MustCompile(`reset index: (\d+)`).FindStringSubmatch(err.Error())[1]
		mustSucceed(f.t, os.WriteFile(server.dir+"/acl-bootstrap-reset", []byte(index), 0o600))
		_, err = f.request("fra1", "", "PUT /v1/acl/bootstrap", fmt.Sprintf(`{"BootstrapSecret": %q}`, f.root))
		mustSucceed(f.t, err)
		f.must("fra1", "PUT /v1/kv/a", "")
	})
}

// wantReply makes a request with the machine's own read-only token.
func (f *fleet) wantReply(at, line string) string {
	f.t.Helper()
	reply, err := f.request(at, f.identity(at).Secrets().ReadOnly, line, "")
	mustSucceed(f.t, err)
	return reply
}

// TestCutOffClientGetsNewTokens lets a client agent return after its former secrets have ended.
func TestCutOffClientGetsNewTokens(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.enrol("c", trust.Client, "fra")
		for range 3 { // the agent's pauses are random
			f.net.Cut(f.nodes["c"].ip, f.nodes["fra1"].ip)
			f.must("fra1", "PUT /v1/enrolment/replace-root", `{"Tokens": true}`)
			f.wait(2 * time.Minute)
			f.net.Heal(f.nodes["c"].ip, f.nodes["fra1"].ip)
			failed := 0
			for range 300 {
				if _, err := f.resolve("c", "fra1.node.consul."); err != nil && strings.Contains(err.Error(), "SERVFAIL") {
					failed++
				}
				f.wait(100 * time.Millisecond)
			}
			if failed > 20 {
				f.t.Errorf("DNS has failed for %d of 300 queries, want at most 20", failed)
			}
			f.wantWeb("c", "c", "fra")
		}
	})
}

// TestCutOffSiteGetsNewTokens lets a datacenter return after the secrets of its server have ended, and another token was deleted.
// Meanwhile the primary's agents must go on answering its names.
func TestCutOffSiteGetsNewTokens(t *testing.T) {
	withFleet(t, func(f *fleet) {
		const accessor, secret = "22222222-2222-4333-8444-555555555555", "11111111-2222-4333-8444-555555555555"
		f.enrol("c", trust.Client, "fra")
		f.enrol("ams1", trust.NewDatacenter, "ams")
		for range 3 { // the pauses between retries are random
			f.must("fra1", "PUT /v1/acl/token", fmt.Sprintf(`{"AccessorID": %q, "SecretID": %q}`, accessor, secret))
			f.wantText("ams1", secret, "GET /v1/acl/token/self", accessor)
			f.wantNode("ams1", "fra1", "fra")
			f.wantWeb("c", "ams1", "ams")
			f.net.Cut(f.nodes["ams1"].ip, f.nodes["fra1"].ip)
			f.must("fra1", "PUT /v1/enrolment/replace-root", `{"Tokens": true}`)
			f.must("fra1", "DELETE /v1/acl/token/"+accessor, "")
			f.wait(2 * time.Minute)
			if _, err := f.resolve("c", "web.service.ams.consul."); err == nil || !strings.Contains(err.Error(), f.nodes["ams1"].ip) {
				f.t.Fatalf("want the last known answer for ams: %v", err)
			}
			f.net.Heal(f.nodes["ams1"].ip, f.nodes["fra1"].ip)
			failed, accepted := 0, 0
			for range 450 {
				if _, err := f.resolve("ams1", "fra1.node.fra.consul."); err != nil && strings.Contains(err.Error(), "SERVFAIL") {
					failed++
				}
				accepted += len(f.validAt("ams1", []string{secret}))
				f.wait(100 * time.Millisecond)
			}
			if failed > 100 || accepted > 150 {
				f.t.Errorf("of 450 rounds, DNS has failed in %d and the deleted token was valid in %d; want at most 100 and 150", failed, accepted)
			}
		}
	})
}

// TestNewTokensKeepTSIGKeys lets a secondary datacenter wait for a change of the keys, with a secret that ends meanwhile.
func TestNewTokensKeepTSIGKeys(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.enrol("ams1", trust.NewDatacenter, "ams")
		f.must("fra1", "PUT /v1/dns/zones/corp.example", "")
		f.must("fra1", "PUT /v1/dns/keys/first", `{"Zone": "corp.example"}`)
		f.wait(5 * time.Second)
		f.must("fra1", "PUT /v1/enrolment/replace-root", `{"Tokens": true}`)
		f.wait(12 * time.Second)
		f.must("fra1", "PUT /v1/dns/keys/second", `{"Zone": "corp.example"}`)
		for range 50 {
			if f.wait(100 * time.Millisecond); f.nodes["ams1"].d.Store().State().TSIGKey("first.") == nil {
				f.t.Fatal("ams has deleted its copy of a key")
			}
		}
		for key, n := range f.nodes {
			if n.logs.FilterMessageSnippet("expires soon").Len() > 0 {
				f.t.Errorf("%s tells the operator to replace a token that the servers replace", key)
			}
		}
	})
}

// TestSlowTokenChangeHoldsUpNothing lets a server's switch to its new secrets take long, as when it must ask a silent primary.
func TestSlowTokenChangeHoldsUpNothing(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.enrol("c", trust.Client, "fra")
		d, switching, over := f.nodes["fra1"].d, make(chan struct{}, 1), make(chan struct{})
		defer close(over)
		secret := d.Identity().Secrets().Agent
		d.Tokens().Changed(func() {
			if d.Identity().Secrets().Agent != secret && d.Tokens().Agent() != secret {
				notify.Signal(switching)
				<-over
			}
		})
		f.must("fra1", "PUT /v1/enrolment/replace-root", `{"Tokens": true}`)
		<-switching
		f.must("fra1", "PUT /v1/enrolment/revoke", `{"Node": "c"}`)
		if !d.Identity().Ledger.IsRevoked(&f.identity("c").Self) {
			f.t.Error("the server trusts the revoked machine")
		}
	})
}
