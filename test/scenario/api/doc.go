// Package api contains the scenarios of the HTTP API and its clients.
package api
