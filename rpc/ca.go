package rpc

import (
	"time"

	"consul.internal/model/ca"
)

// Operations on the mesh's certificate authority. Some may block on Vault or RSA key generation.
var (
	CARoots     = Method[CARootsRequest, CARootsReply]{Name: "CA.Roots", Idempotent: true}
	CASign      = Method[CASignRequest, CASignReply]{Name: "CA.Sign", Idempotent: true, Takes: 3 * time.Second}
	CAConfigGet = Method[ReadOptions, CAConfigReply]{Name: "CA.ConfigGet", Idempotent: true}
	CAConfigSet = Method[CAConfigRequest, Empty]{Name: "CA.ConfigSet", Takes: 45 * time.Second}
	CASecondary = Method[CASecondaryRequest, CASecondaryReply]{Name: "CA.Secondary", Idempotent: true, Takes: 3 * time.Second}
	CAForget    = Method[ForgetDatacenterRequest, CAForgetReply]{Name: "CA.Forget", Idempotent: true}
	CAStatus    = Method[Target, ca.ServerStatus]{Name: "CA.Status", Idempotent: true}

	// CADropRoots is CAConfigSet with a rotation that removes all former roots. It is a separate operation so that an earlier
	// release refuses it; such a release would ignore a new field.
	CADropRoots = Method[CAConfigRequest, Empty]{Name: "CA.DropRoots", Takes: CAConfigSet.Takes}
)

// CARootsRequest asks for the mesh's trusted root certificates.
type CARootsRequest struct {
	ReadOptions
	// Create initializes the CA if it does not exist. Otherwise a missing CA yields an empty reply.
	Create bool
}

// CARootsReply carries the trusted root certificates and the server's current time.
type CARootsReply struct {
	ReadMeta
	Roots ca.Roots
	Now   time.Time // the server's clock
	// Rotated is the result of ca.State.Rotated. It distinguishes a CA that has dropped its former roots from a new CA.
	Rotated bool `cbor:",omitempty"`
}

// CASignRequest asks for a leaf certificate.
type CASignRequest struct {
	Target
	CSR        string    // PEM
	Proof      *ca.Proof // optional; allows renewal while the cluster has no leader
	RootsIndex uint64    // index of the agent's roots; a follower with older roots defers to the leader
	Now        time.Time // the agent's clock
}

// CASignReply carries the signed leaf certificate and the current roots.
type CASignReply struct {
	Chain string // PEM; empty if the skew between the agent's and server's clocks is too large
	Roots ca.Roots
	Now   time.Time // the server's clock
}

// CAConfigRequest replaces the CA configuration.
type CAConfigRequest struct {
	Target
	Config ca.Config
}

// CAConfigReply carries the CA configuration with secrets redacted.
type CAConfigReply struct {
	ReadMeta
	Config ca.Config
}

// CASecondaryRequest reports a secondary datacenter's signing root to the primary.
type CASecondaryRequest struct {
	Target
	Name    string // name of the secondary datacenter
	RootID  string // root that signed its intermediate; "" if it has none
	LeafTTL time.Duration
	CSR     string // optional; asks for a new intermediate
}

// CASecondaryReply carries the primary datacenter's roots and, if requested, a new intermediate.
type CASecondaryReply struct {
	Cert  string
	Roots ca.Roots
	// CrossSigning reports that a new intermediate is allowed to cross-sign a root. Intermediates issued by release 0.2.0 are not.
	CrossSigning bool `cbor:",omitempty"`
}

// CAForgetReply reports whether the datacenter had an intermediate.
type CAForgetReply struct{ Known bool }
