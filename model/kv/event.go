package kv

import (
	"iter"
	"regexp"
	"strconv"
	"strings"
	"time"

	"consul.internal/internal/fault"
)

// Event is a user event broadcast to the agents of a datacenter. An agent keeps only the events
// whose filters it matches, and only a limited number of recent ones.
type Event struct {
	ID            string
	Name          string
	Payload       []byte `cbor:",omitempty"`
	NodeFilter    string `cbor:",omitempty"` // regular expression for the node name
	ServiceFilter string `cbor:",omitempty"` // regular expression for the names of the node's services
	TagFilter     string `cbor:",omitempty"` // regular expression for the tags of a matching service
	Version       int
	LTime         uint64 // Lamport time in the gossip pool

	Received time.Time `json:"-" cbor:"-"` // when this agent received the event
}

// EventVersion is the current version of the event format.
const EventVersion = 1

// MaxEvent is the maximum size of an encoded event in bytes. An event has to share a gossip packet
// with other messages.
const MaxEvent = 512

// Filter is the compiled form of an event's node, service and tag filters.
type Filter struct{ node, service, tag *regexp.Regexp }

// Filter validates the event and compiles its filters. If a filter is invalid, the error says which.
func (e *Event) Filter() (f Filter, err error) {
	if e.Name == "" {
		return f, fault.Newf(fault.Invalid, "Missing name")
	}
	if e.TagFilter != "" && e.ServiceFilter == "" {
		return f, fault.Newf(fault.Invalid, "Cannot provide tag filter without service filter")
	}
	for _, x := range []struct {
		what, text string
		into       **regexp.Regexp
	}{{"node", e.NodeFilter, &f.node}, {"service", e.ServiceFilter, &f.service}, {"tag", e.TagFilter, &f.tag}} {
		if x.text == "" {
			continue
		}
		if *x.into, err = regexp.Compile(x.text); err != nil {
			return f, fault.Newf(fault.Invalid, "Invalid %s filter: %w", x.what, err)
		}
	}
	return f, nil
}

// Matches reports whether the filter selects the given node. The services iterator yields the name
// and tags of each service on that node.
func (f Filter) Matches(node string, services iter.Seq2[string, []string]) bool {
	if f.node != nil && !f.node.MatchString(node) {
		return false
	}
	if f.service == nil {
		return true
	}
	for name, tags := range services {
		if !f.service.MatchString(name) {
			continue
		}
		if f.tag == nil {
			return true
		}
		for _, tag := range tags {
			if f.tag.MatchString(tag) {
				return true
			}
		}
	}
	return false
}

// Index returns the event's index for blocking queries, which is derived from its UUID.
func (e *Event) Index() uint64 {
	hex := strings.ReplaceAll(e.ID, "-", "")
	if len(hex) != 32 {
		return 1
	}
	low, lowErr := strconv.ParseUint(hex[:16], 16, 64)
	high, highErr := strconv.ParseUint(hex[16:], 16, 64)
	if lowErr != nil || highErr != nil {
		return 1
	}
	return max(low^high, 1)
}
