package rpc

// Streaming operations that save and restore snapshots of the servers' entire state.
var (
	// SnapshotSave receives one request and sends an archive in pieces.
	SnapshotSave = StreamMethod[SnapshotRequest, SnapshotPiece]{Name: "Snapshot.Save"}
	// SnapshotRestore receives one request, then an archive in pieces. It sends one empty piece
	// when the state is restored.
	SnapshotRestore = StreamMethod[SnapshotRequest, SnapshotPiece]{Name: "Snapshot.Restore"}
)

// SnapshotRequest starts a save or restore. During a restore further requests carry the pieces
// of the archive.
type SnapshotRequest struct {
	Target
	Stale bool // any server may save its own state
	SnapshotPiece
}

// SnapshotPiece is one chunk of a snapshot archive.
type SnapshotPiece struct {
	ReadMeta        // set only in the first piece of a save
	Data     []byte // at most SnapshotPieceSize
	End      bool   // this is the last piece
}

// SnapshotPieceSize is the maximum size of SnapshotPiece.Data, well below the message size limit.
const SnapshotPieceSize = 256 << 10
