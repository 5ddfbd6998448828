package setupcheck

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"consul.internal/internal/shell"
	"consul.internal/model/catalog/summary"
	"consul.internal/model/reach"
)

// This file has the remedy for each outcome. Where an outcome has several possible causes, the remedy lists them.

// pool is a Join with the words for its pool.
type pool struct {
	Join
	name, key, portKey string
	port               int // the usual gossip port
}

const defaultLAN, defaultWAN, defaultServer = 8301, 8302, 8300

func (f *Facts) lan() pool { return pool{f.LANJoin, "LAN", "retry_join", "ports.serf_lan", defaultLAN} }

func (f *Facts) wan() pool {
	return pool{f.WANJoin, "WAN", "retry_join_wan", "ports.serf_wan", defaultWAN}
}

// maxListed is how many addresses or names a finding lists.
const maxListed = 3

func list(words []string) string { return summary.Few(words).Phrase(maxListed) }

func listContacts(contacts []reach.Contact) string {
	var texts []string
	for _, c := range contacts[:min(len(contacts), maxListed)] {
		texts = append(texts, c.String())
	}
	if more := len(contacts) - len(texts); more > 0 {
		texts = append(texts, fmt.Sprintf("%d more fail", more))
	}
	return strings.Join(texts, "; ")
}

// mostTellingFirst sorts the contacts at which somebody has answered before the silent ones.
func mostTellingFirst(contacts []reach.Contact) []reach.Contact {
	rank := func(c reach.Contact) int {
		if c.Outcome.IsSilent() {
			return 1
		}
		return 0
	}
	slices.SortStableFunc(contacts, func(a, b reach.Contact) int { return cmp.Compare(rank(a), rank(b)) })
	return contacts
}

// hostOf and portOf take a Contact's address apart, which may begin with a name. Both return "" for an unresolved name.
func hostOf(address string) string {
	host, _, _ := net.SplitHostPort(address[strings.LastIndex(address, " ")+1:])
	return host
}

func portOf(address string) string { return address[strings.LastIndexAny(address, ": ")+1:] }

// otherPort returns the remedy for a join address whose port has another job, or "" if the port gives no such hint.
func (f *Facts) otherPort(p pool, c reach.Contact) string {
	port, _ := strconv.Atoi(portOf(c.Address))
	job := map[int]string{
		defaultServer: "the server port", defaultLAN: "the LAN gossip port", defaultWAN: "the WAN gossip port",
		8500: "the HTTP port", 8501: "the HTTPS port", 8600: "the DNS port",
	}[port]
	if job == "" || port == p.port {
		return ""
	}
	return fmt.Sprintf("%d is usually %s, but %s needs the %s gossip port (%s there, %d by default): correct it, and restart the agent",
		port, job, p.key, p.name, p.portKey, p.port)
}

