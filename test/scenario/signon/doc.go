// Package signon has the scenarios of logins at an OpenID provider.
package signon
