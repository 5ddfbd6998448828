// Package authority runs the mesh's certificate authority (CA) on a server. Any server can sign
// leaf certificates without writing to the raft log. Only the leader modifies the CA: it creates
// the CA on first use, rotates and retires roots, and renews the intermediate.
//
// The CA is one record, which the leader replaces by check-and-set. Serial numbers are random, so that
// signing needs no counter in the log, and works without a leader.
package authority
