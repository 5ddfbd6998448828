// Package ui implements the agent's web interface. Pages are rendered on the agent; the browser
// receives only HTML, a style sheet and a few small scripts.
//
// Pages use the same RPCs as the HTTP API, with the permissions of the user's token.
//
// Pages update by long polling: a script sends a hash of the displayed content, and the agent
// responds once the content changes (live.go). Viewers of the same page share its renderings
// (drawing.go). The script patches only the elements that differ, identifying rows by their
// data-key attribute (static/morph.js).
package ui
