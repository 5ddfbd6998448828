package judge

import (
	"context"
	"encoding/base64"
	"fmt"
	"net/http"
	"strings"
	"time"

	"consul.internal/model/dnszone"
	"consul.internal/store/state"
	"github.com/miekg/dns"
)

// This file says how each kind of object is written and read. The file ledger.go judges the writes.

const (
	// ledgerZone has the records that are written over HTTP and by DNS updates.
	ledgerZone = "ledger.example."
	updateKey  = "updates."
	// zoneSuffix ends the names of the ledger's own DNS zones.
	zoneSuffix = ".example."
)

func updateSecret() string {
	return base64.StdEncoding.EncodeToString([]byte("the secret for updates"))
}

// stored is an object as a server has it. The zero value stands for none.
type stored struct {
	value string // of the write that has made it
	id    string // if the object is not addressed by its name
}

// write is a new value for an object, or its deletion if the value is "".
type write struct {
	name, value string
	number      int // unique, as the value is
	old         stored
}

// scope says where the objects of a kind are kept.
type scope int

const (
	local  scope = iota // in each datacenter by itself
	global              // in the primary, with copies in all others
	tokens              // global, and copied only with enable_token_replication
	zones               // global, and copied only with the right dns_zone
)

// objectKind is a kind of stored object. Its objects have names that begin with the kind's and a hyphen.
type objectKind struct {
	name    string
	scope   scope
	part    string                  // the kind of "consul snapshot restore -only" that has it; optional
	objects int                     // how many there can be
	value   func(number int) string // optional; a file of uncopied changes must show it
	final   bool                    // an object cannot be changed, only deleted
	call    func(write) call
	read    func(s *state.State, found func(name string, _ stored))
}

// putOrRemove returns the call for an object that has one path.
func (x write) putOrRemove(r rights, path string, body any) call {
	if x.value == "" {
		return remove(r, path)
	}
	return put(r, path, body)
}

// byID returns the call for an object whose ID the servers choose.
func (x write) byID(r rights, path string, body object) call {
	if x.old.id != "" {
		path += "/" + x.old.id
	}
	return x.putOrRemove(r, path, body)
}

// query returns the call for a prepared query.
func (x write) query(body object) call {
	if x.old.id == "" {
		return call{mayWriteQueries, http.MethodPost, "/v1/query", body}
	}
	return x.byID(mayWriteQueries, "/v1/query", body)
}

func serverAddress(number int) string {
	return fmt.Sprintf("10.200.%d.%d:53", number>>8&255, number&255)
}

// tokenSecret returns the secret of the token that a write creates.
func tokenSecret(number int) string { return fmt.Sprintf("00000000-0000-4000-b000-%012d", number) }

// blockable returns the secret of the token that the block with a name stands for.
func blockable(name string) string { return "00000000-0000-4000-c000-00000000000" + name[len(name)-1:] }

// blocks is the number of blockable tokens.
const blocks = 3

func allObjectKinds() []*objectKind { return append(objectKinds(), renamedKinds()...) }

