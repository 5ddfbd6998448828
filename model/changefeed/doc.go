// Package changefeed defines the changes that the state sends to views, and that servers push to agents.
package changefeed
