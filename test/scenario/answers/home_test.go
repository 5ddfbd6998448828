package answers_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"

	"consul.internal/model/trust"
	"consul.internal/rpc"
	"consul.internal/test/lab"
	"consul.internal/test/zones"
)

const laptopNetworks = `{"Kind": "client-networks", "Name": "global", "Networks": [{"CIDR": "10.200.0.0/16", "Datacenter": %q, "Zone": "a"}]}`

// toLaptop returns what an agent answers to a client in laptopNetworks: the response code and the sorted data of the records.
func toLaptop(e *lab.Sites, key, name string, qtype uint16) string {
	e.T.Helper()
	reply, err := e.Exchange("10.200.0.7", e.Nodes[key].IP+":8600", new(dns.Msg).SetQuestion(name, qtype))
	e.Must(err)
	var data []string
	for _, rr := range slices.Concat(reply.Answer, reply.Extra) {
		data = append(data, strings.TrimPrefix(rr.String(), rr.Header().String()))
	}
	slices.Sort(data)
	return fmt.Sprint(dns.RcodeToString[reply.Rcode], data)
}

// withLaptop runs test in a federation with ACLs, in which dc1 is the hub and dc2 is the laptop's home.
func withLaptop(t *testing.T, test func(e *lab.Sites)) {
	const dnsToken = "d0000000-0000-0000-0000-000000000001"
	hcl := func(string) string {
		return fmt.Sprintf(`primary_datacenter = "dc1"
			translate_wan_addrs = true
			addresses { dns = "0.0.0.0" }
			dns_config { enable_truncate = true }
			acl { enabled = true, default_policy = "deny", enable_token_replication = true
			tokens { initial_management = %[1]q, agent = %[1]q, replication = %[1]q, dns = %q } }`, lab.RootToken, dnsToken)
	}
	lab.WithSites(t, "1s1 1c1 2s1 2c1 3s1", hcl, func(e *lab.Sites) {
		put(e, "1s1", "/v1/acl/policy", `{"Name": "hide", "Rules": "service \"secret\" { policy = \"deny\" }"}`)
		put(e, "1s1", "/v1/acl/token", fmt.Sprintf(`{"SecretID": %q, "Policies": [{"Name": "hide"}], %s}`, dnsToken, lab.NamesRights))
		put(e, "1s1", "/v1/config", fmt.Sprintf(laptopNetworks, "dc2"))
		e.AwaitDNSTokens()
		e.Eventually(15*time.Second, "the networks arrive", hasNetworks(e, "1s1 1c1 2s1 2c1 3s1"))
		test(e)
	})
}

// hasNetworks looks at whether each agent has the entry of laptopNetworks.
func hasNetworks(e *lab.Sites, keys string) lab.Look {
	return e.Each(keys, func(n *lab.Node) error {
		if list := n.Views.Zones(e.T.Context()).ClientNetworks(); len(list) != 1 {
			return fmt.Errorf("it has the networks %v, want one", list)
		}
		return nil
	})
}

// laptopGetsAt looks at what each of the agents answers to the laptop. It skips agents that are down.
func laptopGetsAt(e *lab.Sites, keys, name, want string) lab.Look {
	return e.Each(keys, func(n *lab.Node) error {
		if n.Agent == nil {
			return nil
		}
		if got := toLaptop(e, n.Key, name+".consul.", dns.TypeA); got != want {
			return fmt.Errorf("it answers %s for %s, want %s", got, name, want)
		}
		return nil
	})
}

// laptopGets is laptopGetsAt for the agents of the hub.
func laptopGets(e *lab.Sites, name, want string) lab.Look {
	return laptopGetsAt(e, "1s1 1c1", name, want)
}

