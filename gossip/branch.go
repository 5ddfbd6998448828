package gossip

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/memberlist"
)

const (
	// maxBranchMembers is how many names a branch may have used within reconnectTimeout.
	maxBranchMembers = 64
	// maxBranchStreams is how many stream messages are read from a branch at once.
	maxBranchStreams = 16
	// maxSerfState is the largest accepted size of serf's part of a state exchange. Decoding multiplies that size.
	maxSerfState = 1 << 20
)

// branchFilter is a hub's allow-list for the gossip with one branch. It decodes each message from the branch and re-encodes it, so
// that no member can decode anything from the message that the filter has not seen. It drops compressed messages, which no agent sends.
type branchFilter struct {
	*Border
	datacenter string
	reading    chan struct{} // semaphore for maxBranchStreams

	mu        sync.Mutex
	names     map[string]time.Time // when the branch last spoke of each of its members
	probes    [maxBranchProbes]openProbe
	lastProbe uint32

	challenged      map[string]bool // the members that were challenged in the current period
	challengedSince time.Time
}

// exportPacket returns the messages of a packet that may go to the branch. Queries, their responses and relays can contain gossip
// keys, so they are omitted.
func (f *branchFilter) exportPacket(packet []byte) []byte {
	var out [][]byte
	for _, msg := range splitPacket(packet) {
		switch msg[0] {
		case wirePing:
			if ping := f.exportPing(msg); ping != nil {
				out = append(out, ping)
			}
		case wireIndirectPing: // A branch's word on another member does not count, so this server probes in its place.
			f.send(f.pool.Advertised(), msg)
		case wireAck, wireNack, wireSuspect, wireAlive, wireDead:
			out = append(out, msg)
		case wireUser:
			if isOpenBroadcast(msg) {
				out = append(out, msg)
			}
		}
	}
	return joinPacket(out)
}

// isOpenBroadcast reports whether msg is a broadcast of serf that a branch may read.
func isOpenBroadcast(msg []byte) bool {
	return msg[0] == wireUser && (msg[1] == msgLeave || msg[1] == msgJoin || msg[1] == msgUserEvent)
}

// exportsStream reports whether a stream message may be sent to a branch.
func exportsStream(msg []byte) bool {
	return len(msg) > 0 && slices.Contains([]byte{wirePing, wireAck, wirePushPull, wireError}, msg[0])
}

// importPacket returns the accepted part of a packet from the branch. Only the first message may be a probe, as in memberlist's own
// packets, so that one packet cannot cause many answers.
func (f *branchFilter) importPacket(from Neighbor, packet []byte) []byte {
	var out [][]byte
	for i, msg := range splitPacket(packet) {
		var clean []byte
		switch kind := msg[0]; {
		case i == 0 && (kind == wirePing || kind == wireIndirectPing):
			clean = f.importPing(from, msg)
		case kind == wireAck:
			f.returnAck(msg)
		case kind == wireAlive:
			clean = f.importAlive(msg)
		case kind == wireSuspect, kind == wireDead:
			clean = f.importSuspect(msg)
		case kind == wireUser && (msg[1] == msgLeave || msg[1] == msgJoin):
			clean = f.importIntent(msg[1:])
		}
		if clean != nil {
			out = append(out, clean)
		}
	}
	return joinPacket(out)
}

// importStream returns the accepted part of a stream message from the branch, or nil.
func (f *branchFilter) importStream(from Neighbor, msg []byte) []byte {
	var ack ackMessage
	switch {
	case msg[0] == wirePing:
		return f.importPing(from, msg)
	case msg[0] == wireAck && decode(msg[1:], &ack): // It can answer only the probe on the same stream.
		return pack(wireAck, ackMessage{SeqNo: ack.SeqNo})
	case msg[0] == wirePushPull:
		return f.importState(msg[1:])
	}
	return nil
}

func (f *branchFilter) importAlive(msg []byte) []byte {
	var n nodeMessage
	if !decode(msg[1:], &n) || !f.admits(n.Node, n) {
		return nil
	}
	n.Name, n.State = "", 0
	return pack(wireAlive, n)
}

func (f *branchFilter) importSuspect(msg []byte) []byte {
	var s suspectMessage
	switch {
	case !decode(msg[1:], &s) || !f.owns(s.From):
		return nil
	case f.owns(s.Node):
		return pack(msg[0], s)
	}
	f.challenge(s.Node, s.Incarnation)
	return nil
}

