package conformance

import (
	"slices"
	"strings"
)

// built is the last issue that is complete. The cases of this issue and of all earlier
// ones must pass.
const built = "J"

// later is the owner of cases for which no issue is planned (Envoy, gateways, peering).
const later = "later"

// order lists the issues (the project's milestones) from first to last. testdata/OWNERS.md
// describes them.
var order = []string{"A", "B", "C", "D", "E", "F", "G", "H", "I", "J", later}

func rank(issue string) int { return slices.Index(order, issue) }

// owed reports whether the cases of an issue must pass.
func owed(issue string) bool { return rank(issue) <= rank(built) }

// near reports whether issue is complete or next in order. The cases of such issues run even
// without -all.
func near(issue string) bool { return rank(issue) <= rank(built)+1 }

func latest(a, b string) string {
	if rank(b) > rank(a) {
		return b
	}
	return a
}

// dnsFileOwners maps DNS files to their issue; unlisted files belong to A. The files protocol,
// bad-names and odd-names span A and E, and are assigned to the earlier issue so that they are
// required to pass.
var dnsFileOwners = map[string]string{
	"two-dc": "D", "two-dc-dead": "D", "two-dc-left": "D", "two-dc-wan-translate": "D",
	"prepared": "D", "prepared-ecs": "D", "use-cache": "D",
	"recursor": "E", "recursor-failover": "E", "recursor-order": "E", "recursor-truncated": "E",
	"outside-no-recursor":   "E",
	"acl-anon-service-only": "G", "acl-anon-web": "G", "acl-bad-dns-token": "G",
	"acl-deny-anonymous": "G", "acl-dns-over-default": "G", "acl-dns-token": "G",
	"mesh-connect": "J", "mesh-virtual": "J", "mesh-acl": "J",
}

// DNSOwner returns the issue that a DNS case belongs to.
func DNSOwner(f *DNSFile, c *DNSCase) string {
	owner, listed := dnsFileOwners[f.Name]
	if !listed {
		owner = "A"
	}
	labels := strings.Split(strings.ToLower(c.Query.Name), ".")
	if slices.Contains(labels, "query") {
		owner = latest(owner, "D")
	}
	if (f.Name == "connect" || strings.HasPrefix(f.Name, "acl-")) && c.Kind != "better" && slices.Contains(labels, "ingress") ||
		f.Name == "mesh-virtual" && labels[0] == "outside" {
		owner = later // gateways
	}
	if f.Name == "reload" && strings.HasSuffix(strings.ToLower(c.Query.Name), "example.com.") {
		owner = latest(owner, "E")
	}
	return owner
}

// areaOwners maps each area of the HTTP and CLI scripts to its issue.
var areaOwners = map[string]string{
	"agent": "B", "catalog": "B", "health": "B", "status": "B", "general": "B",
	"cli-agent": "B", "cli-basic": "B", "cli-catalog": "B", "cli-services": "B", "cli-validate": "B", "cli-debug": "B",
	"operator": "C", "keyring": "C", "tls": "C", "usage": "C", "cli-operator": "C", "cli-tls": "C",
	"multidc": "D", "query": "D", "coordinate": "D", "config": "D", "cli-config": "D",
	"kv": "F", "txn": "F", "session": "F", "event": "F", "snapshot": "F", "lock": "F",
	"cli-kv": "F", "cli-event": "F", "cli-watch": "F", "cli-exec": "F", "cli-snapshot": "F",
	"acl": "G", "cli-acl": "G", "cli-login": "G",
	"cli-help":           "H",
	"connect-intentions": "I", "connect-ca": "I", "connect-leaf": "I", "connect-autoencrypt": "I",
	"connect-service": "J", "connect": later, "cli-connect": later, "peering": later,
}

// scriptOwners overrides areaOwners for individual scripts.
var scriptOwners = map[string]string{
	"agent-connect": "J", "cli-connect-errors": "J", "authorize": "I", "intentions-acl": "I",
	"connect-off": "I", "cli-ca": "I", "cli-connect": "I", "connect-intentions": "I", "cli-intention": "I",
}

// pathOwners maps endpoints to the issue that implements them. The first matching prefix wins.
var pathOwners = []struct{ prefix, owner string }{
	{"/v1/kv", "F"}, {"/v1/txn", "F"}, {"/v1/session", "F"}, {"/v1/event", "F"}, {"/v1/snapshot", "F"},
	{"/v1/query", "D"}, {"/v1/coordinate", "D"}, {"/v1/config", "D"}, {"/v1/exported-services", later},
	{"/v1/operator", "C"}, {"/v1/acl", "G"}, {"/v1/connect", "I"}, {"/v1/agent/connect", "I"},
	{"/v1/discovery-chain", later}, {"/v1/peering", later}, {"/v1/internal/ui", "H"}, {"/ui", "H"},
	{"/v1/agent/join", "C"}, {"/v1/agent/force-leave", "C"}, {"/v1/health/connect", "J"}, {"/v1/health/ingress", later},
	{"/v1/catalog/connect", "J"}, {"/v1/catalog/gateway-services", later},
}

// PathOwner returns the issue that implements the endpoint at path, defaulting to "A".
func PathOwner(path string) string {
	for _, p := range pathOwners {
		if strings.HasPrefix(path, p.prefix) {
			return p.owner
		}
	}
	return "A"
}

// commandOwners maps each command to the issue that implements it.
var commandOwners = map[string]string{
	"join": "C", "force-leave": "C", "keyring": "C", "operator": "C", "tls": "C", "rtt": "D", "config": "D",
	"kv": "F", "session": "F", "event": "F", "watch": "F", "exec": "F", "lock": "F", "snapshot": "F",
	"acl": "G", "login": "G", "logout": "G", "connect": "I", "intention": "I", "peering": later, "troubleshoot": later,
}

// StepOwner returns the issue that a step belongs to.
func StepOwner(s *Script, st *Step) string {
	owner, listed := scriptOwners[s.Name]
	if !listed {
		owner = areaOwners[s.Area]
	}
	if owner == "" {
		owner = later // cases of an unknown area must not count as built
	}
	switch st.Do {
	case "http":
		owner = latest(owner, PathOwner(st.Path))
		if s.Name == "cli-connect-errors" {
			owner = later // these steps read what consul connect expose has written
		}
		if s.Name == "query-execute" && st.Name == "bound query gone" {
			owner = latest(owner, "F") // the step needs a session that has ended
		}
	case "cli":
		if len(st.Args) > 0 {
			owner = latest(owner, commandOwners[st.Args[0]])
		}
		if len(st.Args) > 1 && st.Args[0] == "connect" && slices.Contains([]string{"envoy", "expose", "redirect-traffic"}, st.Args[1]) {
			owner = later
		}
		if s.Name == "cli-agent-banner" && st.Name == "client banner" {
			owner = latest(owner, "C")
		}
	}
	return owner
}
