// Package saved persists the names cached by an agent's mirrors, so that the agent can answer for
// them after a restart even if no server is reachable.
//
// The file is only a cache: a crash or a power cut may take the last second of changes, and corrupt records are
// skipped without affecting the rest.
package saved
