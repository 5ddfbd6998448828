package identity

import (
	"encoding/json"
	"io"
	"net"
	"strconv"
	"time"

	"consul.internal/internal/snapfile"
	"consul.internal/model/catalog"
	"consul.internal/model/generic"
	"consul.internal/model/trust"
)

// backupReader collects what a rebuild needs from the records of a snapshot.
type backupReader struct {
	trust.Backup
	nodes map[string]*catalog.Node
	ports map[string]int // the server ports, by the name of the node
}

// ReadBackup verifies an archive, and returns its enrolment records and the time at which it was taken.
func ReadBackup(archive io.Reader) (*trust.Backup, time.Time, error) {
	b := &backupReader{nodes: map[string]*catalog.Node{}, ports: map[string]int{}}
	meta, err := snapfile.Stream(archive, func(state io.Reader) error {
		_, err := snapfile.Records(state, b.add)
		return err
	})
	for name, port := range b.ports {
		node := b.nodes[name]
		if node == nil {
			continue
		}
		b.Servers = append(b.Servers, net.JoinHostPort(node.Address, strconv.Itoa(port)))
		if wan := node.TaggedAddresses["wan"]; wan != "" && wan != node.Address {
			b.Servers = append(b.Servers, net.JoinHostPort(wan, strconv.Itoa(port)))
		}
	}
	return &b.Backup, time.Unix(meta.Taken(), 0), err
}

func (b *backupReader) add(record snapfile.Record) error {
	switch record.Table {
	case "nodes":
		node := new(catalog.Node)
		err := record.Decode(node)
		b.nodes[node.Name] = node
		return err
	case "services":
		var row struct {
			Node    string
			Service catalog.Service
		}
		err := record.Decode(&row)
		if row.Service.ID == catalog.ServiceConsul {
			b.ports[row.Node] = row.Service.Port
		}
		return err
	case "objects":
		var o generic.Object
		if err := record.Decode(&o); err != nil {
			return err
		}
		return b.addObject(&o)
	}
	return nil
}

func (b *backupReader) addObject(o *generic.Object) error {
	switch o.Kind {
	case trust.KindLedger:
		return json.Unmarshal(o.Value, &b.StoredLedger)
	case trust.KindInvitations:
		b.Invitations = append(b.Invitations, o.Name)
	case trust.KindMachines, trust.KindRevoked:
		m := new(trust.Machine)
		b.Machines = append(b.Machines, m)
		return json.Unmarshal(o.Value, m)
	}
	return nil
}
