package daemon_test

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/internal/tlsx"
	"consul.internal/mesh/leaf"
	"consul.internal/model/ca"
	"consul.internal/rpc"
	"consul.internal/rpc/enroll"
	"consul.internal/rpc/wire"
	"consul.internal/test/harness"
	"consul.internal/test/stubs"
	"github.com/hashicorp/consul/api"
)

var identityFull = flag.Bool("identity.full", false, "let TestLeavesOutliveServers run until the server without a leader stops signing")

func (c *cluster) check(errs ...error) {
	c.t.Helper()
	if err := errors.Join(errs...); err != nil {
		c.t.Fatal(err)
	}
}

// succeed repeats a step for a minute.
func (c *cluster) succeed(what string, step func() error) {
	c.t.Helper()
	var err error
	if !c.await(time.Minute, func() bool { err = step(); return err == nil }) {
		c.t.Fatalf("%s did not succeed within a minute: %v", what, err)
	}
}

// leaf returns a service's leaf at n, and checks that a peer accepts it.
func (c *cluster) leaf(n, peer *labNode, service, token string) (l *leaf.Leaf) {
	c.t.Helper()
	c.succeed("leaf of "+service, func() (err error) { l, err = n.d.Leaves().Leaf(c.t.Context(), service, token, 0); return err })
	roots, errRoots := peer.d.Leaves().Roots(c.t.Context(), 0)
	chain, errChain := ca.ParseChain(l.CertPEM)
	c.check(errRoots, errChain)
	c.check(ca.Verify(chain, roots.Pool, time.Now()))
	return l
}

func (c *cluster) rotate(n *labNode, token string) {
	c.t.Helper()
	_, err := rpc.Call(c.t.Context(), n.d.Caller(), rpc.CAConfigSet, &rpc.CAConfigRequest{
		Target: rpc.Target{Token: token}, Config: ca.Config{Provider: ca.Consul, Config: map[string]any{"RootGeneration": time.Now().Unix()}},
	})
	c.check(err)
	time.Sleep(10 * time.Second)
}

// TestLeavesOutliveServers checks that one server without a quorum renews leaves, and that a
// restarted agent without servers has them until they end.
func TestLeavesOutliveServers(t *testing.T) {
	harness.Long(t, "an hour of fake time")
	harness.Heavy(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		for _, key := range []string{"s1", "s2", "s3"} {
			c.check(c.start(c.add(spec{
				key: key, server: true, expect: 3, join: []string{"s1"}, flags: []string{`-hcl=connect { ca_config { leaf_cert_ttl = "1h" } }`},
			})))
		}
		c1 := c.add(spec{key: "c1", join: []string{"s1"}})
		c.check(c.start(c1))
		first := c.leaf(c1, c1, "web", "")
		time.Sleep(15 * time.Second)
		last := c.leader()
		for _, n := range c.running(true) {
			if n != last {
				c.check(c.kill(n))
			}
		}
		time.Sleep(36 * time.Minute)
		renewed := c.leaf(c1, c1, "web", "")
		if _, err := c1.d.Leaves().Leaf(t.Context(), "db", "", 0); renewed == first || !errors.Is(err, fault.NoLeader) {
			t.Fatalf("without a quorum: renewed %t, a new leaf: %v", renewed != first, err)
		}
		if *identityFull {
			time.Sleep(25 * time.Minute)
			renewed = c.leaf(c1, c1, "web", "")
			time.Sleep(time.Until(renewed.TLS.Leaf.NotAfter) - 5*time.Minute)
			if c.leaf(c1, c1, "web", "") != renewed {
				t.Error("renewed after more than a lifetime without a leader")
			}
		}

		c.check(c.kill(last), c.kill(c1))
		time.Sleep(time.Until(renewed.TLS.Leaf.NotAfter) - time.Minute)
		c.check(c.start(c1))
		if c.leaf(c1, c1, "web", "").KeyPEM != renewed.KeyPEM {
			t.Error("the restarted agent has another leaf")
		}
		time.Sleep(time.Minute)
		if _, err := c1.d.Leaves().Leaf(t.Context(), "web", "", 0); err == nil {
			t.Error("an expired leaf is answered")
		}
		c.check(c.start(c.nodes["s1"]), c.start(c.nodes["s2"]))
		c.leaf(c1, c1, "web", "")
		files, _ := filepath.Glob(filepath.Join(c1.dir, "certificates", "*"))
		for _, file := range files {
			if info, err := os.Stat(file); err != nil || info.Mode().Perm() != 0o600 {
				t.Errorf("Stat(%s) = %v, %v; want mode 0600", file, info, err)
			}
		}
	})
}

