package cluster_test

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
	"time"

	"consul.internal/internal/fault"
	"consul.internal/internal/tlsx"
	"consul.internal/mesh/leaf"
	"consul.internal/model/ca"
	"consul.internal/rpc"
	"consul.internal/rpc/enroll"
	"consul.internal/rpc/wire"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
	"consul.internal/test/stubs"
)

var identityFull = flag.Bool("identity.full", false, "let TestLeavesOutliveServers run until the server without a leader stops signing")

// succeed repeats a step for a minute.
func succeed(c *lab.Cluster, what string, step lab.Look) {
	c.T.Helper()
	c.Eventually(time.Minute, what, step)
}

// leafOf returns a service's leaf at n, and checks that a peer accepts it.
func leafOf(c *lab.Cluster, n, peer *lab.Node, service, token string) (l *leaf.Leaf) {
	c.T.Helper()
	succeed(c, "leaf of "+service, func() (err error) { l, err = n.Leaves.Leaf(c.T.Context(), service, token, 0); return err })
	roots, errRoots := peer.Leaves.Roots(c.T.Context(), 0)
	chain, errChain := ca.ParseChain(l.CertPEM)
	c.Must(errRoots, errChain)
	c.Must(ca.Verify(chain, roots.Pool, time.Now()))
	return l
}

// rotationTime is the time in which datacenters and agents follow a new root.
const rotationTime = 10 * time.Second

// rotate replaces the root of the mesh.
func rotate(c *lab.Cluster, n *lab.Node, token string) {
	c.T.Helper()
	_, err := rpc.Call(c.T.Context(), n.Caller, rpc.CAConfigSet, &rpc.CAConfigRequest{
		Target: rpc.Target{Token: token}, Config: ca.Config{Provider: ca.Consul, Config: map[string]any{"RootGeneration": time.Now().Unix()}},
	})
	c.Must(err)
}

// TestLeavesOutliveServers checks that one server without a quorum renews leaves, and that a
// restarted agent without servers has them until they end.
func TestLeavesOutliveServers(t *testing.T) {
	harness.Long(t, "an hour of fake time")
	harness.Heavy(t)
	t.Parallel()
	lab.Bubble(t, func(t *testing.T) {
		c := lab.NewCluster(t)
		for _, key := range []string{"s1", "s2", "s3"} {
			c.Must(c.Start(c.Add(lab.Spec{
				Key: key, Server: true, Expect: 3, Join: []string{"s1"}, Flags: []string{`-hcl=connect { ca_config { leaf_cert_ttl = "1h" } }`},
			})))
		}
		c1 := c.Add(lab.Spec{Key: "c1", Join: []string{"s1"}})
		c.Must(c.Start(c1))
		first := leafOf(c, c1, c1, "web", "")
		c.Settle()
		last := c.Leader()
		for _, n := range c.Running(true) {
			if n != last {
				c.Must(c.Kill(n))
			}
		}
		time.Sleep(36 * time.Minute) // the leaf is due for renewal
		renewed := leafOf(c, c1, c1, "web", "")
		if _, err := c1.Leaves.Leaf(t.Context(), "db", "", 0); renewed == first || !errors.Is(err, fault.NoLeader) {
			t.Fatalf("without a quorum: renewed %t, a new leaf: %v", renewed != first, err)
		}
		if *identityFull {
			time.Sleep(25 * time.Minute) // the server has had no leader for the lifetime of a leaf
			renewed = leafOf(c, c1, c1, "web", "")
			time.Sleep(time.Until(renewed.TLS.Leaf.NotAfter) - 5*time.Minute)
			if leafOf(c, c1, c1, "web", "") != renewed {
				t.Error("renewed after more than a lifetime without a leader")
			}
		}

		c.Must(c.Kill(last), c.Kill(c1))
		time.Sleep(time.Until(renewed.TLS.Leaf.NotAfter) - time.Minute)
		c.Must(c.Start(c1))
		if leafOf(c, c1, c1, "web", "").KeyPEM != renewed.KeyPEM {
			t.Error("the restarted agent has another leaf")
		}
		time.Sleep(time.Minute) // the leaf expires
		if _, err := c1.Leaves.Leaf(t.Context(), "web", "", 0); err == nil {
			t.Error("an expired leaf is answered")
		}
		c.Must(c.Start(c.Nodes["s1"]), c.Start(c.Nodes["s2"]))
		leafOf(c, c1, c1, "web", "")
		files, _ := filepath.Glob(filepath.Join(c1.Dir(), "certificates", "*"))
		for _, file := range files {
			if info, err := os.Stat(file); err != nil || info.Mode().Perm() != 0o600 {
				t.Errorf("Stat(%s) = %v, %v; want mode 0600", file, info, err)
			}
		}
	})
}

