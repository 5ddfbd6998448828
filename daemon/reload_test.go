package daemon_test

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"

	"consul.internal/internal/tlsx"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// TestReloadClosesHTTPSAndDNS checks that verify_incoming ends the connections of clients
// without a certificate, after the answer to the request for the reload.
func TestReloadClosesHTTPSAndDNS(t *testing.T) {
	lab.Bubble(t, func(t *testing.T) {
		dir := t.TempDir()
		ca, caPEM := lab.LongAuthority(t)
		lab.CertificateOf(t, dir, ca, tlsx.Server, "dc1", -time.Hour, time.Hour)
		text := fmt.Sprintf(`ports { https = 8501 dns_tls = 8853 } tls { defaults { ca_file = %q cert_file = %q key_file = %q } }`,
			harness.Write(t, filepath.Join(dir, "ca.pem"), string(caPEM)), filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem"))
		file := harness.Write(t, filepath.Join(dir, "more.hcl"), "")
		cluster, n := lab.StartServer(t, "-dev", "-hcl="+text, "-config-file="+file)
		cfg := &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "127.0.0.1"}
		cfg.RootCAs.AppendCertsFromPEM(caPEM)
		resolver := &dns.Client{Timeout: lab.Freshness}
		dot := &dns.Conn{Conn: tls.Client(n.Dial("127.0.0.1:8853"), cfg)}
		query := func() error {
			_, _, err := resolver.ExchangeWithConn(new(dns.Msg).SetQuestion("consul.", dns.TypeSOA), dot)
			return err
		}
		dial := cluster.Net.Host(n.IP).DialContext
		one := &http.Transport{DialContext: dial, TLSClientConfig: cfg.Clone(), ForceAttemptHTTP2: true}
		other := &http.Transport{DialContext: dial, TLSClientConfig: cfg.Clone()}
		defer one.CloseIdleConnections()
		defer other.CloseIdleConnections()
		request := func(by *http.Transport, method, path string) (string, error) {
			r, err := http.NewRequestWithContext(t.Context(), method, "https://127.0.0.1:8501/v1/"+path, nil)
			if err != nil {
				t.Fatal(err)
			}
			r.Header.Set("Accept", "application/json")
			answer, err := by.RoundTrip(r)
			if err != nil {
				return "", err
			}
			defer answer.Body.Close()
			if (answer.ProtoMajor == 2) != by.ForceAttemptHTTP2 {
				t.Errorf("the reply to %s uses %s, want HTTP/2: %t", path, answer.Proto, by.ForceAttemptHTTP2)
			}
			body, err := io.ReadAll(answer.Body)
			return strings.Join(strings.Fields(string(body)), ""), err
		}
		_, err := request(other, "GET", "status/leader")
		if err = errors.Join(err, query()); err != nil {
			t.Fatal(err)
		}
		harness.Write(t, file, `tls { https { verify_incoming = true } } raft_trailing_logs = 7`)
		if got, err := request(one, "PUT", "agent/reload"); err != nil ||
			got != `{"Changed":["tls.https.verify_incoming"],"NeedRestart":["raft_trailing_logs"]}` {
			t.Errorf("the answer is %s, %v", got, err)
		}
		if _, err := request(other, "GET", "status/leader"); err == nil {
			t.Error("HTTPS still answers")
		}
		if err := query(); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("DNS over TLS: %v", err)
		}
		cluster.Eventually(lab.Freshness, "the end of the reload's own connection", func() error {
			_, err := request(one, "GET", "status/leader")
			return lab.Unless(err != nil, "HTTPS still answers")
		})
	})
}

// TestReloadGossipEncryption checks that the switches reach both pools, and that a key is not
// removed while a member lacks the new one.
func TestReloadGossipEncryption(t *testing.T) {
	lab.Bubble(t, func(t *testing.T) {
		const old, next = "AAECAwQFBgcICQoLDA0ODw==", "HvY8ubRZMgafUOWvrOadwOckVa1wN3QWAo46FVKbVN8="
		file := harness.Write(t, filepath.Join(t.TempDir(), "gossip.hcl"), "")
		cluster, n := lab.StartServer(t, "-dev", "-encrypt="+old, "-config-file="+file)
		client := cluster.Launch("plain", "")
		remote := cluster.Launch("remote", "", "-dev", "-datacenter=dc2")
		agent, operator := n.Client.Agent(), n.Client.Operator()
		if err := errors.Join(operator.KeyringInstall(next, nil), operator.KeyringUse(next, nil)); err != nil {
			t.Fatal(err)
		}
		for _, verify := range []bool{false, true, false} {
			harness.Write(t, file, fmt.Sprintf("encrypt_verify_incoming = %v encrypt_verify_outgoing = %[1]v", verify))
			if err := agent.Reload(); err != nil {
				t.Fatal(err)
			}
			if lan, wan := agent.Join(client.IP, false), agent.Join(remote.IP, true); (lan != nil) != verify || (wan != nil) != verify {
				t.Errorf("joining agents without a key, verify = %v: LAN %v, WAN %v", verify, lan, wan)
			}
			if self, err := agent.Self(); err != nil || self["DebugConfig"]["GossipVerifyIncoming"] != verify {
				t.Errorf("/v1/agent/self does not show verify = %v: %v", verify, err)
			}
		}
		if err := operator.KeyringRemove(old, nil); err == nil ||
			!strings.Contains(err.Error(), "not removed") || !strings.Contains(err.Error(), "force-leave plain") {
			t.Errorf("removing the old key: %v", err)
		}
	})
}
