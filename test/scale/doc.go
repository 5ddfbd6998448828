// Package scale measures the load that thousands of agents put on a datacenter's servers. One
// process simulates the agents, each with a real view.Mirror and connection to real servers.
package scale
