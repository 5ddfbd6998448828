package events

import (
	"encoding/hex"
	"strings"

	"github.com/fxamacker/cbor/v2"

	"consul.internal/internal/fault"
	"consul.internal/model/kv"
)

// prefix distinguishes user events from other events in the pool.
const prefix = "user:"

// wireEvent is the wire format of an event. Its keys are short so that it fits in one packet.
type wireEvent struct {
	ID      []byte `cbor:"i"`
	Payload []byte `cbor:"p,omitempty"`
	Node    string `cbor:"n,omitempty"`
	Service string `cbor:"s,omitempty"`
	Tag     string `cbor:"t,omitempty"`
	Version int    `cbor:"v"`
}

// Encode returns the gossip event name and payload for e.
func Encode(e *kv.Event) (name string, payload []byte, err error) {
	id, err := hex.DecodeString(strings.ReplaceAll(e.ID, "-", ""))
	if err != nil || len(id) != 16 {
		return "", nil, fault.Newf(fault.Invalid, "event ID %q is not a UUID", e.ID)
	}
	name = prefix + e.Name
	payload, err = cbor.Marshal(wireEvent{
		ID: id, Payload: e.Payload, Node: e.NodeFilter, Service: e.ServiceFilter, Tag: e.TagFilter, Version: e.Version,
	})
	if err != nil {
		return "", nil, fault.With(fault.Invalid, err)
	}
	if n := len(name) + len(payload); n > kv.MaxEvent {
		return "", nil, fault.Newf(fault.Invalid,
			"user event exceeds limit of %d bytes: it has %d; shorten its name, payload or filters", kv.MaxEvent, n)
	}
	return name, payload, nil
}

// Decode is the inverse of Encode. It reports false if the input is not a valid user event.
func Decode(name string, payload []byte, ltime uint64) (e *kv.Event, ok bool) {
	name, ok = strings.CutPrefix(name, prefix)
	if !ok || len(payload) > kv.MaxEvent {
		return nil, false
	}
	var p wireEvent
	if err := cbor.Unmarshal(payload, &p); err != nil || len(p.ID) != 16 {
		return nil, false
	}
	id := hex.EncodeToString(p.ID)
	return &kv.Event{
		ID:   strings.Join([]string{id[:8], id[8:12], id[12:16], id[16:20], id[20:]}, "-"),
		Name: name, Payload: p.Payload, NodeFilter: p.Node, ServiceFilter: p.Service, TagFilter: p.Tag,
		Version: p.Version, LTime: ltime,
	}, true
}
