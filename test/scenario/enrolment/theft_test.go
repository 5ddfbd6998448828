package enrolment_test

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
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// secretsOnDisk returns all that has the form of a token in a machine's files, and the secrets that derive from its identity.
func secretsOnDisk(f *lab.Fleet, key string) []string {
	f.T.Helper()
	id, uuid := f.Identity(key), regexp.MustCompile(`[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}`)
	secrets := append(id.Derived().All(), id.Ledger.Password())
	for _, dir := range []string{f.Nodes[key].Dir(), f.IdentityDir(key)} {
		harness.Must(f.T, filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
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
func validAt(f *lab.Fleet, server string, secrets []string) []string {
	return slices.DeleteFunc(slices.Clone(secrets), func(secret string) bool {
		_, err := f.Request(server, secret, "GET /v1/acl/token/self", "")
		return err != nil
	})
}

// replaceManagementToken does for the management token what the guide says for every token of a person or a program.
func replaceManagementToken(f *lab.Fleet) {
	const next = "11111111-2222-4333-8444-555555555555"
	f.Insist("fra1", "PUT /v1/acl/token", `{"SecretID": "`+next+`", "Policies": [{"Name": "global-management"}]}`)
	f.Root = next
	f.Insist("fra1", "DELETE /v1/acl/token/"+trust.AccessorOf(f.Identity("fra1").Self.ID()), "")
}

func TestStolenServerIsLockedOut(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		for _, server := range []string{"fra2", "stolen"} {
			f.Enrol(server, trust.Server, "fra")
		}
		f.Enrol("on", trust.Client, "fra")
		f.Enrol("off", trust.Client, "fra")
		f.Enrol("ams1", trust.NewDatacenter, "ams")
		f.Enrol("ams-c", trust.Client, "ams")
		enrolBranch(f, "shop1", "shop", f.Nodes["fra1"].IP, func(*trust.Identity) {})
		off := f.Identity("off")
		f.Insist("fra1", "PUT /v1/acl/token/"+off.Self.Accessors.Agent, `{"Local": true, "NodeIdentities": [{"NodeName": "off", "Datacenter": "fra"}],
			"ServiceIdentities": [{"ServiceName": "web"}, {"ServiceName": "added"}]}`)
		awaitVoters(f, 30*time.Second)
		before := saveSnapshot(f, "fra1")
		harness.Must(f.T, f.Kill(f.Nodes["stolen"]), f.Kill(f.Nodes["off"]))
		thief, secrets := f.Identity("stolen"), secretsOnDisk(f, "stolen")
		for _, key := range []string{"ams1", "ams-c", "shop1"} { // a server may have seen their seeds
			secrets = append(secrets, f.Identity(key).Derived().All()...)
		}
		if n := len(validAt(f, "fra1", secrets)); n < 15 {
			f.T.Fatalf("the disk has only %d valid secrets, so the test would prove little", n)
		}

		f.Insist("fra1", "PUT /v1/enrolment/revoke", `{"Node": "stolen"}`)
		watchers := []string{"fra2", "on", "ams1", "ams-c", "shop1"}
		for _, at := range watchers {
			f.WantWeb(at, "on", "fra")
		}
		f.Insist("fra1", "PUT /v1/enrolment/replace-root", "")
		wantForgeryRefused(f, thief)
		var answers []lab.Look
		for _, at := range watchers {
			answers = append(answers, resolves(f, at, "web.service.fra.consul.", "on"))
		}
		f.Consistently(20*time.Second, "DNS has no gap while the tokens are replaced", answers...)
		replaceManagementToken(f)
		servers, ended := []string{"fra1", "fra2", "ams1", "shop1"}, []lab.Look{keysReplaced(f, "fra1", "fra2", "on")}
		for _, server := range servers {
			ended = append(ended, hasRefused(f, server, secrets...))
		}
		f.Eventually(time.Minute, "the stolen keys and secrets end", ended...)
		f.Settle()
		for _, server := range servers {
			if valid := validAt(f, server, secrets); len(valid) > 0 {
				f.T.Errorf("%s accepts these secrets of the stolen disk: %v", server, valid)
			}
			if status := wantReply(f, server, "GET /v1/agent/enrolment"); strings.Contains(status, "OldTokens") {
				f.T.Errorf("%s reports old tokens: %s", server, status)
			}
		}

		harness.Must(f.T, f.Start(f.Nodes["off"]))
		for _, at := range append(watchers, "off") {
			f.WantWeb(at, "off", "fra")
			f.WantWeb(at, "ams-c", "ams")
		}
		off = f.Identity("off")
		wantText(f, "off", off.Secrets().Agent, "GET /v1/acl/token/self", "added")
		f.Insist("fra1", "PUT /v1/enrolment/revoke", `{"Node": "off"}`)
		wantLockedOut(f, "off", "fra1", off)

		f.Insist("fra1", "PUT /v1/snapshot", before)
		f.Eventually(2*time.Second, "the restored secrets end", hasRefused(f, "fra1", f.Identity("on").Derived().All()...))
		f.WantWeb("on", "on", "fra")
	})
}

// wantForgeryRefused signs a certificate for a new key with a thief's root, which has been replaced but is still trusted.
func wantForgeryRefused(f *lab.Fleet, thief *trust.Identity) {
	f.T.Helper()
	key, err := trust.NewKey()
	forged := &trust.Identity{Self: trust.Machine{Name: "forged", Site: thief.Self.Site, Server: true}, Key: key, Ledger: thief.Ledger}
	harness.Must(f.T, err, forged.SignOwn(time.Now()))
	chain, err := x509.ParseCertificates(slices.Concat(forged.Chain...))
	harness.Must(f.T, err)
	f.Retry("the refusal of a forged certificate", func() error {
		if f.Identity("fra1").Permit(chain, false) == nil {
			return errors.New("it is accepted")
		}
		return nil
	})
}

// TestDerivedTokensStayReplaced makes the exchange of an unsupported release, which asks for the derived secrets, after they were replaced.
func TestDerivedTokensStayReplaced(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		e, err := f.Apply("10.9.9.9", "old", f.Invite("fra1", rpc.InviteRequest{}))
		harness.Must(f.T, err)
		old := e.Identity
		f.Insist("fra1", "PUT /v1/enrolment/replace-root", "")
		f.Consistently(time.Minute, "a new root without a theft keeps the tokens", every(time.Second, func() error {
			if valid := validAt(f, "fra1", old.Derived().All()); len(valid) != 3 {
				return fmt.Errorf("%d of 3 are valid", len(valid))
			}
			return nil
		}))
		f.Insist("fra1", "PUT /v1/enrolment/replace-root", `{"Tokens": true}`)
		f.Eventually(time.Minute, "a machine that is off loses its tokens", hasRefused(f, "fra1", old.Derived().All()...))
		own, err1 := old.Certificate()
		c, err2 := f.Net.Host("10.9.9.9").Dial(f.T.Context(), f.Nodes["fra1"].IP+":8300")
		harness.Must(f.T, err1, err2)
		out, err := enroll.Exchange(f.T.Context(), c, own, func([]*x509.Certificate) (*enroll.Offer, error) {
			return &enroll.Offer{Seed: old.Seed()}, nil
		})
		if harness.Must(f.T, err); out.Secrets == old.Derived() || len(validAt(f, "fra1", old.Derived().All())) > 0 {
			f.T.Errorf("its tokens are %v, want the derived ones to stay invalid", out.Secrets)
		}
	})
}

