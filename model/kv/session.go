package kv

import (
	"slices"
	"strings"
	"time"

	"consul.internal/internal/fault"
)

// Session is a lease under which locks are held. It is invalidated when its node is removed, when
// one of its checks fails or is removed, or when it is not renewed in time.
type Session struct {
	ID            string
	Name          string
	Node          string
	LockDelay     time.Duration // encoded in nanoseconds, as clients expect
	Behavior      Behavior
	TTL           string   // duration string; "" means the session needs no renewal
	NodeChecks    []string // check IDs
	ServiceChecks []ServiceCheck
	CreateIndex   uint64
	ModifyIndex   uint64
}

// ServiceCheck identifies a check of a service that a session depends on.
type ServiceCheck struct {
	ID        string
	Namespace string `json:",omitempty" cbor:",omitempty"`
}

// Behavior determines what happens to a session's locked keys when the session ends.
type Behavior string

const (
	Release       Behavior = "release" // unlock the keys
	DeleteEntries Behavior = "delete"  // delete the keys
)

// Limits for sessions.
const (
	// MinTTL is the default lower limit on session TTLs (session_ttl_min).
	MinTTL = 10 * time.Second
	// LeastTTL is the lowest allowed session_ttl_min. Expired sessions are deleted through the raft
	// log, so a lower value would cause too many writes. Log entries are validated against this
	// fixed limit, because the outcome must be the same on all servers and during replay.
	LeastTTL = time.Second
	MaxTTL   = 24 * time.Hour
	// MaxLockDelay is the maximum lock delay. Longer delays are capped at this value.
	MaxLockDelay = time.Minute
	// DefaultLockDelay is used for sessions that do not specify a lock delay.
	DefaultLockDelay = 15 * time.Second
	// TTLFactor is the multiple of its TTL after which an unrenewed session expires. The TTL
	// itself is only a lower bound.
	TTLFactor = 2
)

// Validate fills in defaults and performs the checks that do not need the stored state. The
// argument is the minimum allowed TTL.
func (s *Session) Validate(least time.Duration) error {
	switch s.Behavior {
	case "":
		s.Behavior = Release
	case Release, DeleteEntries:
	default:
		return fault.Newf(fault.Invalid, "Invalid Behavior setting '%s'", s.Behavior)
	}
	if s.LockDelay < 0 {
		return fault.Newf(fault.Invalid, "Invalid LockDelay '%s': it must not be negative", s.LockDelay)
	}
	if s.Node == "" {
		return fault.Newf(fault.Invalid, "Must provide Node: a session belongs to a node of the catalog")
	}
	if strings.IndexByte(s.Node, 0) >= 0 {
		return fault.Newf(fault.Invalid, "node name %q contains a NUL byte: remove it", s.Node)
	}
	if s.TTL == "" {
		return nil
	}
	ttl, err := time.ParseDuration(s.TTL)
	if err != nil {
		return fault.Newf(fault.Invalid, "Session TTL '%s' invalid: %w", s.TTL, err)
	}
	if ttl != 0 && (ttl < least || ttl > MaxTTL) {
		return fault.Newf(fault.Invalid, "Invalid Session TTL '%d', must be between [%v=%v]", ttl, least, MaxTTL)
	}
	return nil
}

// Lease returns the session's TTL, or 0 if it need not be renewed.
func (s *Session) Lease() time.Duration {
	ttl, err := time.ParseDuration(s.TTL)
	if err != nil || ttl < 0 {
		return 0
	}
	return ttl
}

// Delay returns the effective lock delay: how long the session's keys cannot be locked after it ends.
func (s *Session) Delay() time.Duration { return max(0, min(s.LockDelay, MaxLockDelay)) }

// DependsOn reports whether the session ends if the given check on its node turns critical. Check
// IDs are compared by calling same.
func (s *Session) DependsOn(check string, same func(a, b string) bool) bool {
	return slices.ContainsFunc(s.NodeChecks, func(id string) bool { return same(id, check) }) ||
		slices.ContainsFunc(s.ServiceChecks, func(c ServiceCheck) bool { return same(c.ID, check) })
}

// Checks returns the IDs of all checks that the session depends on.
func (s *Session) Checks() []string {
	out := slices.Clone(s.NodeChecks)
	for _, c := range s.ServiceChecks {
		out = append(out, c.ID)
	}
	return out
}
