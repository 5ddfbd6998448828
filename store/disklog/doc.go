// Package disklog manages a raft node's files: the log and stable store, a mark of the highest stored
// index, and snapshots.
//
// Everything is verified when read: log entries, the segment list, snapshots and the small sealed
// files. Corruption is reported as a Damage error that names the file, and corrupt data is never
// used, repaired or deleted. Only the effects of a killed process or a power failure are repaired.
//
// While the disk is hung or full, the Gate is shut.
package disklog
