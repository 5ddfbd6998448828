package enrolops

import (
	"cmp"
	"context"
	"crypto/subtle"
	"time"

	"go.uber.org/zap"

	"consul.internal/agent/identity"
	"consul.internal/internal/fault"
	"consul.internal/internal/shell"
	"consul.internal/model/catalog"
	"consul.internal/model/history"
	"consul.internal/model/trust"
	"consul.internal/rpc"
	"consul.internal/server/backend"
)

// admit records a machine if it is not recorded yet, and creates its missing tokens. The record is the only write that spends an
// invitation, so an invitation cannot be partly spent. A request with a Verdict only concludes a rebuild.
func (s *Ops) admit(ctx context.Context, in *rpc.AdmitRequest) (*rpc.AdmitReply, error) {
	if s.Enrolled() && subtle.ConstantTimeCompare([]byte(in.Token), []byte(s.keeper.State().Ledger.Password())) != 1 {
		return nil, fault.Newf(fault.Unavailable, "the caller is not a server with the newest root")
	}
	id, err := s.begin(ctx)
	if err != nil {
		return nil, err
	}
	defer s.end()
	history.SetAuthor(ctx, history.Author{Via: history.ViaServers})
	m := new(in.Machine)
	if in.Hash != "" {
		if m, err = s.redeem(ctx, id, in); err != nil {
			return nil, err
		}
	}
	if id.Ledger.IsRevoked(m) {
		return nil, trust.ErrRevoked(m)
	}
	if in.Verdict.State != 0 && m.Site == id.Self.Site {
		r := id.Ledger.Rebuild.Conclude(in.Verdict)
		return &rpc.AdmitReply{Verdict: trust.Verdict{Epoch: r.Epoch, State: r.State}}, s.commit(ctx, &trust.Ledger{Rebuild: r})
	}
	secrets := m.Secrets(in.Seed)
	if record := id.Ledger.Machine(m.ID()); record != nil {
		m = record
	} else {
		if in.Hash == "" {
			if id, err = s.revokePredecessor(ctx, id, m); err != nil {
				return nil, err
			}
		}
		m.Accessors, m.Enrolled = secrets.Digests(), trust.Stamp(time.Now())
		m.Epoch = max(m.Epoch, id.Ledger.EpochOf(m.Site))
		if err := s.record(ctx, id, m); err != nil {
			return nil, err
		}
	}
	if secrets.Digests() != m.Accessors {
		return nil, fault.Newf(fault.Denied, "machine %s has sent another seed for its tokens than the one it enrolled with", m.Name)
	}
	if err := s.raiseKeys(ctx, id, m, in.Keys); err != nil {
		return nil, err
	}
	out := &rpc.AdmitReply{Machine: *m, Primary: s.Primary()}
	if m.Site == id.Self.Site {
		out.Primary = s.ConfiguredPrimary() // a promotion applies only to servers whose files name a primary that it overrides
	}
	out.Secrets, err = s.createTokens(ctx, id, m, secrets)
	return out, err
}

