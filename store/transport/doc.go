// Package transport carries raft messages between servers. Each connection identifies its intended server by node ID. Guard rejects
// all messages while the disk is hung. It also rejects vote requests that would break a leader's lease or a promise made during
// bootstrap.
package transport
