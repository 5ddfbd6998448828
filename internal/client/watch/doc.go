// Package watch watches an HTTP API endpoint with blocking queries and calls a handler when
// the result changes. The handler is a program or a URL, which receives the result as JSON.
// The package backs both the watch command and the watches in an agent's configuration.
package watch