func TestSecondaryAuthority(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		s1 := c.add(spec{key: "s1", server: true, expect: 1})
		s2 := c.add(spec{key: "s2", server: true, expect: 1, flags: []string{"-datacenter=dc2", `-hcl=primary_datacenter = "dc1"`, "-retry-join-wan=" + s1.ip}})
		c.check(c.start(s1), c.start(s2))
		time.Sleep(20 * time.Second)
		if s1.d.Store().CA() != nil || s2.d.Store().CA() != nil {
			t.Error("an authority that nobody uses was created, so that earlier releases cannot read the data")
		}
		first := c.leaf(s2, s1, "db", "")
		c.rotate(s1, "")
		if c.leaf(s2, s1, "db", "") == first || s1.d.Store().CA().Roots.Roots[0].RetireAt.IsZero() {
			t.Error("the secondary datacenter has not followed the rotation")
		}

		c.check(c.kill(s1), c.stop(s2), c.start(s2))
		c.leaf(s2, s2, "alone", "")

		c.check(c.kill(s2), c.start(s1))
		c.rotate(s1, "")
		waits := func() bool { return s1.d.Store().CA().Roots.Roots[1].RetireAt.IsZero() }
		before := waits()
		c.succeed("forget", func() error {
			_, err := rpc.Call(t.Context(), s1.d.Caller(), rpc.ForgetDatacenter, &rpc.ForgetDatacenterRequest{Name: "dc2"})
			return err
		})
		if !before || waits() {
			t.Errorf("the former root waits for dc2: %t before it is forgotten, %t after", before, waits())
		}
	})
}

// TestAutoEncrypt makes the CA of ca_file the root of the mesh too, so that only identities
// keep services and agents from the server port and from raft.
func TestAutoEncrypt(t *testing.T) {
	t.Parallel()
	const secret = "aaaaaaaa-0000-0000-0000-00000000000a"
	synctest.Test(t, func(t *testing.T) {
		c, year := newCluster(t), 365*24*time.Hour
		pair, errMint := tlsx.MintAuthority(tlsx.AuthorityRequest{NotBefore: time.Now(), NotAfter: time.Now().Add(year)})
		own, errRead := tlsx.ReadAuthority(pair)
		c.check(errMint, errRead)
		certificateOf(t, c.dir, own, tlsx.Server, "dc1", 0, year)
		caFile := write(t, filepath.Join(c.dir, "ca.pem"), string(pair.Cert))
		common := fmt.Sprintf(`-hcl=tls { defaults { ca_file = %q verify_incoming = true } } acl { enabled = true default_policy = "deny" }`, caFile)
		s1 := c.add(spec{key: "s1", server: true, expect: 1, flags: []string{common, fmt.Sprintf(
			`-hcl=auto_encrypt { allow_tls = true } tls { defaults { cert_file = %q key_file = %q } } acl { tokens { initial_management = %q } } connect { ca_config { root_cert = %q private_key = %q } }`,
			c.dir+"/cert.pem", c.dir+"/key.pem", secret, pair.Cert, pair.Key)}})
		c1 := c.add(spec{key: "c1", join: []string{"s1"}, flags: []string{common, `-hcl=auto_encrypt { tls = true }`}})
		c.check(c.start(c1), c.start(s1))
		time.Sleep(30 * time.Second)
		if c1.d.Leaves().Agent() != nil || !strings.Contains(fmt.Sprint(c1.d.Leaves().Lifetimes()), "node:write") {
			t.Fatalf("without a token: %v", c1.d.Leaves().Lifetimes())
		}
		c1.args = append(c1.args, fmt.Sprintf(`-hcl=acl { tokens { agent = %q } }`, secret))
		c.check(c.stop(c1), c.start(c1))
		web, agent := c.leaf(c1, s1, "web", secret), c1.d.Leaves().Agent()

		addr := s1.ip + ":8300"
		muxWith := func(cert *tls.Certificate) *wire.Mux {
			secure, err := tlsx.New(tlsx.Config{
				Datacenter: "dc1", Domain: "consul", InternalRPC: tlsx.Part{CAFile: caFile, VerifyServerHostname: true, UseAutoCert: true},
				Mesh: tlsx.Mesh{Certificate: func() *tls.Certificate { return cert }},
			})
			c.check(err)
			mux, err := wire.New(wire.DefaultConfig(), stubs.Wire(wire.Deps{Network: c.net.Host("10.9.0.1"), TLS: secure.InternalRPC}))
			c.check(err)
			return mux
		}
		for name, cert := range map[string]*tls.Certificate{"agent": agent.TLS, "service": web.TLS, "none": nil} {
			conn, err := muxWith(cert).DialCallsIn(t.Context(), "", addr)
			if err == nil {
				_, err = io.ReadFull(conn, make([]byte, 1)) // gRPC's settings
				_ = conn.Close()
			}
			if (err == nil) != (name == "agent") {
				t.Errorf("calls with the certificate of %s: %v", name, err)
			}
		}
		if _, err := muxWith(agent.TLS).Raft().Dial(t.Context(), addr, s1.id); !errors.Is(err, fault.Denied) {
			t.Errorf("raft with the certificate of an agent: %v", err)
		}
		csr, _, err := ca.NewCSR(&x509.CertificateRequest{URIs: []*url.URL{web.ID.URI()}}, "ec", 256)
		c.check(err)
		stranger := enroll.Client{Servers: func() []string { return []string{addr} }, Dial: muxWith(nil).DialEnroll}
		if _, err := rpc.Call(t.Context(), stranger, rpc.CASign,
			&rpc.CASignRequest{Target: rpc.Target{Token: secret}, CSR: csr, Now: time.Now()}); !errors.Is(err, fault.Denied) {
			t.Errorf("a service's leaf without a client certificate: %v", err)
		}

		c.rotate(c1, secret)
		if c1.d.Leaves().Agent() == agent {
			t.Error("the agent's certificate was not renewed after a rotation")
		}
		c1.args = append(c1.args, `-hcl=auto_encrypt { dns_san = ["c1.example.net"] }`)
		c.check(c.stop(c1), c.start(c1))
		c.succeed("a new name", func() error { return c1.d.Leaves().Agent().TLS.Leaf.VerifyHostname("c1.example.net") })

		c.check(c.stop(c1), c.stop(s1))
		time.Sleep(4 * 24 * time.Hour)
		c.check(c.start(s1), c.start(c1))
		c.leaf(c1, s1, "after-expiry", secret)

		c.check(c.stop(s1), os.RemoveAll(s1.dir), c.start(s1))
		_, err = s1.d.Pool().Join(t.Context(), []string{c1.ip})
		c.check(err)
		c.leaf(c1, s1, "in-a-new-cluster", secret)
	})
}

