// Package authority runs the mesh's certificate authority on a server. Every server signs
// leaves, without a log entry. Only the leader changes the authority: it creates it at its
// first use, rotates and retires roots, and renews the intermediate.
package authority
