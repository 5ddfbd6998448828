// Package authz authorizes requests on a server. It resolves a request's token to rules, filters
// unreadable items out of results, and rejects unauthorized writes.
package authz