func TestHomeHasSameChoicesAtHub(t *testing.T) {
	t.Parallel()
	withLaptop(t, func(e *lab.Sites) {
		const services = 40
		r := rand.New(rand.NewPCG(1, 2))
		one := func(of ...string) string { return of[r.IntN(len(of))] }
		records := &rpc.ZoneApplyRequest{Target: rpc.Target{Token: lab.RootToken}, Zone: "corp.example.", Create: true}
		for n := range services {
			name := fmt.Sprint("s", n)
			for dc := 1; dc <= 3; dc++ {
				for i := range r.IntN(5) {
					put(e, fmt.Sprint(dc, "s1"), "/v1/catalog/register", fmt.Sprintf(`{"Node": "n%[2]d-%[3]d", "Address": "10.10%[1]d.%[2]d.%[3]d",
						"TaggedAddresses": {"wan": "172.2%[1]d.%[2]d.%[3]d"}, "Check": {"Name": "c", "Status": %[4]q},
						"Service": {"Service": "s%[2]d", "Port": 80, "Tags": [%[5]q], "Locality": {"Region": "eu", "Zone": %[6]q}}}`,
						dc, n, i, one("passing", "passing", "critical"), one("v1", "v2"), one("a", "b", "c")))
				}
			}
			// Sticky makes the pick among a policy's shares the same at each agent, and SRV records show the shares themselves.
			switch n % 8 {
			case 0:
				policy(e, name, `"Prefer": "zone"`)
			case 1:
				policy(e, name, `"Failover": ["dc3", "dc1"], "Prefer": "zone", "SpillBelow": 70, "Sticky": true`)
			case 2:
				policy(e, name, `"Split": [{"Weight": 3}, {"Weight": 1, "Datacenter": "dc1"}, {"Weight": 1, "Service": "s0"}], "Sticky": true`)
			case 3:
				e.Resolver(name, `"Failover": {"*": {"Datacenters": ["dc1", "dc3"]}}`)
			case 4:
				e.Resolver(name, fmt.Sprintf(`"Redirect": {"Service": "s%d", "Datacenter": %q}`, n-1, one("", "dc1", "dc2")))
			}
			for _, line := range []string{
				one("set", "set@dc1") + " r%d.corp.example A 10.0.0.1", one("set@dc2", "set@dc3") + " r%d.corp.example A 10.0.0.2",
				"set a%d.corp.example ALIAS s%[1]d.service.consul", "set c%d.corp.example CNAME s%[1]d.service.consul",
			} {
				records.Changes = append(records.Changes, zones.Change(e.T, fmt.Sprintf(line, n)))
			}
		}
		lab.Insist(e, "1s1", rpc.ZoneApply, records)
		defaultPolicy(e, `"Failover": ["dc1"], "Everywhere": true`)
		drain(e, "2s1", "dc2", `{"Zone": "c", "For": "1h"}`)
		drain(e, "1s1", "dc1", `{"Zone": "b", "For": "1h"}`)
		e.Settle()
		asked, different := map[string]bool{}, map[string]bool{}
		for len(asked) < 1000 {
			where, qtype := one("", "", "", "dc1.", "dc2.", "dc3.", "all.")+"consul.", dns.StringToType[one("A", "A", "SRV")]
			name := fmt.Sprintf(one("s%d.service."+where, one("v1", "v2")+".s%d.service."+where, "n%d-"+one("0", "1")+".node."+where,
				"_s%d._tcp.service."+where, one("r", "a", "c")+"%d.corp.example.", "0.%d."+one("101", "102")+".10.in-addr.arpa."), r.IntN(services+2))
			if strings.HasSuffix(name, ".arpa.") {
				qtype = dns.TypePTR
			}
			want := toLaptop(e, "2c1", name, qtype)
			asked[name], different[want] = true, true
			for _, key := range []string{"1s1", "1s1", "1c1", "1c1"} { // the second query takes the fast path
				if got := toLaptop(e, key, name, qtype); got != want || strings.HasPrefix(got, "SERVFAIL") {
					e.T.Fatalf("%s %s: %s answers %s, and the home %s", name, dns.Type(qtype), key, got, want)
				}
			}
		}
		if len(different) < 200 {
			e.T.Errorf("only %d different answers", len(different))
		}
	})
}

func TestHomeDuringOutages(t *testing.T) {
	t.Parallel()
	withLaptop(t, func(e *lab.Sites) {
		const atHub, atHome = "NOERROR[10.1.0.1]", "NOERROR[10.2.0.1]"
		for _, service := range []string{"web", "printer", "secret"} {
			e.Place("1s1", service, "10.1.0.1")
			e.Place("2s1", service, "10.2.0.1")
		}
		policy(e, "web", `"Failover": ["dc1"]`)
		e.Settle()
		e.Now("at first", laptopGets(e, "web.service", atHome))
		e.Now("at first", laptopGets(e, "printer.service", atHome))
		e.Now("at first", laptopGets(e, "secret.service", "NXDOMAIN[]"))

		e.Down("2s1")
		e.Eventually(10*time.Second, "home lost", laptopGets(e, "web.service", atHub), laptopGets(e, "printer.service", atHome))
		e.Up("2s1")
		e.Eventually(time.Minute, "home back", laptopGets(e, "web.service", atHome))

		e.Down("1s1", "1c1")
		e.Up("1c1")
		e.Now("restarted without servers", laptopGets(e, "printer.service", atHome))
		e.Up("1s1")
		e.Settle()
		e.Now("server restarted", laptopGets(e, "printer.service", atHome))

		root := rpc.Target{Token: lab.RootToken}
		lab.Insist(e, "2s1", rpc.ConfigApply, &rpc.ConfigApplyRequest{Target: root, Kind: "client-networks", Name: "global"})
		e.Eventually(2*time.Second, "entry deleted",
			laptopGets(e, "printer.service", atHub), laptopGetsAt(e, "3s1", "printer.service", "NXDOMAIN[]"))
	})
}

func TestHomeInEnrolledBranch(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		hub := f.Nodes["fra1"]
		hub.Args = append(hub.Args, `-hcl=addresses { dns = "0.0.0.0" }`)
		f.Must(f.Stop(hub), f.Start(hub))
		f.Enrol("shop1", trust.NewBranch, "shop")
		entry := fmt.Sprintf(laptopNetworks, "shop")
		f.Insist("fra1", "PUT /v1/acl/policy", `{"Name": "mesh", "Rules": "mesh = \"write\""}`)
		f.WantDenied("fra1", f.CreateToken("fra", `"Policies": [{"Name": "mesh"}]`).SecretID, "PUT /v1/config", entry, "operator:write")
		f.Insist("fra1", "PUT /v1/config", entry)
		f.Insist("fra1", "PUT /v1/catalog/register?dc=shop", lab.GuardedPrinter)
		e := &lab.Sites{Cluster: f.Cluster}
		f.Eventually(30*time.Second, "the branch is the home",
			hasNetworks(e, "shop1"), laptopGetsAt(e, "fra1", "print.service", "NOERROR[10.8.0.1]"))
	})
}
