// Package archiver makes a server's automatic backups.
//
// An Archiver saves the state at an interval, verifies the archive, deletes the archives that are no
// longer needed, and runs a command that copies the new one elsewhere.
//
// A file's name has the datacenter, the node, the cluster and the time. An Archiver deletes only intact
// archives of its own node and cluster. Servers can therefore share a directory, and a cluster that was
// rebuilt empty leaves the archives of the former one alone.
package archiver
