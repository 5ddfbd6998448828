//go:build interop

package federation

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/miekg/dns"

	"consul.internal/test/harness"
	"consul.internal/test/interop/lab"
	"consul.internal/view"
	"consul.internal/view/datacenters"
)

const (
	outageServices = 1000
	outageNodes    = 100
	outageToken    = "11111111-1111-4111-8111-111111111111"
)

// outageAgent is an agent that can be started again.
type outageAgent struct {
	harness.Agent
	flags   []string
	patient bool // its answers come from a server, which a busy machine can delay until the agent says SERVFAIL
}

func (a *outageAgent) start(t *testing.T) { a.Start(t, a.flags...) }

// fill registers the services of datacenter dcN. Service i runs on node i%100, and the last one is called "last-of-dcN".
func (a *outageAgent) fill(t *testing.T, n int) {
	for node := range outageNodes {
		ops := []string{fmt.Sprintf(`{"Node": {"Verb": "set", "Node": {"Node": "n%d", "Address": "10.%d.0.%d"}}}`, node, n, node)}
		for i := node; i < outageServices; i += outageNodes {
			ops = append(ops, fmt.Sprintf(`{"Service": {"Verb": "set", "Node": "n%d", "Service": {"ID": "s%d", "Service": "s%[2]d",
				"Tags": ["v1"], "Port": %d}}}`, node, i, 1000+i))
		}
		lab.Put(t, &a.Agent, "/v1/txn", "["+strings.Join(ops, ",")+"]")
	}
	lab.Put(t, &a.Agent, "/v1/catalog/register",
		fmt.Sprintf(`{"Node": "n0", "Address": "10.%d.0.0", "Service": {"Service": "last-of-dc%[1]d"}}`, n))
}

// awaitCopy waits until the agent's only full copy is current and on disk. It looks no name up.
func (a *outageAgent) awaitCopy(t *testing.T, dc string) {
	t.Helper()
	harness.Eventually(t, "the copy of "+dc+" at "+a.Addr, func(ctx context.Context) error {
		text, err := a.Call(ctx, http.MethodGet, "/v1/agent/full-copies", "")
		var copies []datacenters.FullCopy
		if err == nil {
			err = json.Unmarshal([]byte(text), &copies)
		}
		if err != nil {
			return err
		}
		saved, err := os.ReadFile(filepath.Join(a.Dir, "data", "views", "copies"))
		if len(copies) != 1 || copies[0].State != view.FullCurrent || !strings.Contains(string(saved), "last-of-"+dc) {
			return fmt.Errorf("%s, %d bytes on disk, %v", text, len(saved), err)
		}
		return nil
	})
}

// lookup returns the code of an answer, whether it is stale, and the data of its records with the additional ones.
func (a *outageAgent) lookup(ctx context.Context, name string, kind uint16) (string, error) {
	r, _, err := new(dns.Client).ExchangeContext(ctx, new(dns.Msg).SetQuestion(name+".", kind).SetEdns0(1232, false), a.Addr+":8600")
	if err != nil {
		return "", err
	}
	words := []string{dns.RcodeToString[r.Rcode]}
	for _, rr := range slices.Concat(r.Answer, r.Extra) {
		switch rr := rr.(type) {
		case *dns.OPT:
			for _, o := range rr.Option {
				if e, ok := o.(*dns.EDNS0_EDE); ok && e.InfoCode == dns.ExtendedErrorCodeStaleAnswer {
					words[0] += " stale"
				}
			}
		case *dns.TXT:
		default:
			words = append(words, strings.TrimPrefix(rr.String(), rr.Header().String()))
		}
	}
	return strings.Join(words, ", "), nil
}

