package judge

import (
	"fmt"
	"time"

	"consul.internal/agent/identity"
	"consul.internal/model/trust"
	"consul.internal/test/judge/model"
)

// This file gives the machines of an enrolled layout their first identities, as if they had enrolled before the run.

// identityDir survives the faults that empty a data_dir or put it back.
func (w *world) identityDir(m *machine) string { return w.dataDir(m) + "-identity" }

// identityOf returns what a machine has on its disk.
func (w *world) identityOf(m *machine) *trust.Identity {
	id, err := identity.Load(w.identityDir(m))
	w.onDisk(err)
	return id
}

func (w *world) serverPorts(dc model.Datacenter) (addrs []string) {
	for _, m := range w.servers(dc) {
		addrs = append(addrs, fmt.Sprintf("%s:%d", m.ip, serverPort))
	}
	return addrs
}

// issueIdentities writes the identity of each machine.
func (w *world) issueIdentities() {
	shared, err := (&trust.Ledger{Domain: "consul"}).NextRoot(time.Now(), false)
	w.onDisk(err)
	shared.WAN = trust.NewKeyring(nil, 1)
	ids := map[*machine]*trust.Identity{}
	var local [model.Datacenters]*trust.Ledger
	for dc := range w.layout.datacenters() {
		site := trust.NewSite(dc.String(), false)
		var records []*trust.Machine
		for _, m := range w.all(dc) {
			ids[m] = w.newIdentity(shared, trust.Machine{Name: m.Name, Site: site, Server: m.Server, Enrolled: trust.Stamp(time.Now())})
			records = append(records, &ids[m].Self)
		}
		local[dc] = trust.Of(records...)
		local[dc].LAN = trust.NewKeyring(nil, 1)
		shared = shared.Merge(&trust.Ledger{Servers: local[dc].Servers})
	}
	for _, m := range w.machines {
		id := ids[m]
		id.Ledger, id.Contacts = shared.Merge(local[m.DC]), map[string][]string{m.DC.String(): w.serverPorts(m.DC)}
		if !m.Server {
			id.Ledger = id.Ledger.For(&ids[w.servers(m.DC)[0]].Self, &id.Self)
		}
		w.onDisk(identity.Save(w.identityDir(m), id))
	}
}

// newIdentity returns an identity with a new key, and with a certificate below the root of l.
func (w *world) newIdentity(l *trust.Ledger, self trust.Machine) *trust.Identity {
	id := &trust.Identity{Self: self, Key: w.newKey(), Ledger: l}
	w.onDisk(id.SignOwn(time.Now()))
	cert, err := id.Certificate()
	w.onDisk(err)
	id.Self.Key = trust.KeyID(cert.Leaf.RawSubjectPublicKeyInfo)
	id.Self.Accessors = id.Secrets().Digests()
	return id
}

func (w *world) newKey() []byte {
	key, err := trust.NewKey()
	w.onDisk(err)
	return key
}
