// Package clustercopy copies the data of one cluster to another through their HTTP APIs.
//
// It reads all entries of a kind on both sides, and writes those that differ. An interrupted run is simply
// repeated. The source is only read. A Migration also keeps a record of its copies in the destination.
package clustercopy
