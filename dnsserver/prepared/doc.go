// Package prepared executes prepared queries for DNS.
//
// Pushed executes most of them on the agent's views. The servers execute the others through a Fetch function, which Servers provides.
// A Cache watches those results while they are in use, and keeps the last known ones for an outage.
package prepared
