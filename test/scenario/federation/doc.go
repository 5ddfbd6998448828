// Package federation contains the scenarios of links, relays, promotions and followed clusters.
package federation
