// Package clients contains the scenarios of a client agent's own state: its tokens, its node ID, and its services while it reaches no server.
package clients
