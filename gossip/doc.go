// Package gossip implements membership in a pool of agents on top of serf and memberlist: names,
// addresses, tags, and whether each agent is alive, has failed or has left. Packages lan and wan
// use it for the LAN pool and the WAN pool.
//
// It adds to serf:
//
//   - Nodes are checked before they become members.
//   - Names belong to node IDs. A node with a new address keeps its name, and another node with the
//     same name is rejected.
//   - Events never block the protocol, and the last state of a member is never lost.
//   - Gossip keys are saved in a file that survives power cuts.
//   - The size and the number of incoming messages are limited.
//   - The timers adapt to idle and to large pools.
//
// Identity encodes and parses the tags of an agent. Joiner tries to join a pool until that succeeds.
// The package does not update the catalog: a failed member may still be alive.
package gossip
