// Package readcache answers reads with ?cached from the agent's memory. Its types are Callers that pass all other calls on.
//
// View answers health reads on a client agent from the names that DNS uses, and Local marks the reads that a server answers itself.
// Replies sends the remaining reads to the servers, and repeats their last reply while no server answers. It also does so
// while the pushed names show that a service is unchanged.
// Watchers lets equal blocking queries share their calls, with or without ?cached.
package readcache
