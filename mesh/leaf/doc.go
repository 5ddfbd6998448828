// Package leaf keeps an agent's certificates: the roots of the mesh, a leaf for each service
// that was asked for, and the agent's own one of auto_encrypt. Keys are created here and never
// sent to a server. Everything is saved in the data directory, so that it outlives the servers
// and a restart.
//
// One goroutine follows the roots by a blocking query, and one for each leaf renews it. None
// runs before the first request.
package leaf
