package slips_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"consul.internal/internal/tlsx"
	"consul.internal/model/condition"
	"consul.internal/test/lab"
)

// slip is one mistake in a federation from hand-written files.
type slip struct {
	name    string
	agents  string
	base    change // optional; part of the correct set-up
	mistake change
	want    []finding
}

func row(name, agents string, mistake change, want ...finding) slip {
	return slip{name: name, agents: agents, mistake: mistake, want: want}
}

func on(base change, rows ...slip) []slip {
	for i := range rows {
		rows[i].base = base
	}
	return rows
}

const (
	withClient   = "1s1 1c1"
	twoServers   = "1s1 1s2"
	threeServers = "1s1 1s2 1s3"
	twoSites     = "1s1 2s1"
)

// closedPorts returns the slips of a firewall that drops or rejects. seen is what the dialing agent says about it.
func closedPorts(verb string, do action, seen string) []slip {
	return []slip{
		row("client's 8300 out "+verb, withClient, firewall(do, "1c1", "", 8300),
			fault("1c1", "server-unreachable", "1s1 at 10.0.1.1:8300 "+seen, "port 8300")),
		row("server's 8300 in "+verb, threeServers, firewall(do, "", "1s3", 8300),
			fault("1s3", "own-port-unreachable", "10.0.1.3:8300 "+seen, "incoming TCP to port 8300"),
			fault("1s1", "server-unreachable", "10.0.1.3:8300 "+seen)),
		row("server's 8300 out "+verb, threeServers, firewall(do, "1s3", "", 8300),
			fault("1s3", "server-unreachable", ":8300 "+seen, "port 8300")),
		row("primary's 8300 in "+verb, twoSites, firewall(do, "2", "1", 8300),
			fault("2s1", "datacenter-unreachable", "dc1", "10.0.1.1:8300 "+seen, "advertise_addr_wan"),
			fault("1s1", "no-return-path", "dc2", "10.0.1.1:8300 "+seen)),
		row("secondary's 8300 in "+verb, twoSites, firewall(do, "1", "2", 8300),
			fault("1s1", "datacenter-unreachable", "dc2", "10.0.2.1:8300 "+seen),
			fault("2s1", "no-return-path", "dc1", "10.0.2.1:8300 "+seen, "incoming TCP to port 8300")),

		row("first server's 8300 in "+verb, threeServers, firewall(do, "", "1s1", 8300), // it can become the leader
			fault("1s1", "own-port-unreachable", "1s2 and 1s3", "10.0.1.1:8300 "+seen),
			fault("1s2", "server-unreachable", "10.0.1.1:8300 "+seen)),
		row("8300 between sites "+verb, twoSites, firewall(do, "", "", 8300),
			fault("1s1", "datacenter-unreachable", "10.0.2.1:8300 "+seen), fault("2s1", "datacenter-unreachable", "10.0.1.1:8300 "+seen)),

		row("client's 8301 out "+verb, withClient, firewall(do, "1c1", "", 8301),
			fault("1c1", "join-unreachable", "retry_join", "10.0.1.1:8301 "+seen, "port 8301")),
		row("client's 8301 in "+verb, withClient, firewall(do, "", "1c1", 8301),
			advice("1c1", "gossip-suspected", "incoming TCP and UDP to 10.0.1.101:8301")),
		row("server's 8301 in and out "+verb, twoServers, firewall(do, "", "", 8301),
			fault("1s2", "join-unreachable", "retry_join", "10.0.1.1:8301 "+seen, "1 of 2 servers")),
		row("server's 8301 in "+verb, threeServers, firewall(do, "", "1s3", 8301),
			advice("1s3", "gossip-suspected", "incoming TCP and UDP to 10.0.1.3:8301")),
		row("server's 8301 out "+verb, threeServers, firewall(do, "1s3", "", 8301),
			advice("1s3", "gossip-blocked", "port 8301 over UDP or TCP")),

		row("primary's 8302 in "+verb, "1s1 2s1 2c1", firewall(do, "2", "1", 8302),
			fault("2s1", "wan-join-fails", "retry_join_wan", "10.0.1.1:8302 "+seen, "port 8302"),
			fault("2c1", "wan-join-fails", "10.0.1.1:8302 "+seen, "found by 2s1")),
		row("secondary's 8302 in "+verb, twoSites, firewall(do, "1", "2", 8302),
			advice("2s1", "gossip-udp-blocked", "8302")),
	}
}

