// Package lan manages a datacenter's gossip pool, through which all of its agents discover each
// other. The package interprets member tags (datacenter, role, node ID, ports, versions), rejects
// members with incompatible tags, and keeps trying to join until it succeeds. ServerList chooses the
// servers that the agent uses.
//
// It does not update the catalog and does not decide which servers vote.
//
// # One cluster for each agent
//
// Two clusters can have the same datacenter name and gossip key, and machines reuse each other's addresses. Their pools must stay
// apart. A client agent must still follow the rebuild of its own cluster without an operator.
//
// Each agent has a home, which is the ID of a raft cluster, and announces it in its tags. The invariant is that the pool admits no
// agent with another home. An agent without a home, and a client agent of 0.8.0, is admitted everywhere.
//
//   - The home of a server with data is the cluster of those data. It never changes.
//   - Any other agent takes the home of the first server that it meets. An enrolled agent considers only the servers that its ledger
//     trusts. A client agent saves its home in cluster.json. It forgets it with "consul leave", and after a leave by a signal if its
//     name has changed, or if its retry_join has none of the former items.
//
// An agent without data moves to another cluster only if that one is a successor (successor.go):
//
//  1. The agent has run for FollowWait, and no server of its home has answered for minSilence, or answers when it is asked now.
//  2. A server of the other cluster reports an age that is no longer than that silence. The age is the time since the server has
//     founded the cluster, has seen a restore, or was told to join. A server that joins takes the age from another one. Each machine
//     measures its own duration, so their clocks may differ.
//
// The age does not count after a "consul join" at the agent, a change of its retry_join, or a rebuild that its ledger has accepted.
// That exception ends with the next answer of the agent's own servers.
//
// A successor without a restore can be an accident, as when a server starts without its volume. For a cluster that the agent has left for
// such a successor, the age therefore begins with the start of its server. The agent forgets that cluster after a day, and when it
// restarts without a leave, because a power cut may also switch on a lost server whose data are outdated.
//
// For example, the servers of a client agent last answer at 14:00, and a test cluster has run since 9:00. At 14:10 a server of the test
// cluster gets the address of a lost server. Its age of five hours exceeds the silence of ten minutes, so the agent waits. At 14:30 an
// operator restores a snapshot on a new server. At 14:31 that server's age is one minute, and the agent follows.
//
// The agent uses the live servers of its home, and the live servers that announce no cluster ID yet. Each connection names the
// cluster that it expects (rpc/wire), because an address may lead elsewhere before gossip notices.
package lan
