// Package view keeps a datacenter's catalog in memory, indexed for DNS lookups. Readers get immutable values and never wait for a
// writer.
//
// # Current, stale or missing
//
// A lookup ends in an answer, a denial or an error. The first two are current or stale, and DNS turns the error into SERVFAIL. A server
// has all names of its own datacenter, which are stale when it has not heard from a leader for 2 s. All other lookups use a Mirror.
// Besides the names that were asked for, a mirror has the name index, which lists all names, and may have a full copy with all their
// content. A client agent has a full copy of its own datacenter only, and a server has one of each remote datacenter.
//
// Age. A value is as old as its last confirmation, which is the event that delivered it, or a later heartbeat of the same session. Both
// carry the time since the server has heard from its leader, and the delays of relays and of the path count too. The value is stale
// when it is older than 2 s. So a name turns stale 2 s after its server has gone silent or lost its leader, and not when the connection
// breaks. A new session confirms a value only after it has answered for that name. A value from disk has its saved age. A stale value
// is served for ever, unless the operator has set a limit. Until a restore, a name never returns to an older value.
//
// A subscribed name is answered from memory without a wait, however old it is. A name that was idle for ten minutes keeps its value
// but loses its subscription. Its next lookup subscribes again. If no answer comes, it gets that value, or a newer one of the full copy.
//
// A first lookup asks the server, and waits 100 ms for a name of the own datacenter, or 450 ms for a remote name or a server that is
// too far for 100 ms. A client agent's server answers a remote name from its own memory or full copy, without crossing the WAN. If no
// answer comes, the agent's full copy gives its last known one. Otherwise the lookup fails, and the agent goes on fetching the name. A
// datacenter that has been stale for 5 s is lost, and a lookup there waits only for a server that is connected.
//
// A denial needs proof, and is not kept. A current name index denies the names that it lacks. A few misses a second still ask the
// server, because the name may be new, unless the round trip exceeds the wait. A connected server without a leader denies as stale.
// Without a session, the full copy denies a name of the own datacenter, as stale. A remote name is not denied then: it may have been
// registered since, so the lookup fails.
//
// Refusals and new clusters. If the servers refuse the token, the mirror deletes its names, and lookups fail. If they form a new cluster
// that lacks a name, the mirror keeps that name as stale while a restore may come; see restoreWindow.
//
// Prepared queries have no freshness of their own. Every mirror follows the list of their definitions. A query is stale if that list or
// a service that it has read is, and fails if it needs a service that is missing. A stale list denies no query, so the lookup of an
// unknown one fails. The list only names the queries that servers must execute, such as those with a token; see package prepared.
//
// # Parts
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