func closedUDP() []slip {
	return []slip{
		row("UDP 8301", withClient, firewall(dropUDP, "", "", 8301), advice("1c1", "gossip-udp-blocked", "UDP port 8301")),
		row("UDP 8302", twoSites, firewall(dropUDP, "", "", 8302), advice("2s1", "gossip-udp-blocked", "10.0.1.1:8302", "UDP to port 8302")),
	}
}

func wrongJoins() []slip {
	return []slip{
		row("join the server port", withClient, set("1c1", `retry_join = ["10.0.1.1:8300"]`),
			fault("1c1", "join-refused", "retry_join", "10.0.1.1:8300", "8300 is usually the server port")),
		row("join the WAN port", withClient, set("1c1", `retry_join = ["10.0.1.1:8302"]`),
			fault("1c1", "join-refused", "retry_join", "10.0.1.1:8302", "8301 by default")),
		row("join a closed port", withClient, set("1c1", `retry_join = ["10.0.1.1:8311"]`),
			fault("1c1", "join-unreachable", "10.0.1.1:8311 refuses connections", "ports.serf_lan")),
		row("join a wrong address", withClient, set("1c1", `retry_join = ["10.0.1.9"]`),
			fault("1c1", "join-unreachable", "retry_join", "10.0.1.9:8301 gives no reply")),
		row("join a wrong name", withClient, set("1c1", `retry_join = ["nowhere"]`),
			fault("1c1", "join-unreachable", "retry_join", "nowhere does not resolve")),
		row("join itself", withClient, set("1c1", `retry_join = ["10.0.1.101"]`), fault("1c1", "joins-only-itself", "retry_join")),
		row("join nothing", withClient, unset("1c1", "retry_join"), fault("1c1", "no-join-address", "retry_join")),
		row("join another datacenter too", "1s1 2s1 2c1", set("2c1", `retry_join = ["10.0.2.1", "10.0.1.1"]`),
			advice("2c1", "join-address-unusable", "retry_join", "10.0.1.1:8301 belongs to another datacenter")),
		row("client's datacenter", withClient, set("1c1", `datacenter = "dc7"`),
			fault("1c1", "join-refused", "10.0.1.1:8301 belongs to another datacenter", "dc1", "datacenter dc7")),
		row("server's datacenter", twoServers, set("1s2", `datacenter = "dc7"`),
			fault("1s2", "join-refused", "10.0.1.1:8301 belongs to another datacenter", "datacenter dc7")),
		row("node name", withClient, set("1c1", "-node=1s1"), fault("1c1", "join-refused", "10.0.1.1:8301", "node_name", `"1s1"`)),
		row("node ID", withClient, set("1c1", "-node-id=00000000-0000-4000-8000-000000000001"),
			fault("1c1", "join-refused", "10.0.1.1:8301", "node ID", "node-id")),

		row("WAN join of the LAN port", twoSites, set("2s1", `retry_join_wan = ["10.0.1.1:8301"]`),
			fault("2s1", "wan-join-fails", "retry_join_wan", "10.0.1.1:8301", "8302 by default")),
		row("WAN join of a wrong address", twoSites, set("2s1", `retry_join_wan = ["10.0.1.9"]`),
			fault("2s1", "wan-join-fails", "retry_join_wan", "10.0.1.9:8302 gives no reply")),
		row("WAN join of a wrong name", twoSites, set("2s1", `retry_join_wan = ["nowhere"]`),
			fault("2s1", "wan-join-fails", "retry_join_wan", "nowhere does not resolve")),
		row("WAN join of a client", "1s1 1c1 2s1", set("2s1", `retry_join_wan = ["10.0.1.101"]`),
			fault("2s1", "wan-join-fails", "10.0.1.101:8302 refuses connections", "a server runs there")),
		row("WAN join of itself", twoSites, set("2s1", `retry_join_wan = ["2s1"]`), fault("2s1", "primary-unknown", "2s1 at 10.0.2.1:8302")),
		row("WAN gossip off", twoSites, set("2s1", `ports { serf_wan = -1 }`), fault("2s1", "wan-join-fails", "ports.serf_wan")),
		row("no WAN join", twoSites, unset("2s1", "retry_join_wan"), fault("2s1", "primary-unknown", `"dc1"`, "retry_join_wan is not set")),
	}
}

