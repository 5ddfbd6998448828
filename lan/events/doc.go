// Package events encodes user events for the LAN pool and buffers the events that an agent has
// received most recently.
//
// It does not send events; a server passes the encoded event to the pool. Package kv defines
// events and their filters.
package events
