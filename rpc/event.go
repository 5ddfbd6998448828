package rpc

import "consul.internal/model/kv"

// EventFire sends an event to the LAN pool.
var EventFire = Method[EventFireRequest, EventFireReply]{Name: "Event.Fire"}

// EventFireRequest carries the event to send. The server assigns its ID.
type EventFireRequest struct {
	Target
	Event kv.Event
}

// EventFireReply returns the event as it was sent, including its ID.
type EventFireReply struct{ Event kv.Event }
