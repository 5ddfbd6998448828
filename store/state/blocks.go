package state

import (
	"cmp"
	"time"

	"github.com/hashicorp/go-memdb"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/model/capability"
)

const tableBlocks = "acl-blocks"

func blockTable() table {
	return table{
		level:  capability.Federation,
		record: func() any { return new(acl.Block) },
		schema: &memdb.TableSchema{Name: tableBlocks, Indexes: indexSchemas(
			newIndex(primary, true, func(b *acl.Block) (string, bool) { return idKey(b.AccessorID), true }),
			newIndex(bySecret, false, func(b *acl.Block) (string, bool) { return joinKey(string(b.Secret)), b.Secret != "" }),
		)},
	}
}

// Block returns the record that blocks the token with the given accessor ID, or nil.
func (r ACLs) Block(accessor string) *acl.Block {
	b, _ := firstWatched[*acl.Block](r.tx, r.ws, tableBlocks, primary, idKey(accessor))
	return b
}

// BlockBySecret returns the token block that stores the digest of the given secret, or nil.
func (r ACLs) BlockBySecret(secret string) *acl.Block {
	b, _ := firstWatched[*acl.Block](r.tx, r.ws, tableBlocks, bySecret+"_prefix", joinKey(string(acl.SecretDigest(secret))))
	return b
}

// Blocks returns the index of the last change to any token block, and all token blocks, sorted by accessor ID.
func (r ACLs) Blocks() (uint64, []*acl.Block) { return allOf[*acl.Block](r, tableBlocks) }

// PutBlock creates or replaces a token block, which must already be validated. It fails if the requesting token is itself blocked,
// so that two operators who block each other at the same time cannot both succeed.
func (t ACLWriter) PutBlock(in *acl.Block) error {
	if _, blocked := get[*acl.Block](t, tableBlocks, idKey(in.BlockedBy)); blocked {
		return acl.ErrNoToken()
	}
	next := *in
	if old, ok := get[*acl.Block](t, tableBlocks, idKey(in.AccessorID)); ok {
		next.Secret, next.Description = cmp.Or(in.Secret, old.Secret), cmp.Or(in.Description, old.Description)
	} else if _, all := (ACLs{tx: t.reader(tableBlocks)}).Blocks(); len(all) >= acl.MaxBlocks {
		return fault.Newf(fault.Conflict, "this datacenter has %d blocked tokens, which is the limit: "+
			"delete some of them in the primary datacenter, and end their blocks with \"consul acl token unblock\"", acl.MaxBlocks)
	}
	t.replaceBlock(&next)
	return nil
}

// MarkBlock records the time since which a blocked token has been missing. gone is nil if the token exists again.
func (t ACLWriter) MarkBlock(accessor string, gone *time.Time) {
	if old, ok := get[*acl.Block](t, tableBlocks, idKey(accessor)); ok {
		next := *old
		next.TokenGoneTime = gone
		t.replaceBlock(&next)
	}
}

func (t ACLWriter) replaceBlock(b *acl.Block) {
	deleteRow[acl.Block](t, tableBlocks, idKey(b.AccessorID))
	t.put(tableBlocks, idKey(b.AccessorID), b)
	t.changed(tableBlocks)
}

// DeleteBlock unblocks a token. It does nothing if the token is not blocked.
func (t ACLWriter) DeleteBlock(accessor string) {
	if deleteRow[acl.Block](t, tableBlocks, idKey(accessor)) {
		t.changed(tableBlocks)
	}
}
