package identity

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"consul.internal/test/harness"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// start runs a program until the test ends. The environment may name its file.
func start(t *testing.T, name string, args ...string) {
	t.Helper()
	cmd := exec.Command(cmp.Or(os.Getenv(strings.ToUpper(name)), name), args...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	harness.Serve(t, cmd)
}

// datacenter starts the server of datacenter dcN at 127.0.0.N.
func datacenter(t *testing.T, n int) *api.Client {
	ip := fmt.Sprint("127.0.0.", n)
	a := harness.Agent{Binary: os.Getenv("CONSUL"), Addr: ip, Prefix: []string{"setpriv", "--pdeathsig=KILL"}}
	a.Start(t, "-server", "-bootstrap", "-data-dir=data",
		fmt.Sprint("-datacenter=dc", n), `-hcl=primary_datacenter = "dc1"`, "-retry-join-wan=127.0.0.1")
	c, err := api.NewClient(&api.Config{Address: ip + ":8500"})
	must(t, err)
	harness.Within(t, time.Minute, "the roots", func() error { _, _, err := c.Connect().CARoots(nil); return err })
	return c
}

// peer is what a program has read from its agent at one time.
type peer struct {
	*api.LeafCert
	roots string // all of them
	only  string // the active one, which is left when the others have retired
}

// fetch reads a leaf other than former, which may be empty.
func fetch(t *testing.T, c *api.Client, service string, former peer) (p peer) {
	opts := &api.QueryOptions{WaitTime: time.Minute}
	if former.LeafCert != nil {
		opts.WaitIndex = former.ModifyIndex
	}
	leaf, _, errLeaf := c.Agent().ConnectCALeaf(service, opts)
	list, _, errRoots := c.Agent().ConnectCARoots(nil)
	must(t, errors.Join(errLeaf, errRoots))
	p.LeafCert = leaf
	if leaf.ModifyIndex == opts.WaitIndex {
		t.Fatalf("the leaf of %s was not renewed", service)
	}
	for _, r := range list.Roots {
		p.roots += r.RootCertPEM
		if r.Active {
			p.only = r.RootCertPEM
		}
	}
	return p
}

// retired returns the peer after the earlier roots have left the list.
func (p peer) retired() peer { return peer{p.LeafCert, p.only, p.only} }

func (p peer) serverTLS(t *testing.T) *tls.Config {
	pair, err := tls.X509KeyPair([]byte(p.CertPEM), []byte(p.PrivateKeyPEM))
	must(t, err)
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM([]byte(p.roots))
	return &tls.Config{Certificates: []tls.Certificate{pair}, ClientCAs: pool, ClientAuth: tls.RequireAndVerifyClientCert}
}

func rotate(t *testing.T, c *api.Client) {
	_, err := c.Connect().CASetConfig(&api.CAConfig{Provider: "consul", Config: map[string]any{"PrivateKeyType": "rsa"}}, nil)
	must(t, err)
}

func file(t *testing.T, content string) string {
	path := filepath.Join(t.TempDir(), "file")
	must(t, os.WriteFile(path, []byte(content), 0o600))
	return path
}

// get returns an error unless a URL answers with a text.
func get(url string, secure *tls.Config, want string) error {
	client := http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{TLSClientConfig: secure, DisableKeepAlives: true}}
	resp, err := client.Get(url)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if got, err := io.ReadAll(resp.Body); err != nil || string(got) != want {
		return fmt.Errorf("%s answers %q, want %q (%v)", url, got, want, err)
	}
	return nil
}