func objectKinds() []*objectKind {
	return []*objectKind{
		{
			name: "key", part: "keys", objects: 16,
			call: func(x write) call { return x.putOrRemove(mayWriteKeys, "/v1/kv/"+x.name, []byte(x.value)) },
			read: func(s *state.State, found func(string, stored)) {
				_, all := s.Keys().List(nil, "")
				for _, e := range all {
					found(e.Key, stored{value: string(e.Value)})
				}
			},
		},
		{
			name: "node", objects: 6,
			call: func(x write) call {
				if x.value == "" {
					return put(mayWriteNodes, "/v1/catalog/deregister", object{"Node": x.name})
				}
				return put(mayWriteNodes, "/v1/catalog/register", object{"Node": x.name, "Address": "10.9.0.4", "NodeMeta": object{"v": x.value}})
			},
			read: func(s *state.State, found func(string, stored)) {
				_, all := s.Nodes(nil)
				for _, n := range all {
					found(n.Name, stored{value: n.Meta["v"]})
				}
			},
		},
		{
			name: "query", part: "queries", objects: 6,
			call: func(x write) call { return x.query(object{"Name": x.name, "Service": object{"Service": x.value}}) },
			read: func(s *state.State, found func(string, stored)) {
				_, all := s.Queries().List(nil)
				for _, q := range all {
					found(q.Name, stored{q.Service.Service, q.ID})
				}
			},
		},
		{
			name: "block", objects: blocks, final: true,
			call: func(x write) call {
				return x.putOrRemove(mayManageACLs, "/v1/acl/block/"+accessor(blockable(x.name)), object{"Description": x.name + " " + x.value})
			},
			read: func(s *state.State, found func(string, stored)) {
				_, all := s.ACLs(nil).Blocks()
				for _, b := range all {
					name, value, _ := strings.Cut(b.Description, " ")
					found(name, stored{value: value})
				}
			},
		},
		{
			name: "entry", scope: global, part: "config-entries", objects: 24,
			call: func(x write) call {
				if x.value == "" {
					return remove(mayWriteServices, "/v1/config/service-defaults/"+x.name)
				}
				return put(mayWriteServices, "/v1/config", object{"Kind": "service-defaults", "Name": x.name, "Meta": object{"v": x.value}})
			},
			read: func(s *state.State, found func(string, stored)) {
				_, all := s.ConfigEntries().List(nil, "service-defaults")
				for _, e := range all {
					found(e.Name, stored{value: e.Meta["v"]})
				}
			},
		},
		{
			name: "policy", scope: global, part: "policies", objects: 12,
			call: func(x write) call {
				return x.byID(mayManageACLs, "/v1/acl/policy", object{"Name": x.name, "Description": x.value})
			},
			read: func(s *state.State, found func(string, stored)) {
				_, all := s.ACLs(nil).Policies()
				for _, p := range all {
					found(p.Name, stored{p.Description, p.ID})
				}
			},
		},
		{
			name: "role", scope: global, part: "roles", objects: 12,
			call: func(x write) call {
				return x.byID(mayManageACLs, "/v1/acl/role", object{"Name": x.name, "Description": x.value})
			},
			read: func(s *state.State, found func(string, stored)) {
				_, all := s.ACLs(nil).Roles()
				for _, r := range all {
					found(r.Name, stored{r.Description, r.ID})
				}
			},
		},
		{
			name: "token", scope: tokens, part: "tokens", objects: 16,
			call: func(x write) call {
				if x.old.id != "" {
					return x.putOrRemove(mayManageACLs, "/v1/acl/token/"+accessor(x.old.id), object{"Description": x.name + " " + x.value})
				}
				secret := tokenSecret(x.number)
				return put(mayManageACLs, "/v1/acl/token", object{"AccessorID": accessor(secret), "SecretID": secret, "Description": x.name + " " + x.value})
			},
			read: func(s *state.State, found func(string, stored)) {
				_, all := s.ACLs(nil).Tokens()
				for _, t := range all {
					name, value, _ := strings.Cut(t.Description, " ")
					found(name, stored{value, t.SecretID})
				}
			},
		},
		{
			name: "record", scope: zones, part: "dns-zones", objects: 24, read: readRecords,
			call: func(x write) call {
				change := object{"Verb": "set", "Name": x.name + "." + ledgerZone, "Type": "TXT", "Data": []string{x.value}}
				if x.value == "" {
					change = object{"Verb": "delete", "Name": change["Name"]}
				}
				return put(mayWriteRecords, "/v1/dns/zones/"+ledgerZone+"/records", object{"Changes": []object{change}})
			},
		},
		{name: "update", scope: zones, part: "dns-zones", objects: 24, read: readRecords}, // see sendUpdate
		{
			name: "forwarded", scope: zones, part: "dns-zones", objects: 8, value: serverAddress, read: readZones,
			call: func(x write) call {
				return x.putOrRemove(mayOperate, "/v1/dns/zones/"+x.name+zoneSuffix, object{"Forward": object{"Servers": []string{x.value}}})
			},
		},
		{
			name: "secondary", scope: zones, part: "dns-zones", objects: 2, value: serverAddress, read: readZones,
			call: func(x write) call {
				return x.putOrRemove(mayOperate, "/v1/dns/zones/"+x.name+zoneSuffix, object{"Source": object{"Primaries": []string{x.value}}})
			},
		},
		{
			name: "tsig", scope: zones, objects: 6, final: true,
			call: func(x write) call {
				return x.putOrRemove(mayManageACLs, "/v1/dns/keys/"+x.name, object{"Zone": ledgerZone, "Names": []string{x.value + "." + ledgerZone}})
			},
			read: func(s *state.State, found func(string, stored)) {
				_, all := s.TSIGKeys(nil)
				for _, k := range all {
					found(dnszone.Display(k.Name), stored{value: strings.TrimSuffix(strings.Join(k.Names, ""), "."+ledgerZone)})
				}
			},
		},
	}
}