// redeem returns the record that a new machine receives for an invitation. A machine that repeats its enrolment gets its earlier record.
func (s *Ops) redeem(ctx context.Context, id *identity.State, in *rpc.AdmitRequest) (*trust.Machine, error) {
	i, name := &trust.Invitation{Hash: in.Hash}, in.Machine.Name
	for m := range id.Ledger.Machines() {
		if m.Key == in.Machine.Key && (m.Invitation == i.ID() || m.Site == id.Self.Site) {
			return m, checkRepetition(m, i, name)
		}
	}
	if stored := s.invitation(i.ID()); stored != nil && stored.Hash == in.Hash && stored.IssuedBy == id.Self.Site.ID {
		i = stored
	}
	usage := id.Ledger.UsagesOf(i)[i.ID()]
	if err := i.Refusal(usage, time.Now()); err != nil {
		return nil, s.noteRefusal(ctx, id, i, usage, err)
	}
	if err := cmp.Or(trust.CheckName(name), s.checkSite(id, i)); err != nil {
		return nil, err
	}
	m := &trust.Machine{Name: name, Site: i.Site, Server: i.Role != trust.Client, Key: in.Machine.Key, Invitation: i.ID(), Services: i.Services}
	m.Epoch = id.Ledger.EpochOf(m.Site)
	_, inCatalog := s.Store.State().Node(name)
	switch {
	case i.Node != "" && i.Node != name:
		return nil, fault.Newf(fault.Denied, "invitation %s is only for the node %s: enrol with -node=%[2]s", i.ID(), i.Node)
	case i.Node == "" && !i.Role.FoundsSite() && inCatalog && !s.recordedNames(id, false)[catalog.Fold(name)]:
		return nil, fault.Newf(fault.Conflict, `the catalog has a node %s that is not enrolled: choose another name with -node, `+
			`or create the invitation with "consul invite -node=%s"`, name, shell.Word(name))
	}
	return m, nil
}

func checkRepetition(m *trust.Machine, i *trust.Invitation, name string) error {
	if m.Revoked.IsZero() && (m.Name != name || m.Invitation != i.ID()) {
		return fault.Newf(fault.Conflict, `this machine has begun to enrol as %s with invitation %s: repeat that, or run %s`,
			m.Name, m.Invitation, freeingName(m))
	}
	return nil
}

// freeingName returns the quoted command that frees the name of a machine that was not stolen.
func freeingName(m *trust.Machine) string {
	if m.Server {
		return `"consul revoke ` + shell.Args(m.Name) + `"`
	}
	return `"consul revoke -keep-invitation ` + shell.Args(m.Name) + `"`
}

func errNameTaken(holder *trust.Machine) error {
	theft := ""
	if !holder.Server {
		theft = ". If it was stolen, leave out -keep-invitation, so that its invitation is cancelled"
	}
	return fault.Newf(fault.Conflict, "the name %s belongs to an enrolled machine: choose another with -node, "+
		"or, if that machine is gone for good, run %s%s", holder.Name, freeingName(holder), theft)
}

// revokePredecessor frees the name of a client agent that was enrolled after the snapshot of a rebuild. The machine that holds
// the name in the snapshot must have been revoked before that enrolment. revokePredecessor returns the resulting state.
func (s *Ops) revokePredecessor(ctx context.Context, id *identity.State, m *trust.Machine) (*identity.State, error) {
	epoch := id.Ledger.EpochOf(m.Site)
	earlier := backend.Keep(id.Ledger.Named(m.Site, m.Name), func(o *trust.Machine) bool { return o.Epoch < epoch })
	if m.Server || len(earlier) == 0 {
		return id, nil
	}
	if err := s.commit(ctx, trust.Revoking(earlier, time.Now())); err != nil {
		return nil, err
	}
	s.Log.Warn("revoked a machine of the snapshot, because one that was enrolled later has its name", zap.String("node", m.Name))
	return s.keeper.State(), s.deleteRevokedTokens(ctx) // before the successor gets tokens for the same node
}

func (s *Ops) record(ctx context.Context, id *identity.State, m *trust.Machine) error {
	if holders := id.Ledger.Named(m.Site, m.Name); len(holders) > 0 {
		return errNameTaken(holders[0])
	}
	if err := cmp.Or(m.Validate(), id.Ledger.CheckRoom(m)); err != nil {
		return err
	}
	if err := s.commitRecord(ctx, m); err != nil {
		return err
	}
	if m.Site != id.Self.Site { // the name may have been forgotten, and the new server joins at once
		_ = s.pools.ReadmitDatacenter(m.Site.Datacenter) // only saving can fail
	}
	s.Log.Info("enrolled a machine", zap.String("node", m.Name), zap.String("datacenter", m.Site.Datacenter),
		zap.Bool("server", m.Server), zap.String("invitation", m.Invitation))
	return nil
}