// TestEnrolledBootstrap empties the data of the only server, after its management token was deleted.
func TestEnrolledBootstrap(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		first, server := f.Root, f.Nodes["fra1"]
		replaceManagementToken(f)
		if text, err := os.ReadFile(f.IdentityDir("fra1") + "/identity.json"); err != nil || strings.Contains(string(text), first) {
			f.T.Fatalf("the identity still has the management token: %v", err)
		}
		harness.Must(f.T, f.Stop(server), os.RemoveAll(server.Dir()), f.Start(server))
		f.WantNode("fra1", "fra1", "fra")
		f.Consistently(5*time.Second, "while the server creates its tokens, which changes the reset index", func() error {
			if len(validAt(f, "fra1", []string{first})) > 0 {
				return errors.New("the deleted management token is valid again")
			}
			return nil
		})
		_, err := f.Request("fra1", "", "PUT /v1/acl/bootstrap", "")
		f.WantRefusal(err, "reset index")
		index := regexp.MustCompile(`reset index: (\d+)`).FindStringSubmatch(err.Error())[1]
		harness.Must(f.T, os.WriteFile(server.Dir()+"/acl-bootstrap-reset", []byte(index), 0o600))
		_, err = f.Request("fra1", "", "PUT /v1/acl/bootstrap", fmt.Sprintf(`{"BootstrapSecret": %q}`, f.Root))
		harness.Must(f.T, err)
		f.Insist("fra1", "PUT /v1/kv/a", "")
	})
}

// wantReply makes a request with the machine's own read-only token.
func wantReply(f *lab.Fleet, at, line string) string {
	f.T.Helper()
	reply, err := f.Request(at, f.Identity(at).Secrets().ReadOnly, line, "")
	harness.Must(f.T, err)
	return reply
}

const (
	longCut   = 2 * time.Minute // outlasts the former secrets, and lets the pauses between retries grow
	queryPace = 100 * time.Millisecond
)