func readRecords(s *state.State, found func(string, stored)) {
	if _, z := s.Zone(nil, ledgerZone); z != nil {
		for set := range z.All() {
			found(strings.TrimSuffix(set.Name, "."+ledgerZone), stored{value: strings.Trim(strings.Join(z.Texts(set), ""), `"`)})
		}
	}
}

func readZones(s *state.State, found func(string, stored)) {
	_, all := s.Zones(nil)
	for _, z := range all {
		servers := strings.Join(z.Settings.Forward.Servers, "") + strings.Join(z.Settings.Source.Primaries, "")
		found(strings.TrimSuffix(z.Name, zoneSuffix), stored{value: servers})
	}
}

// apply sends a write to an agent.
func (w *world) apply(ctx context.Context, m *machine, k *objectKind, x write) error {
	if k.call == nil {
		return w.sendUpdate(m, x)
	}
	_, err := w.send(ctx, m, k.call(x))
	return err
}

// sendUpdate writes a record with a signed DNS update.
func (w *world) sendUpdate(m *machine, x write) error {
	agent := w.running(m)
	if agent == nil {
		return fmt.Errorf("%s does not run", m.Name)
	}
	record := []dns.RR{&dns.TXT{Hdr: dns.RR_Header{Name: x.name + "." + ledgerZone, Rrtype: dns.TypeTXT, Ttl: 60}, Txt: []string{x.value}}}
	update := new(dns.Msg).SetUpdate(ledgerZone)
	update.Id = uint16(x.number)
	if update.RemoveRRset(record); x.value != "" {
		update.Insert(record)
	}
	wire, _, err := dns.TsigGenerate(update.SetTsig(updateKey, dns.HmacSHA256, 300, time.Now().Unix()), updateSecret(), "", false)
	var reply dns.Msg
	if err == nil {
		err = reply.Unpack(agent.exchange(wire))
	}
	if err == nil && (reply.Rcode != dns.RcodeSuccess || agent.crashed.Load()) {
		err = fmt.Errorf("the update at %s: %s", m.Name, dns.RcodeToString[reply.Rcode])
	}
	return err
}

// createLedgerZone creates the zone and its key, unless they exist. Its serial is a date, which is ahead of the clock.
func (w *world) createLedgerZone() {
	primary := w.servers(w.primary)[0]
	if _, z := w.stateOf(w.primary).Zone(nil, ledgerZone); z == nil {
		w.must(primary, http.MethodPut, "/v1/dns/zones/"+ledgerZone, nil)
		soa := object{"Verb": "set", "Name": ledgerZone, "Type": "SOA", "Data": []string{"ns.consul. hostmaster.consul. 2026122701 3600 600 86400 10"}}
		w.must(primary, http.MethodPut, "/v1/dns/zones/"+ledgerZone+"/records", object{"Changes": []object{soa}})
	}
	if w.stateOf(w.primary).TSIGKey(updateKey) == nil {
		w.must(primary, http.MethodPut, "/v1/dns/keys/"+updateKey, object{"Zone": ledgerZone, "Secret": updateSecret()})
	}
}
