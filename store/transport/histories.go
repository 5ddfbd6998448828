package transport

import (
	"io"

	"github.com/hashicorp/raft"
)

// A follower must know its leader's history before it stores anything, and cannot rely on a call back to that leader. The lineage
// therefore travels in raft's own messages, in the field Leader. raft has replaced that field with RPCHeader.Addr, and ignores it
// when Addr is set.
//
// Heartbeats and pipelines carry no lineage. raft opens a pipeline only after a single call has succeeded.

// Histories keeps a leader from replacing the data of a server that holds another history; see docs/internals/old-disks.md.
type Histories interface {
	// Lineage describes this leader's log for a message whose entries follow the index previous.
	Lineage(previous uint64) []byte
	// CheckEntries and CheckSnapshot return an error if a leader's message belongs to another history. lineage is what that leader's
	// Lineage has returned, or nil.
	CheckEntries(in *raft.AppendEntriesRequest, lineage []byte) error
	CheckSnapshot(in *raft.InstallSnapshotRequest, lineage []byte) error
	// CheckHeartbeat and CheckSender return an error if the sender of a heartbeat, or of any other message, may hold another history.
	CheckHeartbeat(in *raft.AppendEntriesRequest) error
	CheckSender(header raft.RPCHeader) error
	// AwaitStart returns when a starting server may ask for votes.
	AwaitStart()
	// Installing is called before raft gets a snapshot, and done after that has succeeded or failed.
	Installing() (done func())
	// Installed is called when raft has installed a snapshot, before it gets the next entries.
	Installed(in *raft.InstallSnapshotRequest, lineage []byte)
}

func isHeartbeat(in *raft.AppendEntriesRequest) bool {
	return in.PrevLogEntry == 0 && len(in.Entries) == 0
}

// withLineage returns the request to send for a single call.
func (d *Guard) withLineage(in *raft.AppendEntriesRequest) *raft.AppendEntriesRequest {
	if isHeartbeat(in) {
		return in
	}
	out := *in
	//lint:ignore SA1019 raft no longer reads this field, so it can carry the lineage
	out.Leader = d.cfg.Histories.Lineage(in.PrevLogEntry)
	return &out
}

// lineageIn returns the field Leader of a message, unless it only repeats the address.
func lineageIn(header raft.RPCHeader, leader []byte) []byte {
	if string(leader) == string(header.Addr) {
		return nil
	}
	return leader
}

func (d *Guard) checkHistory(message any) error {
	switch in := message.(type) {
	case *raft.AppendEntriesRequest:
		if isHeartbeat(in) {
			return d.cfg.Histories.CheckHeartbeat(in)
		}
		//lint:ignore SA1019 see withLineage
		return d.cfg.Histories.CheckEntries(in, lineageIn(in.RPCHeader, in.Leader))
	case *raft.InstallSnapshotRequest:
		return d.cfg.Histories.CheckSnapshot(in, lineageIn(in.RPCHeader, in.Leader))
	case raft.WithRPCHeader:
		return d.cfg.Histories.CheckSender(in.GetRPCHeader())
	}
	return nil
}

// RefuseUntil answers all messages with err until done is closed. It serves a Guard that is not open yet, so that no leader waits for it.
func (d *Guard) RefuseUntil(done <-chan struct{}, err error) {
	for {
		select {
		case call := <-d.Transport.Consumer():
			d.refuse(call, err)
		case <-done:
			return
		}
	}
}

// refuse answers a message with an error. It reads a snapshot to its end first, because the sender reads no answer before that.
func (d *Guard) refuse(call raft.RPC, err error) {
	drain := func() {
		_, _ = io.Copy(io.Discard, call.Reader) // a broken connection needs no answer
		respondError(call, err)
	}
	if call.Reader == nil || !d.cfg.Run(drain) {
		respondError(call, err)
	}
}

// install passes a snapshot to raft, and waits for the result. raft handles no other message meanwhile.
func (d *Guard) install(call raft.RPC, in *raft.InstallSnapshotRequest) {
	done := d.cfg.Histories.Installing()
	defer done()
	answer := make(chan raft.RPCResponse, 1)
	d.Deliver(raft.RPC{Command: in, Reader: call.Reader, RespChan: answer})
	select {
	case r := <-answer:
		if out, ok := r.Response.(*raft.InstallSnapshotResponse); ok && out.Success {
			d.cfg.Histories.Installed(in, lineageIn(in.RPCHeader, in.Leader))
		}
		call.Respond(r.Response, r.Error)
	case <-d.closed:
		respondError(call, raft.ErrTransportShutdown)
	}
}
