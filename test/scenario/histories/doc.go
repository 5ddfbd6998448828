// Package histories contains the scenarios in which servers are put back, copied or recovered. Their numbers are those of the cases
// in docs/internals/old-disks.md.
package histories