// importIntent filters a serf join or leave message. It clears the prune flag of a leave message.
//
// A leave of a member outside the branch goes to that member alone. Its refutation corrects a branch that has applied a leave from
// before the member's restart; see leaving.go.
func (f *branchFilter) importIntent(msg []byte) []byte {
	var in intent
	if !decode(msg[1:], &in) {
		return nil
	}
	in.LTime = min(in.LTime, f.latestTimes().members)
	clean := append([]byte{wireUser}, pack(msg[0], in)...)
	if f.reserve(in.Node) {
		return clean
	}
	if msg[0] == msgLeave {
		f.tellAlone(in.Node, clean)
	}
	return nil
}

// importState reduces a state exchange to the branch's own members.
func (f *branchFilter) importState(body []byte) []byte {
	dec := codec.NewDecoderBytes(body, &codec.MsgpackHandle{})
	var in stateHeader
	if dec.Decode(&in) != nil || in.Nodes > f.pool.cfg.MaxMembers {
		return nil
	}
	var nodes [][]byte
	for range in.Nodes {
		var n nodeMessage
		if dec.Decode(&n) != nil {
			return nil
		}
		n.Node = ""
		switch {
		case len(nodes) < maxBranchMembers && f.admits(n.Name, n):
			nodes = append(nodes, pack(0, n)[1:]) // A node has no type byte.
		case !f.owns(n.Name) && (n.State != memberlist.StateAlive || f.hasRestarted(n)):
			f.challenge(n.Name, n.Incarnation)
		}
	}
	state := f.importSerfState(body[dec.NumBytesRead():])
	return slices.Concat(pack(wirePushPull, stateHeader{len(nodes), len(state), in.Join}), slices.Concat(nodes...), state)
}

// importSerfState filters serf's part of a state exchange.
// It drops the events but keeps the event clock, because a branch whose clock is ahead would ignore the pool's events.
func (f *branchFilter) importSerfState(msg []byte) []byte {
	var in serfState
	if len(msg) == 0 || len(msg) > maxSerfState || !decode(msg[1:], &in) {
		return nil
	}
	latest := f.latestTimes()
	out := serfState{LTime: min(in.LTime, latest.members), EventLTime: min(in.EventLTime, latest.events)}
	out.StatusLTimes = map[string]uint64{}
	for name, t := range in.StatusLTimes {
		if !f.reserve(name) {
			continue
		}
		out.StatusLTimes[name] = min(t, latest.members)
		if slices.Contains(in.LeftMembers, name) {
			out.LeftMembers = append(out.LeftMembers, name)
		}
	}
	return pack(msgPushPull, out)
}

// admits reports whether n describes a server that the branch may have. Wrong tags must be rejected rather than corrected, because a member
// refutes every message about itself whose tags differ from its own.
func (f *branchFilter) admits(name string, n nodeMessage) bool {
	if !f.owns(name) || !f.compatible(n.Vsn) {
		return false
	}
	tags := decodeTags(n.Meta)
	s, err := ParseServer(Member{Name: name, ID: tags[tagID], Addr: toAddr(n.Addr), Tags: tags})
	switch {
	case err != nil, s.Datacenter != f.datacenter, s.Addr.Addr() != Placeholder(f.datacenter, s.ID):
		return false
	case s.Reach != "", !slices.Contains(s.Via, f.local.Tags["dc"]), slices.ContainsFunc(s.Via, f.deps.IsBranch):
		return false
	case tags[TagChosen] != "", tags[TagReconnect] != "":
		return false
	}
	return !f.deps.UsedOutside(f.datacenter, s.ID) && f.reserve(name)
}

// compatible reports whether a member supports this server's protocol versions. A single incompatible member would make
// memberlist refuse all state exchanges in the pool.
func (f *branchFilter) compatible(v []byte) bool {
	p, d := f.local.ProtocolCur, f.local.DelegateCur
	// v contains the lowest, highest and current version, first of the protocol and then of the delegate.
	speaks := func(versions []byte, own byte) bool {
		return versions[0] <= own && own <= versions[1] && versions[2] == own
	}
	return len(v) == 6 && speaks(v[:3], p) && speaks(v[3:], d)
}

// owns reports whether a member's name belongs to the branch.
func (f *branchFilter) owns(name string) bool {
	return strings.HasSuffix(name, "."+f.datacenter) && ValidName(name) == nil
}

// reserve counts a name towards maxBranchMembers. It returns false if the name does not belong to the branch, or would exceed the limit.
func (f *branchFilter) reserve(name string) bool {
	if !f.owns(name) {
		return false
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	now := time.Now()
	if _, known := f.names[name]; !known {
		maps.DeleteFunc(f.names, func(_ string, last time.Time) bool { return now.Sub(last) > reconnectTimeout })
		if len(f.names) >= maxBranchMembers {
			return false
		}
	}
	f.names[name] = now
	return true
}
