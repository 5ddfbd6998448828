// Package tablecopy sends a table's changes to secondary datacenters.
//
// # The problem
//
// A secondary must get each change of a token, policy, role or config entry at a cost that does not depend on the size of the table.
// That includes deletions, which leave no row behind. And it must never take an object for deleted, or for current, because the primary
// was restored or replaced.
//
// # The protocol
//
// Each server remembers the keys of the latest changes (state.Table.ChangedSince). The secondary sends a cursor, and gets the present
// version of each key that has changed since, or learns that the key is gone. The cursor is only trusted within one rpc.CopyLog.
//
// In every other case the primary adds a check, which is the sum of the hashes of all its objects. These cases are another leader or
// cluster, a restore, a cursor that is too old, and no cursor at all. The secondary computes the sum that it would have after the
// changes. If the sums are equal, it applies the changes. Otherwise it changes nothing, fetches all objects, and compares them with its own.
//
// The primary also adds a check when a blocking query times out. The secondary asks for one after a failure, and at least every
// verifyInterval. Copies that differ for any other reason are thus repaired too.
//
// Both the changes and the whole table come in pages, ordered by key. Later pages may be newer than the first, so the next request starts
// from the first page's cursor. The secondary discards all pages if the rpc.CopyLog changes between them.
//
// # Example
//
// The secondary has the tokens A and B, at index 10. The primary deletes B and creates C, and then elects another leader. That one
// remembers both keys, so it sends C, lists B as gone, and adds the sum of A and C. The secondary gets the same sum, and applies the
// changes. Had the primary been restored to a snapshot without A, the sums would differ, and the secondary would fetch the whole table.
package tablecopy
