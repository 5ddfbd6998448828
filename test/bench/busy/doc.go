//go:build linux

// Command busy times DNS at agents that have heavy work, beside an NSD that is asked at the same moment.
//
//	busy -current build/consul -former consul-0.7.0 -rounds 5
//	busy -current build/consul -settings one-core -loads list64,restore -rounds 1 -profiles build/profiles
//
// It needs root, nsd, ip, unshare, chrt and taskset, and gcc for the CPU of a DNS query. "busy -list" describes the settings and loads.
//
// A setting (settings.go) describes a cluster, and each binary gets one such cluster. The clusters take turns under each load
// (loads.go). One load on one cluster is a trial, and its figures are a sample. goals.go judges the samples of all rounds.
//
// The program runs as three processes. The first creates the namespaces and cleans up. The second runs the agents and the loads.
// The third is the prober, which sends the DNS queries, so that they do not wait for the goroutines of a load.
package main