func wrongAddresses() []slip {
	return []slip{
		row("server's advertise_addr", threeServers, set("1s3", `advertise_addr = "10.0.1.9"`),
			fault("1s3", "own-port-unreachable", "10.0.1.9:8300", "advertise_addr")),
		row("client's advertise_addr", withClient, set("1c1", `advertise_addr = "10.0.1.9"`),
			advice("1c1", "gossip-suspected", "10.0.1.9:8301", "advertise_addr")),
		row("advertise_addr_wan", twoSites, set("2s1", `advertise_addr_wan = "10.0.2.9"`),
			fault("2s1", "no-return-path", "dc1", "10.0.2.9:8300", "advertise_addr_wan")),
		row("serf_lan_allowed_cidrs", withClient, set("1s1", `serf_lan_allowed_cidrs = ["10.0.1.0/28"]`),
			fault("1c1", "not-a-member", "10.0.1.101", "serf_lan_allowed_cidrs")),
		row("serf_wan_allowed_cidrs", twoSites, set("1s1", `serf_wan_allowed_cidrs = ["10.0.1.0/24"]`),
			fault("2s1", "not-a-member", "10.0.2.1", "serf_wan_allowed_cidrs")),
	}
}

func wrongKeys() []slip {
	const differs = " does not share this agent's gossip key"
	return on(gossipKey("", lab.FirstKey),
		row("client's gossip key", withClient, gossipKey("1c1", lab.SecondKey),
			fault("1c1", "gossip-key-differs", "10.0.1.1:8301"+differs, "encrypt")),
		row("client without gossip key", withClient, unset("1c1", "encrypt"),
			fault("1c1", "gossip-key-differs", "10.0.1.1:8301"+differs, "this agent has none")),
		row("server without gossip key", twoServers, unset("1s1", "encrypt"),
			fault("1s2", "gossip-key-differs", "10.0.1.1:8301"+differs, "it has none")),
		row("secondary's gossip key", twoSites, gossipKey("2", lab.SecondKey),
			fault("2s1", "wan-join-fails", "retry_join_wan", "10.0.1.1:8302"+differs, "encrypt")),
	)
}

func wrongTLS() []slip {
	const fails = ":8300 fails the TLS handshake"
	return on(withNewCA(""),
		row("client without TLS", withClient, withoutTLS("1c1"), fault("1c1", "server-unreachable", "10.0.1.1:8300", "TLS", "ca_file")),
		row("client's CA", withClient, withNewCA("1c1"), fault("1c1", "server-unreachable", "10.0.1.1"+fails, "unknown authority")),
		row("server with a client's certificate", threeServers, certificate("1s3", tlsx.Client, "dc1"),
			fault("1s3", "own-port-unreachable", "10.0.1.3"+fails, "server.dc1.consul")),
		row("secondary without TLS", twoSites, withoutTLS("2"),
			fault("2s1", "datacenter-unreachable", "10.0.1.1:8300", "TLS", "ca_file"),
			fault("1s1", "datacenter-unreachable", "10.0.2.1"+fails, "without a certificate")),
		row("secondary's CA", twoSites, withNewCA("2"),
			fault("2s1", "datacenter-unreachable", "10.0.1.1"+fails, "unknown authority", "ca_file"),
			fault("1s1", "datacenter-unreachable", "10.0.2.1"+fails, "unknown authority")),
		row("secondary with the primary's certificate", twoSites, certificate("2s1", tlsx.Server, "dc1"),
			fault("1s1", "datacenter-unreachable", "10.0.2.1"+fails, "server.dc2.consul"),
			fault("2s1", "no-return-path", "10.0.2.1"+fails, "server.dc2.consul")),
	)
}

func wrongSettings() []slip {
	return []slip{
		row("misspelt primary", twoSites, set("2", `primary_datacenter = "dc-1"`),
			fault("2s1", "primary-unknown", "primary_datacenter", `"dc-1"`, "are dc1")),
		row("primary is a secondary", "1s1 2s1 3s1", set("3", `primary_datacenter = "dc2"`),
			fault("3s1", "primary-is-secondary", `"dc2" in dc3`, `"dc1" in dc2`)),
		row("two primaries", twoSites, unset("", "primary_datacenter"),
			advice("2s1", "primaries-differ", "primary_datacenter", `"dc2" in dc2`, `"dc1" in dc1`)),
		row("two domains", twoSites, set("2", `domain = "example"`), advice("2s1", "domains-differ", `"example" in dc2`, `"consul" in dc1`)),
	}
}