func TestSecondaryAuthority(t *testing.T) {
	t.Parallel()
	lab.Bubble(t, func(t *testing.T) {
		c := lab.NewCluster(t)
		s1 := c.Add(lab.Spec{Key: "s1", Server: true, Expect: 1})
		s2 := c.Add(lab.Spec{Key: "s2", Server: true, Expect: 1, Flags: []string{
			"-datacenter=dc2", `-hcl=primary_datacenter = "dc1"`, "-retry-join-wan=" + s1.IP,
		}})
		c.Must(c.Start(s1), c.Start(s2))
		c.Consistently(20*time.Second, "before the first leaf", func() error {
			if s1.Store.CA() != nil || s2.Store.CA() != nil {
				return errors.New("an authority that nobody uses was created, so that earlier releases cannot read the data")
			}
			return nil
		})
		first := leafOf(c, s2, s1, "db", "")
		rotate(c, s1, "")
		c.Eventually(rotationTime, "the secondary datacenter follows the rotation", func() error {
			renewed, retires := leafOf(c, s2, s1, "db", "") != first, !s1.Store.CA().Roots.Roots[0].RetireAt.IsZero()
			if !renewed || !retires {
				return fmt.Errorf("the leaf is renewed: %t, and the former root retires: %t; want both", renewed, retires)
			}
			return nil
		})

		c.Must(c.Kill(s1), c.Stop(s2), c.Start(s2))
		leafOf(c, s2, s2, "alone", "")

		c.Must(c.Kill(s2), c.Start(s1))
		rotate(c, s1, "")
		waits := func() bool { return s1.Store.CA().Roots.Roots[1].RetireAt.IsZero() }
		c.Consistently(rotationTime, "while dc2 is down", func() error {
			if !waits() {
				return errors.New("the former root does not wait for it")
			}
			return nil
		})
		succeed(c, "forget", func() error {
			_, err := rpc.Call(t.Context(), s1.Caller, rpc.ForgetDatacenter, &rpc.ForgetDatacenterRequest{Name: "dc2"})
			return err
		})
		if waits() {
			t.Error("the former root waits for dc2 after it was forgotten")
		}
	})
}

