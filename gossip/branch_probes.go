package gossip

import (
	"net/netip"
	"time"

	"github.com/hashicorp/serf/coordinate"
	"github.com/hashicorp/serf/serf"
)

const (
	// maxBranchProbes is how many probes of a branch's servers can wait for their answers.
	maxBranchProbes = 128
	// challengePause is the minimum interval between challenges of one member on behalf of one branch.
	// A refutation worsens the member's health score, and successful probes need time to restore the score.
	challengePause = 5 * time.Second
	// maxDistance is the largest accepted component of a branch's coordinate, in seconds.
	// A prober uses that coordinate to adjust its own.
	maxDistance = 10
)

// openProbe is a probe that a branch has not answered yet.
type openProbe struct {
	seq, sourceSeq uint32
	source         netip.AddrPort
	expires        time.Time
}

// exportPing renumbers a probe and directs the ack to this server.
// An ack contains only an easily guessed number, so a branch that could send acks freely could answer for a dead member.
func (f *branchFilter) exportPing(msg []byte) []byte {
	var in pingMessage
	if !decode(msg[1:], &in) || !f.owns(in.Node) {
		return nil
	}
	source, self := netip.AddrPortFrom(toAddr(in.SourceAddr), in.SourcePort), f.pool.Advertised()
	f.mu.Lock()
	defer f.mu.Unlock()
	f.lastProbe++
	f.probes[f.lastProbe%maxBranchProbes] = openProbe{f.lastProbe, in.SeqNo, source, time.Now().Add(f.pool.cfg.Timers.StreamTimeout)}
	return pack(wirePing, pingMessage{SeqNo: f.lastProbe, Node: in.Node, SourceAddr: self.Addr().AsSlice(), SourcePort: self.Port()})
}

// returnAck sends the answer to an open probe to that probe's source.
func (f *branchFilter) returnAck(msg []byte) {
	var in ackMessage
	if !decode(msg[1:], &in) {
		return
	}
	f.mu.Lock()
	probe := f.probes[in.SeqNo%maxBranchProbes]
	f.probes[in.SeqNo%maxBranchProbes] = openProbe{}
	f.mu.Unlock()
	if probe.seq == in.SeqNo && time.Now().Before(probe.expires) {
		f.send(probe.source, pack(wireAck, ackMessage{probe.sourceSeq, importCoordinate(in.Payload)}))
	}
}

// importCoordinate returns the payload of an ack, or nil if it is not a plausible coordinate.
func importCoordinate(payload []byte) []byte {
	var c coordinate.Coordinate
	if len(payload) == 0 || !decode(payload[1:], &c) || !c.IsValid() || c.Error < 0 {
		return nil
	}
	for _, part := range append([]float64{c.Height, c.Adjustment}, c.Vec...) {
		if part < -maxDistance || part > maxDistance {
			return nil
		}
	}
	return pack(serf.PingVersion, c)
}

// importPing replaces the addresses in a probe: the answer goes to the link's peer, and an indirect probe to the named member.
func (f *branchFilter) importPing(from Neighbor, msg []byte) []byte {
	var in pingMessage
	if !decode(msg[1:], &in) || ValidName(in.Node) != nil {
		return nil
	}
	out := pingMessage{SeqNo: in.SeqNo, Node: in.Node, SourceAddr: from.Addr.Addr().AsSlice(), SourcePort: from.Addr.Port()}
	if msg[0] == wireIndirectPing {
		target, known := f.member(in.Node)
		if !known {
			return nil
		}
		out.Target, out.Port, out.Nack = target.addr.Addr().AsSlice(), target.addr.Port(), in.Nack
	}
	return pack(msg[0], out)
}

// challenge tells a live member, and nobody else, that it is suspected. The member refutes that with a higher incarnation, and only
// such a message corrects a branch that has wrongly declared the member dead.
//
// A member whose incarnation has overflowed could no longer refute anything.
// To prevent that, the incarnation is limited to the Unix time. The limit must keep growing, because one branch could drive a member
// beyond a fixed limit, and so keep the other branches from challenging it.
func (f *branchFilter) challenge(name string, incarnation uint32) {
	if int64(incarnation) <= time.Now().Unix() {
		f.tellAlone(name, pack(wireSuspect, suspectMessage{incarnation, name, f.datacenter}))
	}
}

// tellAlone sends a live member a message about itself, at most once in challengePause.
func (f *branchFilter) tellAlone(name string, msg []byte) {
	if m, _ := f.member(name); m.status == StatusAlive && f.challengeDue(name) {
		f.send(m.addr, msg)
	}
}

func (f *branchFilter) challengeDue(name string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if time.Since(f.challengedSince) >= challengePause {
		f.challenged, f.challengedSince = map[string]bool{}, time.Now()
	}
	due := !f.challenged[name]
	f.challenged[name] = true
	return due
}

// hasRestarted reports whether n describes a run of a member other than its current run. A new run counts its incarnations from 1,
// so the branch may be ignoring it.
func (b *Border) hasRestarted(n nodeMessage) bool {
	m, known := b.member(n.Name)
	return known && m.start != parseStart(decodeTags(n.Meta))
}

// member returns the record of any member, including this server.
func (b *Border) member(name string) (record, bool) {
	p := b.pool
	if name == p.cfg.Name {
		return record{addr: p.Advertised(), start: p.tags.start(), status: StatusAlive}, true
	}
	p.filter.mu.Lock()
	defer p.filter.mu.Unlock()
	if r := p.filter.byName[name]; r != nil {
		return *r, true
	}
	return record{}, false
}
