// Package changefeed defines the changes that the state store sends to in-memory views, and that servers push to agents.
package changefeed