// TestAutoEncrypt makes the CA of ca_file the root of the mesh too, so that only identities
// keep services and agents from the server port and from raft.
func TestAutoEncrypt(t *testing.T) {
	t.Parallel()
	const secret = "aaaaaaaa-0000-0000-0000-00000000000a"
	lab.Bubble(t, func(t *testing.T) {
		c, year := lab.NewCluster(t), 365*24*time.Hour
		pair, errMint := tlsx.MintAuthority(tlsx.AuthorityRequest{NotBefore: time.Now(), NotAfter: time.Now().Add(year)})
		own, errRead := tlsx.ReadAuthority(pair)
		c.Must(errMint, errRead)
		lab.CertificateOf(t, c.Dir, own, tlsx.Server, "dc1", 0, year)
		caFile := harness.Write(t, filepath.Join(c.Dir, "ca.pem"), string(pair.Cert))
		common := fmt.Sprintf(`-hcl=tls { defaults { ca_file = %q verify_incoming = true } } acl { enabled = true default_policy = "deny" }`, caFile)
		s1 := c.Add(lab.Spec{Key: "s1", Server: true, Expect: 1, Flags: []string{common, fmt.Sprintf(
			`-hcl=auto_encrypt { allow_tls = true } tls { defaults { cert_file = %q key_file = %q } }
			acl { tokens { initial_management = %q } } connect { ca_config { root_cert = %q private_key = %q } }`,
			c.Dir+"/cert.pem", c.Dir+"/key.pem", secret, pair.Cert, pair.Key)}})
		c1 := c.Add(lab.Spec{Key: "c1", Join: []string{"s1"}, Flags: []string{common, `-hcl=auto_encrypt { tls = true }`}})
		c.Must(c.Start(c1), c.Start(s1))
		c.Consistently(30*time.Second, "without a token", func() error {
			if c1.Leaves.Agent() != nil {
				return errors.New("the agent has got a certificate")
			}
			return nil
		})
		if !strings.Contains(fmt.Sprint(c1.Leaves.Lifetimes()), "node:write") {
			t.Fatalf("without a token: %v", c1.Leaves.Lifetimes())
		}
		c1.Args = append(c1.Args, fmt.Sprintf(`-hcl=acl { tokens { agent = %q } }`, secret))
		c.Must(c.Stop(c1), c.Start(c1))
		web, agent := leafOf(c, c1, s1, "web", secret), c1.Leaves.Agent()

		addr := s1.IP + ":8300"
		muxWith := func(cert *tls.Certificate) *wire.Mux {
			secure, err := tlsx.New(tlsx.Config{
				Datacenter: "dc1", Domain: "consul", InternalRPC: tlsx.Part{CAFile: caFile, VerifyServerHostname: true, UseAutoCert: true},
				AutoEncrypt: tlsx.AutoEncrypt{Certificate: func() *tls.Certificate { return cert }},
			})
			c.Must(err)
			mux, err := wire.New(wire.DefaultConfig(), stubs.Wire(wire.Deps{Network: c.Net.Host("10.9.0.1"), TLS: secure.InternalRPC}))
			c.Must(err)
			return mux
		}
		for name, cert := range map[string]*tls.Certificate{"agent": agent.TLS, "service": web.TLS, "none": nil} {
			conn, err := muxWith(cert).DialCallsIn(t.Context(), "", addr)
			if err == nil {
				_, _ = io.WriteString(conn, "PRI")          // the beginning of HTTP/2; an error shows in the read
				_, err = io.ReadFull(conn, make([]byte, 1)) // gRPC's settings
				_ = conn.Close()
			}
			if (err == nil) != (name == "agent") {
				t.Errorf("calls with the certificate of %s: %v", name, err)
			}
		}
		if _, err := muxWith(agent.TLS).Raft().Dial(t.Context(), addr, s1.ID); !errors.Is(err, fault.Denied) {
			t.Errorf("raft with the certificate of an agent: %v", err)
		}
		csr, _, err := ca.NewCSR(&x509.CertificateRequest{URIs: []*url.URL{web.ID.URI()}}, "ec", 256)
		c.Must(err)
		stranger := enroll.Client{Servers: func() []string { return []string{addr} }, Dial: muxWith(nil).DialEnroll}
		if _, err := rpc.Call(t.Context(), stranger, rpc.CASign,
			&rpc.CASignRequest{Target: rpc.Target{Token: secret}, CSR: csr, Now: time.Now()}); !errors.Is(err, fault.Denied) {
			t.Errorf("a service's leaf without a client certificate: %v", err)
		}

		rotate(c, c1, secret)
		c.Eventually(rotationTime, "the agent follows the rotation", func() error {
			if c1.Leaves.Agent() == agent {
				return errors.New("it has its former certificate")
			}
			return nil
		})
		c1.Args = append(c1.Args, `-hcl=auto_encrypt { dns_san = ["c1.example.net"] }`)
		c.Must(c.Stop(c1), c.Start(c1))
		succeed(c, "a new name", func() error { return c1.Leaves.Agent().TLS.Leaf.VerifyHostname("c1.example.net") })

		c.Must(c.Stop(c1), c.Stop(s1))
		time.Sleep(4 * 24 * time.Hour) // the agent's certificate expires
		c.Must(c.Start(s1), c.Start(c1))
		leafOf(c, c1, s1, "after-expiry", secret)

		c.Must(c.Stop(s1), os.RemoveAll(s1.Dir()), c.Start(s1))
		_, err = s1.Pools.Join(t.Context(), []string{c1.IP}, false)
		c.Must(err)
		leafOf(c, c1, s1, "in-a-new-cluster", secret)
	})
}

