// Package transport carries raft messages between servers. Each connection identifies its intended
// server by node ID. Guard rejects messages while the disk is hung, and vote requests that would
// break a lease or bootstrap promise.
package transport
