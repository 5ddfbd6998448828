package rpc

import (
	"consul.internal/model/backup"
	"consul.internal/model/history"
)

// Operations on the names whose removal a server has recorded. They do not block. Only the leader knows who removed a service.
var (
	RemovalFind = Method[RemovalFindRequest, RemovalFindReply]{Name: "Removal.Find", Idempotent: true}
	RemovalMass = Method[RemovalMassRequest, RemovalMassReply]{Name: "Removal.Mass", Idempotent: true}
)

// RemovalFindRequest asks for the removal of a service, or else of a name in a DNS zone. Either may be empty.
type RemovalFindRequest struct {
	ReadOptions
	Service, Record string
}

// RemovalFindReply carries the removal. Removal is nil if the server remembers no removal that the token may read.
type RemovalFindReply struct {
	ReadMeta
	Removal *history.Removal
	Zone    string // canonical; "" for a service
}

// RemovalMassRequest asks for the mass removals that have not been repaired.
type RemovalMassRequest struct{ ReadOptions }

type RemovalMassReply struct {
	ReadMeta
	Removals []MassRemoval
	Vanished []string `cbor:",omitempty"` // the services that have lost their last instance within history.RemovalMemory, newest first
	Server   string   // the node that has answered
	Primary  string   // the primary datacenter, if that is another one
}

// MassRemoval is a mass removal, with the data needed to repair it.
type MassRemoval struct {
	history.MassRemoval
	Hidden    bool            // it concerns a zone that the token may not read, so Zone, Names and Authors are empty
	Secondary bool            // the zone is a copy from other name servers
	Backup    *backup.Archive // for services: the server's last backup before the removal, if it has found one
}