func (a *outageAgent) expect(t *testing.T, name string, kind uint16, want string) {
	t.Helper()
	got, err := a.lookup(t.Context(), name, kind)
	if a.patient && got == "SERVFAIL" {
		t.Logf("%s: asking again", name)
		harness.Eventually(t, name, func(ctx context.Context) error {
			if got, err = a.lookup(ctx, name, kind); got == "SERVFAIL" {
				return errors.New(got)
			}
			return err
		})
	}
	if got != want {
		t.Fatalf("%s %s at %s: got %q, %v; want %q", name, dns.TypeToString[kind], a.Addr, got, err, want)
	}
}

// expectAll asks once for each service and node of datacenter dcN.
func (a *outageAgent) expectAll(t *testing.T, n int) {
	t.Helper()
	harness.Eventually(t, "DNS at "+a.Addr, func(ctx context.Context) error {
		_, err := a.lookup(ctx, "consul", dns.TypeSOA)
		return err
	})
	for i := range outageServices {
		node, addr := fmt.Sprintf("n%d.node.dc%d.consul", i%outageNodes, n), fmt.Sprintf("10.%d.0.%d", n, i%outageNodes)
		a.expect(t, fmt.Sprintf("s%d.service.dc%d.consul", i, n), dns.TypeSRV, fmt.Sprintf("NOERROR stale, 1 1 %d %s., %s", 1000+i, node, addr))
		a.expect(t, fmt.Sprintf("v1.s%d.service.dc%d.consul", i, n), dns.TypeA, "NOERROR stale, "+addr)
		a.expect(t, node, dns.TypeA, "NOERROR stale, "+addr)
	}
}

// TestOutageOfAllServers kills every agent of two datacenters with 1,000 services each, of which none was ever looked up. A
// client agent that starts alone answers every local name. A server that starts alone answers every remote one, also to its client.
func TestOutageOfAllServers(t *testing.T) {
	for name, acl := range map[string]string{
		"open": "enabled = false",
		"acl": fmt.Sprintf("enabled = true\ndefault_policy = \"deny\"\nenable_token_replication = true\n"+
			"tokens {\ninitial_management = %q\nagent = %[1]q\ndns = %[1]q\nreplication = %[1]q\n}", outageToken),
	} {
		t.Run(name, func(t *testing.T) {
			first := harness.Loopback(t)
			start := func(addr string, flags ...string) *outageAgent {
				a := &outageAgent{Agent: harness.Agent{Addr: addr, Token: outageToken}}
				a.flags = append(flags, "-data-dir=data", "-hcl=primary_datacenter = \"dc1\"\nacl {\n"+acl+"\n}")
				a.start(t)
				return a
			}
			var servers []*outageAgent
			for i, addr := range []string{first, "", ""} {
				servers = append(servers, start(addr, "-server", "-bootstrap-expect=3", fmt.Sprint("-node=server", i), "-retry-join="+first))
			}
			servers[0].AwaitLeader(t)
			client := start("", "-node=client", "-retry-join="+first)
			remote := start("", "-server", "-bootstrap", "-node=remote", "-datacenter=dc2", "-retry-join-wan="+first)
			lab.Put(t, &servers[0].Agent, "/v1/config", `{"Kind": "service-resolver", "Name": "alias", "Redirect": {"Service": "s7"}}`)
			servers[0].fill(t, 1)
			remote.fill(t, 2)
			client.awaitCopy(t, "dc1")
			servers[0].awaitCopy(t, "dc2")
			for _, a := range append(servers, client, remote) {
				a.Kill(t)
			}

			client.start(t)
			client.expectAll(t, 1)
			client.expect(t, "alias.service.consul", dns.TypeA, "NOERROR stale, 10.1.0.7")
			client.expect(t, "42.0.1.10.in-addr.arpa", dns.TypePTR, "NOERROR stale, n42.node.dc1.consul.")
			client.expect(t, "missing.service.consul", dns.TypeA, "NXDOMAIN stale")

			servers[0].start(t)
			servers[0].expectAll(t, 2)
			servers[0].expect(t, "missing.service.dc2.consul", dns.TypeA, "SERVFAIL")
			client.patient = true
			client.expectAll(t, 2)
		})
	}
}
