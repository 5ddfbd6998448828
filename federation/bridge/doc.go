// Package bridge connects a datacenter to a Consul cluster, the source, through its HTTP API.
//
// A follower keeps the source's services and nodes in memory. An importer writes them into a
// Catalog: the replicated catalog if the source has the same name as the local datacenter, otherwise
// an in-memory catalog on each server. DNS and HTTP serve them like any other entries. A publisher
// registers the local datacenter's services in the source.
//
// Copied entries are marked in their metadata. The importer and the publisher compare the marked
// entries with the desired ones, so neither keeps state that a new leader would lack.
package bridge