func wrongWithACLs() []slip {
	ownTokens := fmt.Sprintf(`acl { enabled = true, default_policy = "deny", tokens { initial_management = %q, dns = %[1]q } }`,
		lab.RecoveryToken)
	return on(withACLs(""),
		row("ACLs only in the primary", twoSites, unset("2", "acl"),
			fault("2s1", "acl-modes-differ", "off in dc2", "acl.enabled"), fault("1s1", "acl-modes-differ", "off in dc2")),
		row("ACLs only in the secondary", twoSites, unset("1", "acl"), fault("2s1", "acl-modes-differ", "off in dc1", "acl.enabled")),
		row("ACLs only on the client", withClient, unset("1s1", "acl"), fault("1c1", "acl-modes-differ", "on in 1c1", "acl.enabled")),
		row("two primaries with ACLs", twoSites, both(unset("2", "primary_datacenter"), set("2", ownTokens)),
			fault("1s1", "primaries-differ", "primary_datacenter", "share no tokens")),
		row("8302 with ACLs", twoSites, firewall(drop, "2", "1", 8302), fault("2s1", "wan-join-fails", "10.0.1.1:8302 gives no reply")),
		row("primary's 8300 with ACLs", twoSites, firewall(drop, "2", "1", 8300),
			fault("2s1", "datacenter-unreachable", "10.0.1.1:8300 gives no reply")),
		row("server's 8300 with ACLs", threeServers, firewall(drop, "", "1s3", 8300),
			fault("1s3", "own-port-unreachable", "10.0.1.3:8300 gives no reply")),
		row("server's 8301 with ACLs", twoServers, firewall(drop, "", "", 8301), fault("1s2", "join-unreachable", "10.0.1.1:8301")),
		row("client's gossip key with ACLs", withClient, gossipKey("1c1", lab.SecondKey), fault("1c1", "gossip-key-differs", "10.0.1.1:8301")),
		row("client's 8300 with ACLs", withClient, firewall(drop, "1c1", "", 8300),
			fault("1c1", "server-unreachable", "10.0.1.1:8300 gives no reply")),
		row("misspelt primary with ACLs", twoSites, set("2", `primary_datacenter = "dc-1"`), fault("2s1", "primary-unknown", `"dc-1"`)),
	)
}

func table() []slip {
	return slices.Concat(
		closedPorts("dropped", drop, "gives no reply"), closedPorts("rejected", reject, "refuses connections"), closedUDP(),
		wrongJoins(), wrongAddresses(), wrongKeys(), wrongTLS(), wrongSettings(), wrongWithACLs())
}

// TestSlips makes each slip. It also repairs the first one of each code.
func TestSlips(t *testing.T) {
	repaired := map[condition.Code]bool{}
	for _, s := range table() {
		repair := false
		for _, f := range s.want {
			repair, repaired[f.code] = repair || !repaired[f.code], true
		}
		t.Run(s.name, func(t *testing.T) {
			lab.Bubble(t, func(t *testing.T) {
				h := newByHand(t, s.agents)
				h.apply(s.base)
				correct := h.copyFiles()
				h.apply(s.mistake)
				h.start()
				h.sees(s.want...)
				if repair && !t.Failed() {
					h.files = correct
					h.Net.HealAll()
					h.start()
					h.seesEnd(s.want...)
				}
			})
		})
	}
}

// TestGossipBlockedForLong closes the gossip port of a running server. It soon lists all others as failed, and probes nobody.
func TestGossipBlockedForLong(t *testing.T) {
	lab.Bubble(t, func(t *testing.T) {
		h := newByHand(t, threeServers)
		h.start()
		time.Sleep(promised)
		h.apply(firewall(drop, "1s3", "", 8301), firewall(drop, "", "1s3", 8301))
		time.Sleep(5 * time.Minute)
		blocked := advice("1s3", "gossip-blocked", "port 8301 over UDP or TCP")
		h.sees(blocked)
		h.Net.HealAll()
		h.seesEnd(blocked)
	})
}
