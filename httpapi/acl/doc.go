// Package acl serves /v1/acl: tokens, policies, roles, auth methods and logins. Authorization
// is left to the servers.
package acl
