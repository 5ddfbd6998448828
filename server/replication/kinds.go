package replication

import (
	"context"
	"slices"

	"consul.internal/model/promotion"
	"consul.internal/rpc"
	"consul.internal/store/state"
)

// kind declares a kind of object that secondary datacenters replicate. Replication, promotion and the saving of unreplicated
// changes all loop over these declarations.
type kind struct {
	id   promotion.Kind
	name string // used in messages, the status and metric names
	// stored returns this datacenter's objects.
	stored func(*state.State) objects
	// pull asks the primary for changes after index, with a blocking query, and copies them. It calls saveUnreplicated before it
	// writes. It returns the index for the next call.
	pull func(p *puller, ctx context.Context, index uint64) (uint64, error)

	// off is set if the configuration disables replication of this kind, or if a branch does not get it.
	off bool
	// refersTo lists the kinds that this kind links to. copyOnce replicates those first.
	refersTo promotion.Kinds
	// filtered is set if the primary refuses to list this kind only when it has objects that the token cannot read. An ACL denial
	// thus proves that objects exist.
	filtered bool
	// awaitsZone delays replication of this kind until the local or the primary datacenter has a DNS zone.
	awaitsZone bool
	// aclIndex returns the field of /v1/acl/replication that shows the progress; optional.
	aclIndex func(*rpc.ACLReplicationReply) *uint64
}

// kinds returns all kinds, in the order in which commands show them.
func (s *Replicator) kinds() []kind {
	noACLs := !s.Config.ACL.Enabled
	return []kind{
		{
			id: promotion.Token, name: "ACL tokens", pull: (*puller).pullTokens, off: noACLs || !s.ReplicatesTokens(),
			stored:   func(st *state.State) objects { return tokenObjects(rows(st.ACLs(nil).Tokens())) },
			refersTo: promotion.Kinds{promotion.Policy, promotion.Role},
			aclIndex: func(r *rpc.ACLReplicationReply) *uint64 { return &r.ReplicatedTokenIndex },
		},
		{
			id: promotion.Policy, name: "ACL policies", pull: (*puller).pullPolicies, off: noACLs,
			stored:   func(st *state.State) objects { return policyObjects(rows(st.ACLs(nil).Policies())) },
			aclIndex: func(r *rpc.ACLReplicationReply) *uint64 { return &r.ReplicatedIndex },
		},
		{
			id: promotion.Role, name: "ACL roles", pull: (*puller).pullRoles, off: noACLs,
			stored:   func(st *state.State) objects { return roleObjects(rows(st.ACLs(nil).Roles())) },
			refersTo: promotion.Kinds{promotion.Policy},
			aclIndex: func(r *rpc.ACLReplicationReply) *uint64 { return &r.ReplicatedRoleIndex },
		},
		{
			id: promotion.ConfigEntry, name: "config entries", pull: (*puller).pullEntries, filtered: true,
			stored: func(st *state.State) objects { return entryObjects(rows(st.ConfigEntries().List(nil, ""))) },
		},
		{id: promotion.Zone, name: "DNS zones", pull: (*puller).pullZones, filtered: true, awaitsZone: true, stored: storedZones},
		{
			id: promotion.TSIGKey, name: "TSIG keys", pull: (*puller).pullKeys, awaitsZone: true, off: s.InBranch(),
			stored:   func(st *state.State) objects { return keyObjects(rows(st.TSIGKeys(nil))) },
			refersTo: promotion.Kinds{promotion.Zone},
		},
	}
}

// rows drops the index from the results of a read.
func rows[T any](_ uint64, all []T) []T { return all }

// kindOf returns the declaration of a kind. id must be in allKinds.
func (s *Replicator) kindOf(id promotion.Kind) kind {
	all := s.kinds()
	return all[slices.IndexFunc(all, func(k kind) bool { return k.id == id })]
}

// ownObjects returns the local datacenter's objects of a kind. id must be in allKinds.
func (s *Replicator) ownObjects(id promotion.Kind) objects {
	return s.kindOf(id).stored(s.Store.State())
}

// copied returns the kinds that this datacenter replicates while it is a secondary.
func (s *Replicator) copied() []kind {
	return slices.DeleteFunc(s.kinds(), func(k kind) bool { return k.off })
}

func (s *Replicator) allKinds() promotion.Kinds    { return idsOf(s.kinds()) }
func (s *Replicator) copiedKinds() promotion.Kinds { return idsOf(s.copied()) }

func idsOf(kinds []kind) (ids promotion.Kinds) {
	for _, k := range kinds {
		ids = append(ids, k.id)
	}
	return ids
}