// TestLeafRightsWithoutServers checks who gets a saved leaf from an agent that cannot look up tokens.
func TestLeafRightsWithoutServers(t *testing.T) {
	t.Parallel()
	lab.Bubble(t, func(t *testing.T) {
		c := lab.NewCluster(t)
		server := c.Add(lab.Spec{Key: "s", Server: true, Expect: 1, Flags: []string{"-hcl", lab.RootedIn}})
		c.Up("s")
		root := server.API(lab.RootToken)
		c.Eventually(10*time.Second, "the first token", func() error {
			_, _, err := root.Client.ACL().TokenReadSelf(nil)
			return err
		})
		web := root.NewToken(t, "web", `service "web" { policy = "write" }`).SecretID
		other := root.NewToken(t, "db", `service "db" { policy = "write" }`).SecretID
		client := c.Add(lab.Spec{Key: "c", Join: []string{"s"}, Flags: []string{"-hcl", lab.DenyAll}})
		get := func(token string) error {
			_, _, err := client.API(token).Client.Agent().ConnectCALeaf("web", nil)
			return err
		}
		c.Up("c")
		c.Eventually(10*time.Second, "a leaf", func() error { return get(web) })
		c.Must(c.Stop(client), c.Stop(server))
		for policy, want := range map[string]bool{"extend-cache": true, "deny": false} {
			client.Args = []string{"-hcl", lab.DenyAll, "-hcl", fmt.Sprintf(`acl { down_policy = %q }`, policy)}
			c.Up("c")
			own, strangers := get(web) == nil, get(other) == nil || get("") == nil
			if own != want || strangers {
				t.Errorf("down_policy %s: its token gets the leaf: %t, others do: %t", policy, own, strangers)
			}
			c.Must(c.Stop(client))
		}
	})
}

// TestDropFormerRoots checks the wiring from the operation to the agents of two datacenters.
func TestDropFormerRoots(t *testing.T) {
	t.Parallel()
	lab.Bubble(t, func(t *testing.T) {
		c := lab.NewCluster(t)
		s1 := c.Add(lab.Spec{Key: "s1", Server: true, Expect: 1})
		s2 := c.Add(lab.Spec{Key: "s2", Server: true, Expect: 1, Flags: []string{
			"-datacenter=dc2", `-hcl=primary_datacenter = "dc1"`, "-retry-join-wan=" + s1.IP,
		}})
		c.Must(c.Start(s1), c.Start(s2))
		former := []*leaf.Leaf{leafOf(c, s1, s1, "web", ""), leafOf(c, s2, s1, "db", "")}
		config := ca.Config{Provider: ca.Consul, Config: map[string]any{"RootGeneration": 1}}
		_, err := rpc.Call(t.Context(), s1.Caller, rpc.CADropRoots, &rpc.CAConfigRequest{Config: config})
		c.Must(err)
		// No leaf is renewed by this deadline, so the roots must come by themselves.
		c.Eventually(900*time.Millisecond, "the agents drop the former root", func() error {
			for _, n := range []*lab.Node{s1, s2} {
				roots, err := n.Leaves.Roots(t.Context(), 0)
				c.Must(err)
				for _, l := range former {
					chain, err := ca.ParseChain(l.CertPEM)
					c.Must(err)
					if ca.Verify(chain, roots.Pool, time.Now()) == nil {
						return fmt.Errorf("%s accepts the former leaf of %s", n.Key, l.ID.Service)
					}
				}
			}
			return nil
		})
		leafOf(c, s1, s2, "web", "")
		leafOf(c, s2, s1, "db", "")
	})
}
