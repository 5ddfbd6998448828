// Package promotion records which datacenter is the primary. It defines how promotions are ordered and signed, and when a promotion
// overrides primary_datacenter in a server's configuration.
package promotion
