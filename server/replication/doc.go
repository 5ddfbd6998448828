// Package replication replicates the primary datacenter's objects to secondaries, and promotes a new primary.
//
// # The problem
//
// One datacenter, the primary, accepts the writes of global objects. Their kinds are ACL tokens, policies and roles, config
// entries, DNS zones and TSIG keys (kinds.go). The leader of each secondary copies each kind with its own blocking query
// (pull.go), which fetches only the changes (package tablecopy). It overwrites what differs, and deletes what the primary lacks.
// When the primary is lost, an operator promotes a
// secondary with "consul federation promote"; nothing is promoted automatically. Datacenters share no consensus. The new primary
// may thus lack recent writes, and during a partition two primaries may both accept writes.
//
// # Invariants
//
//   - Datacenters that reach each other, and can verify the promotions, end up following the same promotion.
//   - Replication does not destroy the last copy of a change. After a change of primary, a datacenter saves what the new primary
//     lacks to a file before it overwrites its objects. Nothing is merged: the primary's version always wins.
//   - A primary that has lost its data causes no deletions until an operator accepts the loss.
//   - Each kind is saved and copied on its own, so a failure in one kind does not delay revocations in another.
//
// # Terms
//
// A cluster ID identifies a raft cluster. A datacenter that is rebuilt on empty disks gets a new one. A data ID identifies a set
// of global objects, and is the ID of the cluster that created the set. It travels with the data, so neither a restore nor the
// promotion of a secondary changes it. A primary that is rebuilt without a snapshot has a new data ID.
//
// A promotion is a record with a generation, a time, the promoted datacenter, its cluster ID and data ID, and the names of the
// former primaries. With ACLs, it is signed with the secret of the operator's token. The higher generation wins, then the later
// time, then the greater name. The amount and the age of the data play no part.
//
// The last accepted promotion overrides primary_datacenter, as long as that setting names the promoted datacenter or is listed in
// Record.Overrides. That list starts with the former primaries and the configured value. The leader drops a name once no local
// server is configured with it. Any other value of the setting takes effect, including a dropped one that is configured again.
// Restoring an older snapshot into a running cluster does not undo a promotion.
//
// # States
//
// A datacenter stores two records in raft, promotion.Record and promotion.Replica. Its state follows from them:
//
//	State               Condition                        Behaviour
//	primary             Primary() is its own name        accepts writes, copies nothing
//	secondary           none of the conditions below     copies every kind
//	incomplete          Replica.Missing is not empty     copies; promoting it needs a handover or -force
//	primary changed     Replica.Unsaved is not empty     saves each listed kind, then copies it
//	demoted             Record.Unsaved is set            the same, and also saves its own deletions
//	stopped             the primary has another data ID  keeps its copies, copies nothing
//	promoted, no data   lostData is set                  stays a secondary, waits for an operator
//
// The last five are states of a secondary, and can overlap. The last two are kept only in the leader's memory, and a new leader
// detects them again. The fields mean:
//
//   - Replica.Missing lists the kinds that were never copied. It is set to all kinds when the datacenter adopts a data ID, and
//     each successful pull removes its kind. A kind also becomes missing if the datacenter has no object of it, and either the
//     primary denies the list of config entries or zones, or a zone fails to copy. While a kind is missing, the datacenter reports
//     its own data ID instead of the primary's. Kinds that it is not configured to copy do not count.
//   - Replica.Unsaved lists the kinds that must be compared with the new primary before they are overwritten.
//   - Record.Unsaved means that this datacenter wrote those objects itself, as the primary. It is cleared with the last kind.
//   - Record.WasPrimary is set at a demotion, and never cleared. It turns token replication on, whatever the configuration says.
//     If there is no replication token, the datacenter replicates with the token that signed the last promotion, while that is valid.
//   - Record.Base is a digest of the objects that a datacenter held when it was promoted: a hash of each key and content. Promoting
//     the primary again keeps its Base. Above 196,608 entries, no Base is stored. Base also carries metadata for DNS zones; see
//     "DNS zones" below.
//   - Replica.Earlier is the term from which the unsaved copies come. A term is a primary's cluster ID and the time of its
//     promotion. Earlier is unknown (zero) if the primary changes again after it has answered but before all kinds are saved.
//   - Replica.HandedOver, in a promoted datacenter, lists the last eight terms that reached it through an unbroken chain of complete
//     handovers. A promotion without a complete handover leaves the list empty.
//   - Replica.EarlierZones is set from the saving of the zones until all zones are copied. It is also set if the datacenter is
//     promoted with unsaved zones. It means that some zones may still come from an earlier primary.
//
// # Promoting (promote.go, promote_check.go)
//
// The leader of the candidate refuses in these cases, even with -force:
//
//   - The candidate is a branch.
//   - ACLs are enabled, and the candidate is a secondary that does not replicate tokens.
//   - The token lacks acl:write or operator:write, is local, or was not copied to the candidate.
//   - The candidate learns of a newer promotion while the command runs. The operator can then repeat the command.
//
// The candidate sends a trial promotion to all datacenters except branches, and waits up to 3 seconds for the replies. They verify
// the trial but do not adopt it. The following obstacles end the command, unless -force turns them into warnings:
//
//   - Another datacenter uses a different running cluster under the candidate's name.
//   - The candidate has never copied from the primary.
//   - The primary answers with the expected data, but would refuse the promotion.
//   - The primary answers, but copying from it fails.
//   - A handover was required, and the primary no longer answers with its data. The CLI requires one if its dry run announced one.
//   - The candidate lacks a kind. Either the kind is missing, or the candidate has no object of it while an answering datacenter
//     with the same primary and data ID has some. If a handover is possible, the candidate first tries to copy, which removes this
//     obstacle if it succeeds.
//
// Nothing else is an obstacle. In particular, -force is not needed if the primary is unreachable or was rebuilt empty, if the
// copies are old, if another secondary has newer copies, or if other secondaries are unreachable or would refuse. No quorum of
// datacenters is needed. A dry run ends after these checks, and stores no promotion.
//
// A forced promotion keeps the primary's data ID if the candidate has copied at least one kind. The other secondaries then go on
// replicating: they save the objects that the candidate lacks, and delete them. A candidate that has copied nothing uses its own ID.
//
// The new generation is one above the highest that the candidate has stored or that a reply reports. A reported generation that is
// 1000 or more above the candidate's own is ignored.
//
// The promotion is a handover if the primary answers as the primary, has the expected data ID and would accept, and no obstacle was
// forced. (-force alone does not prevent a handover.) A handover loses nothing:
//
//  1. The candidate copies every kind.
//  2. It sends the promotion to the primary, which stores it and stops accepting writes as the primary.
//  3. It copies every kind again.
//  4. It stores the promotion. Its HandedOver becomes the former primary's list plus that primary's term.
//
// If the reply in step 2 names a primary other than the candidate, the command fails. If there is no reply in step 2, or step 3
// fails, the candidate still stores the promotion, because the former primary may have stepped down. It warns, and HandedOver stays
// empty. The steps continue if the caller disconnects. Without a handover, the candidate stores the promotion at once. In both
// cases it records its Base, clears its unsaved kinds without writing a file, raises the serials of all DNS zones, and tells the
// datacenters that answered the trial.
//
// In the primary itself, the command does nothing unless there is a dispute. A dispute exists if an answering datacenter follows a
// former primary, or a newer promotion that this one refused. The command then issues a higher generation.
//
// # Following (promotion_spread.go, promotion_follow.go)
//
// Leaders exchange their last eight promotions, in both directions. The primary and former primaries contact all datacenters. A
// secondary contacts its primary, any datacenter whose promotion it could not verify, and a random one while replication fails. An
// exchange is repeated within 15 seconds after a failure or a disagreement. Otherwise it is repeated after about 10 minutes, or
// as soon as the peer's live servers change. A datacenter that is down is retried quickly only if it is the primary, or if its
// promotion could not be verified.
//
// A primary that is cut off goes on accepting writes until it learns of the promotion. After a restart, it delays writes until its
// first round of exchanges has ended, but for at most 3 seconds. Once demoted, it refuses replication requests and forwards
// writes to the new primary. A write during which it is demoted returns an error, because the new primary may lack that write.
//
// A datacenter ignores a promotion that is not newer than its own last one, that promotes a branch, or that belongs to another
// federation. (A promotion belongs to this federation if it names the current primary or a former one.) It accepts any other
// promotion in each of these cases:
//
//   - It verifies the promotion. It must not be using another running cluster under the promoted name. Without ACLs, that is all.
//     With ACLs, it must be the primary or replicate tokens, and its own copy of the signing token must be global, unexpired, and
//     have acl:write and operator:write. A token with the secret of the configured initial management token also qualifies.
//   - Its current primary reports the promotion in reply to this datacenter's own request, and held the expected data ID when it
//     accepted the promotion. No token is checked then. A branch trusts every reply in this way.
//   - It is configured to replicate tokens but has none yet, and the reply is signed with its replication token.
//   - It has refused the promotion, and an operator runs "consul federation accept PROMOTED" there, with acl:write and
//     operator:write.
//
// So a secondary without token replication follows by itself only when its old primary answers and has accepted the promotion. A
// datacenter that refuses keeps its primary (which may be itself), keeps asking, and reports a problem. If it cannot verify the
// newest promotion, it accepts the newest earlier one that it can verify. Replication from the new primary starts only after
// that datacenter confirms that it is the primary.
//
// A former primary that is rebuilt empty believes its configuration, and starts as a primary. With ACLs, it can verify the promotion
// only if the initial management token signed it. Otherwise it stays a second primary until an operator accepts the promotion there.
//
// A secondary can learn of its own promotion, after an interrupted handover or after it was rebuilt (promotion_resume.go). It
// resumes if it has the promotion's data ID, and is either the same cluster or was restored from a snapshot. It then tries to copy
// once more from the former primary, and becomes the primary even if that fails, with an empty HandedOver. Otherwise it sets
// lostData, marks all kinds as missing, and stays a secondary, even if it has copied the data again. No datacenter is the primary
// then, and "consul federation accept" does not help. An operator must restore a snapshot there, or promote a datacenter.
//
// # A primary with other data (source.go, source_change.go)
//
// Each replication request carries the expected data ID. If the primary has another ID, the secondary stops: it keeps its copies,
// and its token lookups in the primary fail, so the ACL down policy applies. It polls every 2 seconds, and continues by itself once
// a snapshot with the expected ID is restored. Alternatively, "consul federation accept PRIMARY" in the secondary adopts the new ID,
// and the copies are saved and replaced. A secondary with no copies and no CA adopts a new ID by itself.
//
// Following a promotion does not change the ID that a secondary expects. So it stops if the promoted datacenter has other data, as
// after the forced promotion of one that never copied anything. Only a demoted primary adopts the promotion's data ID at once. If
// that ID differs from its own, it marks all kinds as missing.
//
// # Saving unreplicated changes (unreplicated.go)
//
// A demoted primary marks all kinds as unsaved. A secondary marks the kinds of which it has objects, whenever its primary changes.
// That happens when it follows a promotion, adopts another data ID, sees another cluster ID (a restore into a rebuilt primary), or
// sees the primary's raft log go backwards (older disks). Restoring a snapshot with the same data ID into the running primary is
// none of these: the secondaries copy the restored state, and save nothing.
//
// Before the first pull overwrites an unsaved kind, the leader compares its objects with the primary's current ones. Local and
// expired tokens are left out. The data are "shared" if this datacenter has accepted a promotion, held that promotion's data ID at
// the time, and still expects that ID. Only then does it fetch the primary's Base and HandedOver; if its token lacks acl:read, it
// does without them. For each object, the first rule that matches decides:
//
//  1. This datacenter is not demoted, and its Earlier is in the primary's HandedOver: not saved. The copies are merely behind.
//  2. Both sides have the same content: not saved.
//  3. The local object equals its entry in Base, or is absent both here and in Base: not saved. The new primary made the
//     difference after its promotion.
//  4. Only the primary has the object: saved as "deleted" if this datacenter is demoted and the data are shared. Otherwise it is
//     not saved. Either way, replication brings the object back, even a revoked token.
//  5. The data are not shared, and the object is the initial management token, or the anonymous token without policies and roles:
//     not saved.
//  6. Only this datacenter has the object: saved as "created". Replication then deletes it. This includes an outdated copy of an
//     object that was deleted before the promotion.
//  7. The contents differ: the local version is saved as "changed". Hashes cannot tell newer from older, so a copy that is older
//     than the version in Base is saved too.
//
// An entry is marked Inherited if this datacenter may have received it rather than written it. A secondary marks every entry. A
// demoted primary marks the entries that are unchanged since its own promotion, by its own Base. It drops that Base if the new
// primary's history includes its promotion. It marks every entry if the promotion before the last one in the new history is
// another datacenter's, or if the zone indexes are not comparable (see below).
//
// The file is uncopied-changes-DATACENTER-GENERATION-TIME.json in the leader's data_dir. All kinds go into one file, and a new
// leader or another change of primary starts a new file. If nothing is saved, there is no file. If the file cannot be written, that
// kind is not overwritten, and its pull is retried; kinds with nothing to save go on. Both this datacenter and the primary report
// the file as a problem until an operator runs "consul federation accept PRIMARY" here. That command neither applies nor deletes
// the file. While replication is stopped, the command only adopts the new data ID, and the report stays. A secondary's report
// also ends when replication has brought back every copy in the file (unreplicated_return.go).
//
// # DNS zones (unreplicated_zone.go, base.go)
//
// A "created" zone is saved with its record sets. A "changed" zone is narrowed down to the sets that differ, by raft index. A
// local set is saved if it was modified after the zone's index in Base. A set that only the primary has is saved as a deletion if it
// is not newer than that index. Generated sets, and the sets of a zone that is transferred from an outside server, are left out. A
// zone with no remaining sets and equal settings is not saved. After competing promotions, local sets are compared with the lower
// index of the two Bases. If the serials of the two versions collide, the primary is asked to raise its serial.
//
// For this purpose, Base has three kinds of entries that are not objects (see baseSums): each zone's index, the cluster that the
// promoted datacenter copied from, and a flag for EarlierZones. The indexes are not comparable if that flag is set (which concerns
// only zones), or if the demoted primary was restored into a cluster other than the one in Base. Every local set that differs is
// then saved.
//
// # Example
//
// dc1 is the primary, and all three datacenters have the tokens A and B. dc2 is cut off. dc1 creates token C and deletes B, and dc3
// copies both changes. Then dc1 fails, and dc2 reaches dc3 again. An operator promotes dc2, which needs no -force. The promotion has
// generation 1, Base lists A and B, and HandedOver is empty. dc2 then changes A and creates D.
//
// dc3 verifies the promotion and follows. It saves C as "created" and Inherited (rule 6), but not A or D (rule 3) or B (rule 4).
// When dc1 returns, it is demoted. It saves C as "created" and B as "deleted", neither of them Inherited. All datacenters end with
// the new A, B and D. B is valid again until the operator repeats its deletion.
//
// Had dc1 been reachable, the handover would have carried both changes to dc2, and no datacenter would have written a file.
package replication
