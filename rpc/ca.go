package rpc

import (
	"time"

	"consul.internal/mesh/ca"
)

// Operations of the mesh's certificate authority. They may wait for Vault, or for an RSA key.
var (
	CARoots     = Method[CARootsRequest, CARootsReply]{Name: "CA.Roots", Idempotent: true}
	CASign      = Method[CASignRequest, CASignReply]{Name: "CA.Sign", Idempotent: true, Takes: 3 * time.Second}
	CAConfigGet = Method[ReadOptions, CAConfigReply]{Name: "CA.ConfigGet", Idempotent: true}
	CAConfigSet = Method[CAConfigRequest, Empty]{Name: "CA.ConfigSet", Takes: 45 * time.Second}
	CASecondary = Method[CASecondaryRequest, CASecondaryReply]{Name: "CA.Secondary", Idempotent: true, Takes: 3 * time.Second}
	CAForget    = Method[ForgetDatacenterRequest, CAForgetReply]{Name: "CA.Forget", Idempotent: true}
	CAStatus    = Method[Target, ca.ServerStatus]{Name: "CA.Status", Idempotent: true}
)

// CARootsRequest asks for the roots.
type CARootsRequest struct {
	ReadOptions
	// Create creates the authority if it does not exist. Without it, a missing one gives an empty reply.
	Create bool
}

// CARootsReply has the roots.
type CARootsReply struct {
	ReadMeta
	Roots ca.Roots
	Now   time.Time // the server's clock
}

// CASignRequest asks for a leaf certificate.
type CASignRequest struct {
	Target
	CSR        string    // PEM
	Proof      *ca.Proof // optional; lets a server without a leader sign
	RootsIndex uint64    // of the agent's roots; a follower with older ones leaves the request to the leader
	Now        time.Time // the agent's clock
}

// CASignReply has a leaf certificate.
type CASignReply struct {
	Chain string // PEM; empty if the clocks of agent and server differ too much
	Roots ca.Roots
	Now   time.Time // the server's clock
}

// CAConfigRequest replaces the configuration.
type CAConfigRequest struct {
	Target
	Config ca.Config
}

// CAConfigReply has the configuration without its secrets.
type CAConfigReply struct {
	ReadMeta
	Config ca.Config
}

// CASecondaryRequest reports a secondary datacenter's signing root to the primary.
type CASecondaryRequest struct {
	Target
	Name    string // of the secondary datacenter
	RootID  string // root that signed its intermediate; "" if it has none
	LeafTTL time.Duration
	CSR     string // optional; asks for a new intermediate
}

// CASecondaryReply has the primary datacenter's roots, and the intermediate if one was asked for.
type CASecondaryReply struct {
	Cert  string
	Roots ca.Roots
}

// CAForgetReply reports whether the datacenter had an intermediate.
type CAForgetReply struct{ Known bool }