// TestLeafRightsWithoutServers checks who gets a saved leaf from an agent that cannot look up tokens.
func TestLeafRightsWithoutServers(t *testing.T) {
	server := launchWithACLs(t, harness.Loopback(t), "-node=s")
	web, other := server.newToken(t, "web", `service "web" { policy = "write" }`).SecretID,
		server.newToken(t, "db", `service "db" { policy = "write" }`).SecretID
	args := []string{"-node=c", "-data-dir=" + t.TempDir(), `-hcl=acl { enabled = true default_policy = "deny" } performance { rpc_hold_timeout = "300ms" }`}
	gets := func(n *node, token string) bool {
		_, _, err := n.client.Agent().ConnectCALeaf("web", &api.QueryOptions{Token: token})
		return err == nil
	}
	client := launch(t, harness.Loopback(t), "", append(args, "-retry-join="+server.addr)...)
	harness.Await(t, "a leaf", func() bool { return gets(client, web) })
	if err := errors.Join(client.Close(), server.Close()); err != nil {
		t.Fatal(err)
	}
	for policy, want := range map[string]bool{"extend-cache": true, "deny": false} {
		n := launch(t, harness.Loopback(t), "", append(args, fmt.Sprintf(`-hcl=acl { down_policy = %q }`, policy))...)
		if own, strangers := gets(n, web), gets(n, other) || gets(n, ""); own != want || strangers {
			t.Errorf("down_policy %s: its token gets the leaf: %t, others do: %t", policy, own, strangers)
		}
		if err := n.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// TestDropFormerRoots checks the wiring from the operation to the agents of two datacenters.
func TestDropFormerRoots(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		s1 := c.add(spec{key: "s1", server: true, expect: 1})
		s2 := c.add(spec{key: "s2", server: true, expect: 1, flags: []string{"-datacenter=dc2", `-hcl=primary_datacenter = "dc1"`, "-retry-join-wan=" + s1.ip}})
		c.check(c.start(s1), c.start(s2))
		former := []*leaf.Leaf{c.leaf(s1, s1, "web", ""), c.leaf(s2, s1, "db", "")}
		config := ca.Config{Provider: ca.Consul, Config: map[string]any{"RootGeneration": 1}}
		_, err := rpc.Call(t.Context(), s1.d.Caller(), rpc.CADropRoots, &rpc.CAConfigRequest{Config: config})
		c.check(err)
		time.Sleep(900 * time.Millisecond) // no leaf is renewed yet, so the roots must have come by themselves
		for _, n := range []*labNode{s1, s2} {
			roots, err := n.d.Leaves().Roots(t.Context(), 0)
			c.check(err)
			for _, l := range former {
				chain, err := ca.ParseChain(l.CertPEM)
				c.check(err)
				if ca.Verify(chain, roots.Pool, time.Now()) == nil {
					t.Errorf("%s accepts the former leaf of %s", n.key, l.ID.Service)
				}
			}
		}
		c.leaf(s1, s2, "web", "")
		c.leaf(s2, s1, "db", "")
	})
}
