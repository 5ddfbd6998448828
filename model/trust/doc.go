// Package trust contains the records, certificates and rules of enrolment. It does no I/O.
//
// docs/internals/enrolment.md describes the design, and SECURITY.md the threat model.
// The types are stored as JSON, so never rename a field.
//
// # The ledger
//
// Every agent must know which machines belong to the federation, which are revoked, and which gossip keys are current. It needs
// these facts before it can reach raft. The facts must also cross sites that share no raft log, and a restore of an old snapshot
// must not undo a revocation. Each agent therefore keeps a [Ledger] in its identity_dir, and learns news by merging other ledgers
// into it. A site is an enrolled datacenter. A branch is a site that is trusted only with its own affairs.
//
// The invariant is that a ledger only grows. No merge deletes a record, takes back a revocation or a cancellation, or returns to
// an older root or keyring. Merges can thus be repeated and reordered. The only exception is a ledger that has missed a new root;
// see "Peers that are behind". [Ledger.Merge] ignores a ledger with a different first root, because that belongs to another
// federation. Otherwise it merges each part separately:
//
//   - Records of machines are united. A record is identified by its site's ID and the machine's key, not by the name. An existing
//     record can change in two ways only: it becomes revoked, or its epoch rises. A copy that gives a different invitation is
//     ignored. So is an invalid record, and a new server of a branch that already has 64 records of servers.
//   - Revoked sites and cancelled invitations are united. For these and for revoked machines, the time that was known first stays.
//   - The longer list of roots wins as a whole, together with its key. Between lists of the same length, the one whose newest
//     certificate is greater, byte by byte, wins.
//   - For each of the LAN and WAN pools, the keyring with the higher generation wins as a whole; keys are never united. Within one
//     generation, the lexically greater list of keys wins. A keyring without keys never wins.
//   - The rebuild with the later epoch wins. Within one epoch, Final wins over Void, and Void over Pending.
//   - The later rollback wins. Between two copies of one rollback, the confirmed copy wins.
//
// # Who learns what
//
// Agents exchange ledgers over TLS, never by gossip. Both the sender and the receiver apply [Ledger.For], so a sender can neither
// leak nor dictate more than this:
//
//	Sender                     Receiver                    Content
//	client agent               anybody                     nothing
//	server                     server of its site          everything except the records of client agents
//	server                     client agent of its site    roots, revoked sites, the site's servers, LAN keyring
//	server                     client agent elsewhere      nothing
//	server outside a branch    such a server elsewhere     roots, root key, revoked sites, all servers, WAN keyring
//	server outside a branch    server of a branch          roots, revoked sites, all servers, the branch's intermediate
//	server of a branch         server outside a branch     the records of the branch's own servers
//	server of a branch         server of another branch    nothing
//
// The records of client agents travel only through their site's raft log. Each site has its own LAN keyring. All sites outside
// branches share one WAN keyring, and each branch has its own.
//
// Raft contains a copy of the ledger. The leader writes each change to raft first, and every server merges that copy into its own
// ledger. After a restore, the leader writes back whatever raft lacks, so enrolments, revocations and keys survive the restore. A
// copy from the snapshot of another site or federation is ignored and overwritten (package enrolops).
//
// # States of a machine
//
// A machine is unknown, enrolled or revoked, and moves only in that direction.
//
// It enrols with an invitation. Open invitations are stored only in raft, but their uses are counted from the records in the ledger.
// A restore therefore loses an invitation that is newer than the snapshot, and cannot revive one that was used or cancelled. The
// leader refuses an invitation for the first of these causes: it was cancelled, or a revocation has cancelled it; it is
// unknown; its uses are spent; it has expired. The leader also refuses a name that an unrevoked machine of the site has, in any
// letter case. Only writing the record spends a use. A machine that repeats its enrolment with the same key, name and invitation
// gets its record again, even if the invitation has ended since. With the same key and another name or invitation, it is refused.
//
// A machine counts as revoked if its record says so, if its site is revoked, or if it is a server and the ledger contains a server
// of the same site with a later epoch ([Ledger.IsRevoked]). Its key can never return to that site, even with a new invitation. Its
// name is free for a machine with a new key. Likewise, a new site can take the name of a revoked site, because it gets a new ID.
// The other machines that used the same invitation stay enrolled. A revocation takes effect at each agent when it arrives in that
// agent's ledger, so a site that is cut off accepts the machine until then.
//
// A revocation cancels the machine's invitation, because a thief may have found it there. [RevokingClients] marks the records so that
// it does not; they still count as uses. A later plain revocation of such a machine adds the invitation to Ledger.Cancelled. The mark
// needs no new raft command or data format. No other site gets the records of client agents.
//
// Raft also remembers the latest invitations for several machines that were spent or have expired ([EndedInvitation]), and when each
// last refused a machine. They serve only the [Outlook], which tells an operator that a group cannot grow.
//
// In an exchange, a server refuses a revoked machine, and recognizes any other recorded machine by its key, even if its certificate
// has expired or comes from a replaced root. An unrecorded machine is recognized only by a certificate from the newest root
// ([Ledger.Recognize]). That happens to a client agent that enrolled after the snapshot of a rebuild. The leader then records it
// again, and revokes any machine from before the rebuild that has its name. For other connections, a replaced root stays valid for
// 10 minutes, and only for recorded keys ([Identity.Permit]).
//
// # Peers that are behind
//
// A new root locks out a thief of the former one. A machine that has missed the new root still trusts that thief, who can add
// anything to its ledger: records of servers, a rebuild, revocations, gossip keys or more roots. The invariant is that none of this
// takes effect at a machine with the new root, and that no ledger contains both the thief's record and the new root's key.
//
// A peer is behind unless the signatures of its TLS chain lead to the newest root ([Ledger.IsBehind]). Its [Claims] are the server
// records, epochs and revocations that the current ledger lacks, and a rival root, which is one that the current ledger does not list.
//
//   - A machine merges nothing from a peer that is behind. A server stores the peer's claims in its identity, and reports them.
//   - A peer without claims gets the new root at once. A server that dials such a peer first sends only records and revocations,
//     and sends the secrets in a second exchange.
//   - A peer with claims is held: it gets only records and revocations. So do the other servers of its site that are behind, and
//     their connections are refused, unless that site is the server's own.
//   - Claims end when they arrive from a current peer, when their source is revoked, or when an operator confirms or discards them.
//   - A machine that takes a newer root drops its own claims against the source ([Ledger.Receive]), and a server reports them too.
//     This covers a thief who arrives between two exchanges, and a root that arrives through raft.
//   - The copy in raft can be behind too. It then supplies only client agents, cancellations, the LAN keyring and the rollback. The
//     leader deletes its claims before it writes the new root.
//   - A refusal by a peer that is behind does not count as a refusal of the machine.
//   - A machine judges its peer again for each message that it sends or receives, by its ledger of that moment. A slow dial thus
//     hides no claim, and a peer gains nothing by delaying a message past a revocation or a new root.
//
// Two sites that have each made a root hold each other, until an operator has confirmed the rival root at both. The merge then picks
// one list. A server that gives up its roots says so in its exchanges, so that its client agents and other sites follow it.
//
// For example, ams is off while fra replaces the root. It returns, and follows a rebuild of fra from a lost snapshot. lon then finds
// two claims in the ledger of ams: the new server with its epoch, and the revocation of the real server. lon merges neither and
// withholds the root. The operator reads the claims, and revokes ams.
//
// # Rebuilds
//
// A site that has lost all its servers, and so their ledgers, is rebuilt from a snapshot ([Recover]). The new server gets a new
// epoch: the present time in milliseconds, but at least 10,000 more than the site's last known epoch. That epoch revokes all former
// servers, including those that the snapshot does not know. Client agents stay enrolled. The snapshot's invitations are cancelled.
// A revocation of a client agent that is newer than the snapshot is lost, because only the lost servers knew it.
//
// A rebuild starts as Pending, and machines that were enrolled before it do not follow it yet. It becomes Void if one of them, or
// the new server, reaches a former server. It becomes Final if no former server is reached, once all known client agents and sites
// have reported so, or 11 seconds after the first report. The server keeps its first verdict. A forced rebuild is Final from the
// start. See docs/internals/rebuilds.md for the design.
//
// # Generations of gossip keys
//
// A revoked machine still knows the gossip keys, so the leader replaces them. It needs no list of pending work for that, because
// [Ledger.Exposures] counts the events that outdate a pool's keys:
//
//   - For a site's LAN pool, it counts each root, and each revoked machine of that site, whether server or client agent.
//   - For the shared WAN pool, it counts each root, and each revoked server outside a branch. Client agents and the servers of
//     branches never had that key.
//   - For the WAN pool of a branch, it counts each root, and each revoked server of that branch.
//
// A [Keyring] stores the count at which its last rotation started. Its first key encrypts, and all its keys decrypt. Each change
// raises Generation by one. The keyring is in one of four states, and [Keyring.Rotate] takes one step:
//
//	State        Keys          Next    Stored count            Next step
//	settled      [old]         none    equals the ledger's     none
//	outdated     [old]         none    differs                 append a random key, and store the ledger's count
//	installed    [old, new]    new     any                     move the new key to the front
//	in use       [new, old]    new     any                     drop all other keys, including an operator's, and clear Next
//
// A rotation thus takes three generations, and members that are one step apart can still talk. One rotation covers all events
// before its first step. An event after that step does not restart the rotation: it finishes, and then a second one follows. A new
// federation starts settled at generation 1. Keys taken over from an existing cluster start outdated.
//
// The leader takes a step only when it has known the present generation for some time, so that the members can fetch it. A new
// leader starts that wait again, and continues from the stored state. The wait is 5 seconds for the WAN pool, and 2 seconds plus
// 2 ms for each member for the LAN pool. For 20 seconds after a server of the leader's site was revoked, it is 20 seconds for both.
// The second and third steps in the LAN pool also wait for live, unrevoked members that lack the present keys, but only until the
// generation is 30 seconds old. Failed members delay nothing; a member that has missed steps fetches the keys over TLS. In a
// federation that existed before enrolment (Ledger.Adopted), a pool takes no step while it has a member without a record that has
// not left, because that member could not fetch the new key.
//
// The leaders of all sites outside branches rotate the WAN keyring. If two take the first step at once, they have different keys in
// the same generation, and the merge picks the greater list. The later steps involve no randomness, so the leaders agree on them.
//
// "consul keyring" changes only the LAN keyring, by one generation for each change. It is refused unless the keyring is settled and
// all members are enrolled. It cannot install a ninth key or remove the first, and it cannot use or remove a key while a live
// member lacks the present keys.
//
// A rebuild gives both pools one new key, and both keyrings are settled. The LAN keyring's generation is the epoch, so it wins over
// whatever the client agents have. The WAN keyring's generation is the snapshot's plus one. If the other sites have a later one,
// theirs wins, and the revocation of the former servers then makes it outdated.
//
// # Disks that were put back
//
// A server whose disk was put back to an image has an earlier ledger. Other servers return what they know in exchanges, which a
// server also makes with the peers that are silent in gossip. If all servers of a site were put back, only the client agents
// remember the later LAN keyring. They accept no lower generation, and the servers take no key and no revocation from them.
//
// A client agent without a live server in its pool therefore sends a [KeyReport]. If the report is ahead of the leader's keyring, the
// leader raises the generation to 1,000 above the reported one, and marks the keyring as outdated ([Keyring.Above]). An ordinary
// rotation then makes a new key. A client agent can lie, so a raise believes at most 10,000 generations, and happens at most once a
// minute. The leader also records a [Rollback], which every server of the site reports until an operator confirms it, because the
// revocations of client agents since the image are lost.
//
// A server that lacks its client agent's root raises nothing, because the agent would not take its keys. It only reports the root.
// Neither side reports a server without a leader, which may merely have been off.
//
// # Example
//
// A site has one root and no revocations. Its LAN keyring is [A], at generation 1 with the count 1. An operator takes a snapshot and
// revokes the client agent c1, which raises the ledger's count to 2. The leader writes [A, B] at generation 2, with the count 2. Now
// the operator revokes c2. The leader goes on to [B, A] and [B] at generation 4. The stored count is 2 and the ledger's is 3, so
// it rotates again, and ends with [C] at generation 7. The WAN keyring does not change, because client agents never had its key.
//
// The operator then restores the snapshot into the running cluster. Raft now contains generation 1 and unrevoked records of c1 and
// c2. Merging them changes no ledger, and the leader writes generation 7 and both revocations back to raft.
package trust
