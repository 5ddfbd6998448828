package rpc

import (
	"time"

	"consul.internal/model/trust"
)

// The operations of enrolment. Invitations and machines are listed by ObjectList.
var (
	EnrolInvite      = Method[InviteRequest, InviteReply]{Name: "Enrol.Invite", Where: ByHandler}
	EnrolCancel      = Method[CancelInvitationRequest, Empty]{Name: "Enrol.Cancel", Idempotent: true}
	EnrolRevoke      = Method[RevokeRequest, RevokeReply]{Name: "Enrol.Revoke", Idempotent: true}
	EnrolReplaceRoot = Method[ReplaceRootRequest, ReplaceRootReply]{Name: "Enrol.ReplaceRoot", Where: InPrimary, Takes: 2 * time.Second}
	EnrolOutlook     = Method[EnrolOutlookRequest, trust.Outlook]{Name: "Enrol.Outlook", Idempotent: true}
	// EnrolAdmit is called by servers only.
	EnrolAdmit = Method[AdmitRequest, AdmitReply]{Name: "Enrol.Admit", Idempotent: true, Takes: 3 * time.Second}
	// EnrolWatch needs no token, because the caller's token may be missing.
	EnrolWatch = Method[EnrolWatchRequest, EnrolWatchReply]{Name: "Enrol.Watch", Idempotent: true}
)

// InviteRequest creates an invitation. Zero values mean one client agent within an hour.
type InviteRequest struct {
	Target
	ForwardFlag
	Role      trust.Role
	Site      string // the name of the new datacenter or branch
	Node      string // see trust.Invitation
	Services  []string
	Uses      int
	TTL       time.Duration
	Addresses []string // replace the addresses of the servers, for example behind NAT
}

// InviteReply contains the only copy of the invitation's secret.
type InviteReply struct {
	ID, Code   string
	Servers    []string // the addresses in Code
	Invitation trust.Invitation
}

type CancelInvitationRequest struct {
	Target
	ID string
}

// RevokeRequest identifies either a machine of the target datacenter, or another site, or client agents.
type RevokeRequest struct {
	Target
	Node, Site string
	// KeepInvitationOf lists client agents to revoke without cancelling their invitations.
	KeepInvitationOf []string `cbor:",omitempty"`
}

// RevokeReply says what a revocation has done, and what it cannot do.
type RevokeReply struct {
	Machines  []string
	Cancelled []string // IDs of invitations
	Warnings  []string
}

// EnrolOutlookRequest asks the leader whether further client agents can enrol.
type EnrolOutlookRequest struct{ Target }

type ReplaceRootRequest struct {
	Target
	ForwardFlag
	Tokens bool // replace the tokens of machines even if no server was revoked
}

// ReplaceRootReply contains the KeyID of the new root, and the time at which the former root retires.
type ReplaceRootReply struct {
	Root     string
	Retires  time.Time
	Tokens   bool // the tokens of machines are replaced too
	Warnings []string
}

// AdmitRequest makes the leader record a machine and create its missing tokens. Its token is trust.Ledger.Password.
type AdmitRequest struct {
	Target
	Machine trust.Machine // of a new machine, only Name and Key count
	Seed    []byte
	Hash    string // of the invitation's secret; empty for a machine that is enrolled already
	// Fetches is always set, because release 0.8.0 otherwise goes back to derived secrets. Delete this when 0.8.0 is no longer supported.
	Fetches bool
	Keys    trust.KeyReport // of a client agent, if they are ahead of the calling server's keys
	Verdict trust.Verdict   // the calling server's proposal for a pending rebuild
}

type AdmitReply struct {
	Machine trust.Machine
	Primary string
	Secrets trust.Tokens  // of the machine's tokens that this datacenter writes
	Verdict trust.Verdict // the outcome of the request's proposal
}

// EnrolWatchRequest waits until a non-zero field of Version is outdated, or until one of the tokens is missing or has a different secret.
type EnrolWatchRequest struct {
	ReadOptions
	Version   trust.Version
	Accessors trust.Tokens
	Digests   trust.Tokens // of the secrets; empty if they are the derived ones
}

// EnrolWatchReply is the reply of EnrolWatch. Neither flag is set if the wait timed out.
type EnrolWatchReply struct {
	ReadMeta
	Outdated, LacksToken bool
}
