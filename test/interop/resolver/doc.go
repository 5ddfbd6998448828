// Package resolver runs the agent as a site's only resolver, beside BIND, unbound, Samba and systemd-resolved. Its tests start real
// processes in a network namespace; make interop-resolver runs them.
package resolver
