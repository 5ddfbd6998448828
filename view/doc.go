// Package view keeps a datacenter's catalog in memory, indexed for DNS lookups. Readers get immutable values and never wait for a
// writer.
//
// A Directory holds every name. A single writer applies batches of catalog changes in order, and each batch replaces only the names
// that it changes.
//
// A Feed serves subscriptions to the names in a Directory. A session receives each name's full content first, followed by changes
// and periodic heartbeats. A Mirror is the subscribing side: it subscribes to the names that callers look up, and serves the last
// known answers while disconnected. It opens sessions through a Source, which picks the server.
//
// A Subject is what one subscription covers, such as a service, a node or an address. A document is the content of a Subject that
// is one object rather than a list, such as a DNS zone or the list of zones. The comment on Mirror lists the types that it consists of.
//
// Files are grouped by prefix. The directory*, feed*, mirror* and relay* files implement the types with those names. The session*
// files define the protocol between them, and service* and document* define the content. The cacheable* files let a cache check
// that an answer is still valid.
//
// The package relies on its caller to resolve ACL tokens, and does not handle DNS messages.
package view
