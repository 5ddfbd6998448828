// Package clustercopy copies the data of one cluster to another through their HTTP APIs.
//
// It reads all entries of a kind on both sides, and writes those that differ. It keeps no state, so
// an interrupted run is simply repeated. The source is only read.
package clustercopy
