// Package idtoken verifies the JWTs (RFC 7519) that clients present at login. It checks the
// signature, issuer, audience and validity period, and maps claims to named values and lists.
//
// Keys are either configured statically or fetched and cached. Package acl decides what a client
// is granted.
package idtoken