// joinSteps returns the remedy for an address that cannot be joined.
func (f *Facts) joinSteps(p pool, c reach.Contact) string {
	port, retries := portOf(c.Address), fmt.Sprintf("; the agent retries within %s", p.Interval)
	if hint := f.otherPort(p, c); hint != "" && slices.Contains([]reach.Outcome{reach.NoReply, reach.Refused, reach.Closed}, c.Outcome) {
		return hint
	}
	switch c.Outcome {
	case reach.Unresolved:
		return "correct that item of " + p.key + " and restart the agent, or add the name to DNS or /etc/hosts" + retries
	case reach.NoReply:
		return fmt.Sprintf("check the address in %s, that the machine runs, and that no firewall at either end drops TCP or UDP to port %s%s",
			p.key, port, retries)
	case reach.Refused:
		who := "an agent"
		if p.port == defaultWAN {
			who = "a server"
		}
		return fmt.Sprintf("check that %s runs there, that its bind_addr and %s match the address in %s, and that no firewall rejects port %s%s",
			who, p.portKey, p.key, port, retries)
	case reach.Closed:
		return fmt.Sprintf("that is not the %s gossip port of an agent: write the port of %s there into %s, and restart the agent",
			p.name, p.portKey, p.key)
	case reach.KeyDiffers:
		if f.Enrolled {
			return fmt.Sprintf(`this agent fetches its gossip keys over the server port: allow TCP to port %d there, `+
				`and check that "consul machines" on a server lists this machine`, cmp.Or(f.ServerPort, defaultServer))
		}
		return `give all agents of all datacenters the same encrypt key, which "consul keyring -list-primary" shows on a member ` +
			`that has one (with ACLs, it needs keyring:write), and restart those that you change; ` +
			`see "Encrypting gossip" in docs/guides/cluster-by-hand.md`
	case reach.OtherDatacenter:
		steps := fmt.Sprintf("if this agent belongs to that datacenter, set the key datacenter to its name; otherwise list only agents of %s in retry_join",
			f.Datacenter)
		if f.Server {
			steps += ", and those of other datacenters in retry_join_wan"
		}
		return steps + "; then restart the agent"
	case reach.OtherCluster:
		steps := "remove that address from " + p.key + ", and restart the agent"
		switch {
		case p.key == "retry_join_wan":
			return fmt.Sprintf(`if that server replaces a lost datacenter, run "consul join -wan %s"; otherwise %s`, shell.Word(c.Address), steps)
		case !f.Server:
			return `if this agent belongs to that cluster, list only its servers in retry_join, run "consul leave", and start the agent; otherwise ` + steps
		}
		return steps
	case reach.NameTaken:
		return fmt.Sprintf(`give this agent another node_name than %q, and restart it; if it replaces that agent, stop that one first`, f.Node)
	case reach.IDTaken:
		return "stop this agent, remove node_id from its files and the file node-id from its data_dir, and start it; " +
			`for a copied machine, see "Rename or clone a machine" in docs/guides/clones.md`
	}
	return "remove that cause, or remove the address from " + p.key + retries
}

const enableWAN = "remove ports.serf_wan, or set it to a port, and restart the agent"

const tlsSteps = "give both agents the same tls settings: a ca_file with the CA that has signed the other's certificate, " +
	`and on a server a certificate from "consul tls cert create -server -dc=DATACENTER" for its own datacenter; then restart the one that you change`

const keySteps = `give both agents the same encrypt key, which "consul keyring -list-primary" shows on a server, and restart the one that you change`

// dialSteps returns the remedy for a server port that this agent cannot use.
func (f *Facts) dialSteps(c reach.Contact, remote bool) string {
	port, advertise := portOf(c.Address), "advertise_addr"
	if remote {
		advertise += "_wan"
	}
	switch c.Outcome {
	case reach.NoReply:
		return fmt.Sprintf("allow TCP to port %s in the firewalls at both ends, and check that server's %s", port, advertise)
	case reach.Refused:
		return fmt.Sprintf("check that the agent there runs, that no firewall rejects TCP to port %s, and that server's bind_addr and %s",
			port, advertise)
	case reach.TLS:
		if f.Enrolled {
			return `run "consul status" on both machines, which checks their certificates and clocks`
		}
		return tlsSteps
	case reach.KeyDiffers:
		return keySteps
	case reach.OtherDatacenter:
		return "give the servers there an " + advertise + " that leads to them from here"
	case reach.OtherCluster:
		return `a server of another cluster has that name and address now; ` +
			`if it is to belong to this one, see "Move a machine to another cluster" in docs/guides/clones.md`
	}
	if !f.UsesTLS {
		return "a server does that if it requires TLS (verify_incoming), which this agent does not use: set tls.defaults.ca_file, " +
			"cert_file, key_file and verify_outgoing here; otherwise check which program has that port, and limits.rpc_max_conns_per_client there"
	}
	return "check limits.rpc_max_conns_per_client there, which agents behind one NAT share, and which program has that port"
}

// inboundSteps returns the remedy for a peer's failure to use this server's port.
func inboundSteps(c reach.Contact, advertise string) string {
	switch c.Outcome {
	case reach.TLS:
		return tlsSteps
	case reach.KeyDiffers:
		return keySteps
	case reach.Closed:
		return "if this server requires TLS (verify_incoming), set the tls keys there too; otherwise check " + advertise + " and NAT forwarding"
	case reach.OtherDatacenter:
		return "set " + advertise + " on this server to an address that leads to it from there, and restart it"
	}
	return fmt.Sprintf("check that this address leads to this server from there (%s, NAT forwarding), that bind_addr includes it, "+
		"and that the firewalls at both ends allow incoming TCP to port %s", advertise, portOf(reach.Clip(c.Address)))
}