// TestCutOffClientGetsNewTokens lets a client agent return after its former secrets have ended.
func TestCutOffClientGetsNewTokens(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		f.Enrol("c", trust.Client, "fra")
		for range 3 { // the agent's pauses are random
			f.Net.Cut(f.Nodes["c"].IP, f.Nodes["fra1"].IP)
			f.Insist("fra1", "PUT /v1/enrolment/replace-root", `{"Tokens": true}`)
			time.Sleep(longCut)
			f.Net.Heal(f.Nodes["c"].IP, f.Nodes["fra1"].IP)
			failed := 0
			for range 300 {
				if _, err := f.Resolve("c", "fra1.node.consul."); err != nil && strings.Contains(err.Error(), "SERVFAIL") {
					failed++
				}
				time.Sleep(queryPace)
			}
			if failed > 20 {
				f.T.Errorf("DNS has failed for %d of 300 queries, want at most 20", failed)
			}
			f.WantWeb("c", "c", "fra")
		}
	})
}

// TestCutOffSiteGetsNewTokens lets a datacenter return after the secrets of its server have ended, and another token was deleted.
// Meanwhile the primary's agents must go on answering its names.
func TestCutOffSiteGetsNewTokens(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		const accessor, secret = "22222222-2222-4333-8444-555555555555", "11111111-2222-4333-8444-555555555555"
		f.Enrol("c", trust.Client, "fra")
		f.Enrol("ams1", trust.NewDatacenter, "ams")
		for range 3 { // the pauses between retries are random
			f.Insist("fra1", "PUT /v1/acl/token", fmt.Sprintf(`{"AccessorID": %q, "SecretID": %q}`, accessor, secret))
			wantText(f, "ams1", secret, "GET /v1/acl/token/self", accessor)
			f.WantNode("ams1", "fra1", "fra")
			f.WantWeb("c", "ams1", "ams")
			f.Net.Cut(f.Nodes["ams1"].IP, f.Nodes["fra1"].IP)
			f.Insist("fra1", "PUT /v1/enrolment/replace-root", `{"Tokens": true}`)
			f.Insist("fra1", "DELETE /v1/acl/token/"+accessor, "")
			time.Sleep(longCut)
			if _, err := f.Resolve("c", "web.service.ams.consul."); err == nil || !strings.Contains(err.Error(), f.Nodes["ams1"].IP) {
				f.T.Fatalf("want the last known answer for ams: %v", err)
			}
			f.Net.Heal(f.Nodes["ams1"].IP, f.Nodes["fra1"].IP)
			failed, accepted := 0, 0
			for range 450 {
				if _, err := f.Resolve("ams1", "fra1.node.fra.consul."); err != nil && strings.Contains(err.Error(), "SERVFAIL") {
					failed++
				}
				accepted += len(validAt(f, "ams1", []string{secret}))
				time.Sleep(queryPace)
			}
			if failed > 100 || accepted > 150 {
				f.T.Errorf("of 450 rounds, DNS has failed in %d and the deleted token was valid in %d; want at most 100 and 150", failed, accepted)
			}
		}
	})
}

// TestNewTokensKeepTSIGKeys lets a secondary datacenter wait for a change of the keys, with a secret that ends meanwhile.
func TestNewTokensKeepTSIGKeys(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		f.Enrol("ams1", trust.NewDatacenter, "ams")
		f.Insist("fra1", "PUT /v1/dns/zones/corp.example", "")
		f.Insist("fra1", "PUT /v1/dns/keys/first", `{"Zone": "corp.example"}`)
		copied := func() error {
			if f.Nodes["ams1"].Store.State().TSIGKey("first.") == nil {
				return errors.New("ams has no copy of the first key")
			}
			return nil
		}
		f.Eventually(5*time.Second, "ams replicates", copied)
		f.Settle()
		f.Insist("fra1", "PUT /v1/enrolment/replace-root", `{"Tokens": true}`)
		f.Consistently(12*time.Second, "until the former secret has ended", copied)
		f.Insist("fra1", "PUT /v1/dns/keys/second", `{"Zone": "corp.example"}`)
		f.Consistently(5*time.Second, "after a change of the keys", copied)
		for key, n := range f.Nodes {
			if n.Logs.FilterMessageSnippet("expires soon").Len() > 0 {
				f.T.Errorf("%s tells the operator to replace a token that the servers replace", key)
			}
		}
	})
}

// TestSlowTokenChangeHoldsUpNothing lets a server's switch to its new secrets take long, as when it must ask a silent primary.
func TestSlowTokenChangeHoldsUpNothing(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		f.Enrol("c", trust.Client, "fra")
		d, switching, over := f.Nodes["fra1"].Agent, make(chan struct{}, 1), make(chan struct{})
		defer close(over)
		secret := d.Identity().Secrets().Agent
		d.Tokens.Changed(func() {
			if d.Identity().Secrets().Agent != secret && d.Tokens.Agent() != secret {
				notify.Signal(switching)
				<-over
			}
		})
		f.Insist("fra1", "PUT /v1/enrolment/replace-root", `{"Tokens": true}`)
		<-switching
		f.Insist("fra1", "PUT /v1/enrolment/revoke", `{"Node": "c"}`)
		if !d.Identity().Ledger.IsRevoked(&f.Identity("c").Self) {
			f.T.Error("the server trusts the revoked machine")
		}
	})
}
