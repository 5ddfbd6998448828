// Package acl defines the access control types, parses the policy language and makes
// authorization decisions.
//
// It does not store tokens. A Resolver fetches a token's policies from the servers and caches
// them for the configured TTL.
package acl
