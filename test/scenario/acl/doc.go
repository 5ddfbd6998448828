// Package acl contains the scenarios of access control, with the rights of every route and DNS name.
package acl
