package view

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"math/rand/v2"

	"consul.internal/model/changefeed"
)

// A full copy holds every name of a datacenter that a token may read. One subscription of KindFull keeps it current, so
// its cost at the server does not grow with the number of names. This file has the protocol, and the sending side that a
// Feed and a Relay share.
//
//  1. The subscriber divides its names into buckets, and sends the fingerprint of each (Ask.Sums).
//  2. If buckets differ, the server replies with their numbers and the size of the copy.
//  3. The subscriber answers each Progress of FullLoading by asking for the next chunk (Ask.More). A chunk is such a Progress,
//     and ordinary events with the Seq of the subscription. Heartbeats and lookups overtake these; see session_transfer.go.
//  4. The last chunk is small, and ends with FullCurrent. The subscriber then deletes those names of the differing buckets that
//     were not sent. Later changes come in chunks too, and heartbeats confirm the copy in between.

// FullState is the state of a full copy, or the reason why there is no copy. The values are part of the wire protocol and the HTTP
// API.
type FullState string

const (
	FullCurrent FullState = "current" // the copy is complete, and changes are pushed to it
	FullLoading FullState = "loading" // names are being transferred
	FullWaiting FullState = "waiting" // no server keeps the copy current at the moment
	FullAgain   FullState = "again"   // the server has ended the subscription, and the subscriber should ask again later

	FullOff       FullState = "off"        // full copies are disabled in the agent's configuration
	FullNames     FullState = "names"      // the datacenter has too many names for client agents
	FullPushes    FullState = "pushes"     // the datacenter has too many changes for its number of client agents
	FullMemory    FullState = "memory"     // the copy does not fit into the agent's budget
	FullToken     FullState = "token"      // the server refuses the token
	FullOldServer FullState = "old_server" // never reported; it remains as a label of the metric
	FullNoRelay   FullState = "relay"      // the relaying server has no copy
)

// FullStates returns the states that a mirror reports.
func FullStates() []FullState {
	return []FullState{
		FullCurrent, FullLoading, FullWaiting, FullOff, FullNames, FullPushes, FullMemory, FullToken, FullOldServer, FullNoRelay,
	}
}

// Refusal reports whether s means that the agent cannot have a full copy, as opposed to having one or waiting for one.
func (s FullState) Refusal() bool {
	return s != FullCurrent && s != FullLoading && s != FullWaiting && s != FullAgain
}

// Progress tells a subscriber the state of its full copy. A refused subscription stays open, and the server sends FullAgain once it
// can serve the copy, so subscribers need not poll.
type Progress struct {
	State  FullState
	Bytes  int    `cbor:",omitempty"` // in the first reply: the estimated memory of the whole copy
	Differ []byte `cbor:",omitempty"` // in the first reply: the buckets whose names follow
}

const (
	// fullBuckets is the number of hash buckets into which a full copy's names are divided. The buckets' fingerprints total 2 KB.
	fullBuckets = 256
	// chunkWeight is the size of one chunk of a full copy, in bytes of estimated memory. A chunk is about a third as large on the
	// wire.
	chunkWeight = 128 << 10
	// lastChunkWeight limits the chunk that makes a copy current, because heartbeats wait for it. It takes about a quarter of a second
	// at 512 kbit/s.
	lastChunkWeight = 32 << 10
)

func fullSubject() Subject { return Subject{Kind: KindFull} }

// inFull reports whether a full copy includes data of kind k. Addresses are omitted because they are derived from nodes and
// services. Intentions are omitted because they are not DNS names and need a separate permission.
func (k Kind) inFull() bool {
	return k == KindService || k == KindNode || k == KindEndpoints || k == KindOwner
}

// digest holds the bucket, fingerprint and estimated size of one name in a full copy.
type digest struct {
	bucket byte
	sum    uint64
	weight int
}

// digestOf returns the digest of a name's content at position t. The fingerprint includes the cluster and epoch, because
// Service.sum is unique only within one cluster and epoch.
func digestOf(s Subject, c content, t Position) digest {
	v := value{content: c}
	hash, instances := s.hash(), c.service.sum()
	var rest []changefeed.Change
	switch {
	case instances == 0:
		rest = v.changes()
	case c.service.Rules != nil:
		rest = append(rest, c.service.rulesChange())
	}
	_, saved := ToStored(s, rest) // hash the on-disk form, which is the same after a restart
	b, err := json.Marshal(saved)
	if err != nil {
		instances = rand.Uint64() // never matches, so the name is resent in each session
	}
	for _, n := range [...]uint64{hash, instances, t.Epoch} {
		b = binary.BigEndian.AppendUint64(b, n)
	}
	sum := sha256.Sum256(append(b, t.Cluster...))
	return digest{byte(hash), binary.BigEndian.Uint64(sum[:]), v.weight()}
}

