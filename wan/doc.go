// Package wan manages the gossip pool that connects servers across datacenters. A server in the pool brings in the other servers
// from its datacenter and estimates the round-trip time to each datacenter. It keeps the servers of other datacenters on disk, and
// lists them as failed after a restart until it finds them again. A removed datacenter stays excluded until an operator joins it
// again.
//
// Client agents are not members of this pool. Package federation routes calls between datacenters.
//
// # Choosing a datacenter's cluster
//
// Two raft clusters can have the same datacenter name. The second one may be a mistake, such as a cloned machine template or a
// rehearsal of a restore, and must then get no calls. It may also be the successor of a lost cluster, and should then take over
// without an operator. Each server therefore chooses one cluster for each remote datacenter, and saves that choice on disk. For its
// own datacenter, a server always uses its own cluster. Package lan explains how a client agent chooses.
//
// The invariant is that a server sends calls only to the chosen cluster, and never gives up that cluster of its own accord while
// one of the cluster's servers is alive. Only an operator, or another server's choice with a higher rank, replaces a running cluster.
// An outage alone never ends a choice, however long it lasts.
//
// # Terms
//
// Each server announces the ID of its cluster and its origin. The origin is the ID of the cluster that first created the data. A
// cluster that was restored from a snapshot has a new ID and the snapshot's origin; any other cluster is its own origin. "Alive"
// is the status in this server's gossip pool, except that a server counts as failed at once if it is revoked, or announces
// an epoch from before its site's rebuild. A server that announces no
// cluster ID yet is assumed to belong to the chosen cluster, but does not count as one of its live servers.
//
// A choice records these facts:
//
//   - Cluster and Origin identify the chosen cluster.
//   - Servers contains the name, node ID and gossip address of each of its servers. A failed server stays until it has left, or
//     until the pool has dropped it while another server of the cluster is alive.
//   - Rank orders the choices of different servers, and the higher rank wins. A first choice has the negated Unix time in
//     milliseconds, so the earliest first choice wins. A replacement has a "new rank", which is the positive time, but at least one
//     more than Rank and Restored. The latest replacement therefore wins, and it wins over every first choice.
//   - Restored is the time of the switch to a restored copy, or 0.
//   - Before is the origin that the datacenter had before it was rebuilt in place.
//   - Replaced is the cluster that an operator or a later choice has replaced.
//
// Every other cluster with the datacenter's name is a duplicate. A duplicate's server can have these properties:
//
//   - It is a restored copy if its origin equals Cluster, Origin or Before, and its cluster is not Replaced. The server also
//     does not switch to a cluster that another server announces as Replaced.
//   - It is rebuilt in place if it has both the name and the gossip address of an entry in Servers. A server that is reachable only
//     through a federation link has a placeholder address, which never counts as the same address.
//   - It clashes if it has the name or the node ID of an entry in Servers, but not that entry's address.
//
// # States
//
// After each change in the pool, a server first merges the choices that other servers announce (see below). It then applies the
// first of these rules that matches (choice.decide). The rules consider only live members of the pool. If several clusters match
// a rule, the one with the most matching servers wins, and the smallest cluster ID breaks a tie.
//
//  1. No cluster is chosen. The server chooses at once among the clusters that it sees, and a larger cluster that appears later
//     changes nothing. The choice gets the negated time as its rank, unless it inherits a rank from an ended choice.
//  2. A server of the chosen cluster is alive. The choice stays, whatever the duplicates are. If no live server of the cluster
//     announces Origin any more, because a snapshot was restored into the cluster, Origin follows.
//  3. The chosen cluster is down, and a restored copy is alive. The server switches to the copy and lowers Rank by one, because it
//     may merely be cut off, and must not override the servers that still reach the original. It sets Restored to the present time,
//     unless an earlier switch has set it since the last replacement. It keeps Replaced and clears Before. In the first 10 seconds
//     after its own start, the server may not have reached the original yet, so the copy qualifies only if it is also rebuilt in
//     place. As an exception, a copy whose origin is Before, and not Origin, undoes a rebuild: it gets a new rank, and Restored is 0.
//  4. The chosen cluster is down, and a server that is rebuilt in place is alive. One such server is enough, whatever its data,
//     and also in the first 10 seconds. The server switches to that cluster with a new rank. Before becomes the former Origin, so
//     that a later restore of the former data qualifies for rule 3. Restored and Replaced are cleared.
//  5. Otherwise the choice stays, and calls to the datacenter fail. An unrelated cluster on other machines never takes over by
//     itself.
//
// The rules treat the new cluster like any other after a switch. If the original returns while the restored copy runs, rule 2
// keeps the copy, unless another server announces the original with its higher rank. If the copy then fails, the original counts
// as a restored copy, because it has the same origin.
//
// A choice ends when an operator removes the datacenter ("consul federation forget", which is refused while any server with that
// datacenter name is alive). It also ends when all of Servers have left and no other server with that datacenter name is known,
// whether alive, failed or excluded. A duplicate that is present when the chosen cluster leaves thus still needs rule 3 or an
// operator. An ended choice keeps nothing but a new rank. The next cluster is chosen by rule 1 and inherits that rank, so that it
// overrides the choice of any server that missed the end.
// A server that has missed the removal of a revoked site ends its choice when its ledger has the revocation.
//
// # Agreement between servers
//
// A server announces Cluster, Origin, Rank, Restored and Replaced in a gossip tag while it knows a server of a duplicate, or while another
// server announces a different cluster with a lower rank. The servers of a branch announce nothing. Announcements count only if
// they come from a live server outside the datacenter that they concern. A server merges each one by the first rule that matches
// (choice.adopt), whether or not it can reach the announced cluster:
//
//  1. The announced rank is lower than the server's own, or is equal without a smaller cluster ID. The server keeps its choice. A server
//     that has never chosen has no rank, and skips this rule.
//  2. The announced cluster is the chosen one. The server takes the higher rank and the later Restored.
//  3. The announced rank is greater than both the absolute value of Rank and Restored, so it is a replacement that was made after
//     the server's own choice. The server switches, and records its former cluster as Replaced. That cluster can no longer
//     return as a restored copy.
//  4. Otherwise the server switches too, but does not mark its former cluster as Replaced. If it had switched to a restored copy,
//     it keeps Restored and Replaced, unless the announced cluster is Replaced itself.
//
// The rules under "States" run directly afterwards. A server that adopts the original, but sees only the restored copy alive,
// therefore returns to the copy in the same step. A new server without a choice also inherits one from the servers of its own
// datacenter when they report a failed remote server (choices.inherit).
//
// # Duplicates in the pool
//
// The servers of a duplicate normally join the pool. They get no calls, and each duplicate with a running server is reported as a
// problem. A server that clashes is excluded from the pool instead, because it could keep the real server from rejoining; this also
// holds for one that has no cluster ID yet. A restored copy that clashes is admitted once the chosen cluster is down and the first
// 10 seconds are over, or if it has taken over the federation link of the server with its name. Rule 3 can then choose it. An
// excluded server counts as running if it answers probes, or if gossip keeps mentioning it for more than 90 seconds. It is
// forgotten 5 minutes after the last message about it (excluded.go).
//
// "consul federation accept" (Pool.AcceptCluster) switches to the running duplicate, even if that is excluded or the chosen cluster
// is alive. The choice gets a new rank, so all servers follow, and the former cluster becomes Replaced. Restored and Before are
// cleared. The command fails if several duplicates qualify. If none qualifies, it keeps the cluster and only clears Before. Replaced
// does not qualify while the chosen cluster is alive or about to join, or in the first 10 seconds, so repeating the command does not
// switch back.
//
// # Example
//
// The servers a and b of dc1 have chosen cluster X for dc2, with the rank -1000. An operator restores a snapshot of X on new
// machines with new names, which form cluster Y. While X runs, Y is a duplicate and gets no calls.
//
// Now a loses its connection to X. It switches to Y, with the rank -1001. Server b still reaches X, and ignores a's lower rank.
// Server a adopts b's announcement, but returns to Y at once for as long as it sees X as failed. When the connection is back, the
// adoption lasts, and both servers use X again.
//
// If X fails for good instead, both servers switch to Y. If the operator runs "consul federation accept dc2" on b at the time 5000
// while X runs, b chooses Y with the rank 5000, and a follows. Both record X as Replaced, so they do not return to X if Y fails.
package wan
