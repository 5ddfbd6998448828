// Package bridge connects a datacenter with a cluster of Consul, through that cluster's HTTP API.
//
// A follower keeps the source's services and nodes in memory. An importer writes them into a
// Catalog: the replicated one if the source has the name of this datacenter, otherwise one in the
// memory of each server. DNS and HTTP read them there like all other entries. A publisher writes
// this datacenter's services into the source.
//
// Copies have a mark in their metadata. Importer and publisher compare the marked entries with the
// wanted ones, so that neither keeps a state that a new leader would lack.
package bridge