// survey lists, by bucket, the names and fingerprints that a subscriber's full copy should have.
type survey struct {
	sums     [fullBuckets]uint64
	subjects [fullBuckets][]Subject
	bytes    int
}

func (v *survey) add(s Subject, d digest) {
	v.sums[d.bucket] += d.sum
	v.subjects[d.bucket] = append(v.subjects[d.bucket], s)
	v.bytes += d.weight
}

// fullSender is the server's side of a subscription of KindFull. The lock of its Feed or Mirror guards it.
type fullSender struct {
	unsent map[Subject]*content // maps each possibly changed name to the subscriber's version, or to nil if unknown
	notice *Progress            // to be sent before anything else
	sent   FullState            // the state that the subscriber has
	paused bool                 // nothing is sent until the subscriber sends Ask.More
}

// note records that a subject has changed from old to now.
func (s *fullSender) note(subject Subject, old *content, now content) {
	had, known := s.unsent[subject]
	switch {
	case !known && s.unsent == nil:
		s.unsent = map[Subject]*content{subject: old}
	case !known:
		s.unsent[subject] = old
	case had != nil && *had == now: // names that come and go must not pile up for a slow subscriber
		delete(s.unsent, subject)
	}
}

// begin finds the buckets in which the subscriber's copy differs, and queues the first reply. sums holds the subscriber's
// fingerprint of each bucket, and the survey v holds the server's. A bucket with a change in s.unsent always counts as different,
// because the survey may have missed that change.
func (s *fullSender) begin(sums []uint64, v *survey) {
	var differs [fullBuckets]bool
	unsent := map[Subject]*content{}
	for subject := range s.unsent {
		unsent[subject], differs[byte(subject.hash())] = nil, true
	}
	p := &Progress{State: FullLoading, Bytes: v.bytes}
	for b, sum := range v.sums {
		var theirs uint64
		if b < len(sums) {
			theirs = sums[b]
		}
		if !differs[b] && sum == theirs {
			continue
		}
		p.Differ = append(p.Differ, byte(b))
		for _, subject := range v.subjects[b] {
			unsent[subject] = nil
		}
	}
	s.unsent, s.paused = unsent, len(p.Differ) > 0
	if s.paused {
		s.notice = p
	}
}

// stop queues a refusal or FullWaiting. Nothing else is sent afterwards.
func (s *fullSender) stop(why FullState) {
	s.unsent, s.notice, s.paused = nil, &Progress{State: why}, true
}

// chunk returns the next events of a full copy, and their Progress. p is nil if there is nothing to send. busy tells that the previous
// chunk is still being sent. update returns the events for one name.
func (s *fullSender) chunk(busy bool, update func(Subject, *content) []Event) (events []Event, p *Progress) {
	if s.notice != nil {
		p, s.notice, s.sent = s.notice, nil, s.notice.State
		return nil, p
	}
	if s.paused || busy {
		return nil, nil
	}
	weight := 0
	for subject, old := range s.unsent {
		if weight >= chunkWeight {
			s.paused, s.sent = true, FullLoading
			return events, &Progress{State: FullLoading}
		}
		delete(s.unsent, subject)
		for _, e := range update(subject, old) {
			events = append(events, e)
			weight += sizeEntry
			for _, c := range e.Changes {
				weight += weigh(c)
			}
		}
	}
	s.unsent = nil
	if weight > lastChunkWeight {
		s.sent = FullLoading
		return events, &Progress{State: FullLoading}
	}
	if len(events) == 0 && s.sent == FullCurrent {
		return nil, nil // the subscriber may not read what has changed
	}
	s.sent = FullCurrent
	return events, &Progress{State: FullCurrent}
}

// fullUpdate returns the event that updates one name in a subscriber's full copy, or false if no event is needed. now is the
// current content. old is the subscriber's content, or nil if unknown. If old is nil, a deletion needs no event, because the
// subscriber deletes the names that were not sent.
func fullUpdate(s Subject, old *content, now content) (Event, bool) {
	e := Event{Subject: s}
	switch {
	case old == nil && now == content{}, old != nil && *old == now:
		return e, false
	case old != nil && old.service != nil && now.service != nil:
		e.Changes = difference(old.service, now.service)
		if len(e.Changes) <= len(now.service.Instances) {
			return e, len(e.Changes) > 0
		}
	}
	v := value{content: now}
	e.Reset, e.Changes = true, v.changes()
	return e, true
}
