package daemon

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"slices"
	"time"

	"consul.internal/federation/border"
	"consul.internal/model/trust"
	"consul.internal/rpc/link"
	"consul.internal/rpc/wire"
	"consul.internal/server/backend"
)

func (d *Daemon) inBranch() bool { return d.keeper != nil && d.keeper.State().Self.Site.Branch }

// applySite adds to an enrolled server's configuration what its files cannot choose.
func (d *Daemon) applySite(cfg *backend.Config) {
	if d.keeper == nil {
		return
	}
	cfg.Branches = func() map[string]bool { return d.keeper.State().Branches }
	cfg.NoBranch = func(datacenter string) bool {
		return d.keeper.State().IsNoBranch(datacenter, slices.Contains(d.views.followed.Names(), datacenter))
	}
	cfg.ACL.NewTokens = func() time.Time { return d.keeper.State().NewTokens }
	if d.inBranch() {
		cfg.MeshOff, cfg.ACL.TokenReplication = true, false
		// The password proves to the branch's own servers that a read is for replication. It never leaves the branch.
		cfg.ACL.ReplicationToken = func() string { return d.keeper.State().Ledger.Password() }
	}
}

// newGate returns the server's border gate, or nil if the server is not enrolled.
func (d *Daemon) newGate() *border.Gate {
	if d.keeper == nil {
		return nil
	}
	return &border.Gate{
		Site: d.keeper.State().Self.Site, Ledger: func() *trust.Ledger { return d.keeper.State().Ledger },
		Tokens: d.srv, DNSToken: d.tokens.DNS, ReplicationToken: d.srv.Config.ACL.ReplicationToken,
		Linked: linkedDatacenter, Sender: d.sender, RequireServer: d.mux.RequireServer, WaitIndex: d.store.WaitIndex,
	}
}

// sender is a border.Gate.Sender.
func (d *Daemon) sender(c net.Conn) *trust.Machine {
	var chain []*x509.Certificate
	if t, ok := c.(*tls.Conn); ok {
		chain = t.ConnectionState().PeerCertificates
	} else if l := link.Carrying(c); l != nil && !wire.IsForwarded(c) {
		chain = l.Chain
	}
	if m, err := d.keeper.State().Ledger.Recognize(chain); err == nil {
		return m
	}
	return nil
}

func linkedDatacenter(c net.Conn) string {
	if l := link.Carrying(c); l != nil {
		return l.Peer.Datacenter
	}
	return ""
}

// trustsDatacenter is a steered.Deps.Trusts.
func (d *Daemon) trustsDatacenter(ctx context.Context, datacenter string) (bool, error) {
	if d.srv != nil {
		return d.srv.TrustsDatacenter(datacenter), nil
	}
	return d.pools.ServersTrust(ctx, datacenter)
}
