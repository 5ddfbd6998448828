// Package ui is the web interface of an agent. The agent renders the pages; the browser
// only gets HTML, a style sheet and a few small scripts.
//
// The pages use the same operations as the HTTP API, with the rights of the user's token.
//
// Pages update themselves: the script requests the page with a hash of what it shows,
// and the agent answers when the page would look different (live.go). Viewers of a page
// share its renderings (drawing.go). The script changes only the elements that differ, and
// tells rows apart by data-key (static/morph.js).
package ui
