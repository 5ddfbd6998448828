// Package leaf manages an agent's certificates: the mesh's roots, a leaf for each requested
// service, and the agent's auto_encrypt certificate. Keys are generated locally and never sent to
// a server. Everything is saved in the data directory to survive server outages and restarts.
//
// One goroutine watches the roots with a blocking query, and each leaf has a goroutine that
// renews it. No goroutine runs before the first request.
package leaf
