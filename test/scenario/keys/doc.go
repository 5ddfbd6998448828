// Package keys has the scenarios in which a gossip key guards the server port.
package keys
