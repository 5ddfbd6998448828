// Package keyed lets a gossip key guard and encrypt the server port of a cluster without certificates.
//
// # The proof
//
// HKDF-SHA256 turns each gossip key into an Ed25519 key pair. After FirstByte, both ends present that pair in a TLS 1.3 handshake, and
// each accepts only its public key. The dialer names its keys by ALPN, so one shared key suffices. No clock, name or CA takes part. The
// ordinary connection runs inside, including the TLS of an agent that also has certificates.
//
// # The rules
//
// The problem is a rolling upgrade without edited files: agents of 0.8.0 have the key, but cannot prove it. Each agent that can
// therefore says so in a gossip tag. The invariant is that only gossip, and so only a holder of the key, can make a server accept plain
// text, or make a dialer send it to a server that has asked for the proof.
//
//  1. A dialer uses the LAN keyring for its own datacenter, and the WAN keyring for the others. A server accepts both, but raft and the
//     calls of local servers need a LAN key.
//  2. A server starts closed. It allows plain raft only while a local server lacks the tag, and plain calls only while any member does.
//     Tunneled gossip is always allowed, because it is encrypted itself, and is how a server of 0.8.0 shows itself.
//  3. A connection that the rules no longer allow ends after a grace period. A dialer stops using it for new calls at once, and does
//     the same when its primary key changes.
//
// For example, three servers and a client agent are upgraded in turn. Raft is closed to strangers when the third server has announced
// its tag, and calls are closed when the client agent has. If a client agent of 0.8.0 joins later, calls are open until it is removed.
package keyed
