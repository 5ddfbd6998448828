package setup

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"consul.internal/agent/identity"
	"consul.internal/internal/durable"
	"consul.internal/model/trust"
	"consul.internal/rpc/link"
)

// restore sets up the first server of a site that has lost all its servers. The agent restores the archive when it starts.
func (r *initRun) restore(ctx context.Context) error {
	if err := r.checkNew(); err != nil {
		return err
	}
	archive, err := os.Open(r.archive)
	if err != nil {
		return err
	}
	defer archive.Close()
	backup, taken, err := identity.ReadBackup(archive)
	if err != nil {
		return fmt.Errorf("could not read the snapshot %s: %w", r.archive, err)
	}
	e, err := identity.Recover(ctx, identity.Recovery{
		Backup: backup, Name: r.node, Primary: r.primary, Join: r.join, Force: r.force, Dial: dialServer, DialHub: link.DialServer,
		Warn: func(text string) { r.Say("Warning: %s", text) },
	})
	if err != nil {
		return err
	}
	if _, err := archive.Seek(0, io.SeekStart); err != nil {
		return err
	}
	if err := r.saveProgress(progress{}); err != nil {
		return err
	}
	if err := r.clearData(ctx); err != nil {
		return err
	}
	copied := filepath.Join(r.dataDir, "restore.snap")
	if err := durable.WriteAs(copied, archive, durable.FileMode, r.uid, r.gid); err != nil {
		return err
	}
	if err := r.install(e, fmt.Sprintf("\n# Delete this key and its file once the server runs.\nrestore = %q\n", copied)); err != nil {
		return err
	}
	r.sayWhatIsTrusted(backup, taken)
	return nil
}

// sayWhatIsTrusted lists the machines that the snapshot trusts, because the snapshot cannot reflect later revocations.
func (r *initRun) sayWhatIsTrusted(b *trust.Backup, taken time.Time) {
	l := b.Merged()
	var clients, sites []string
	for _, m := range l.Clients {
		if !l.IsRevoked(m) {
			clients = append(clients, m.Name)
		}
	}
	for _, site := range l.Sites() {
		if site != b.Site {
			sites = append(sites, site.Datacenter)
		}
	}
	slices.Sort(clients)
	r.Say("All former servers of %s are revoked, and the snapshot's invitations are cancelled (%d).", b.Site.Datacenter, len(b.Invitations))
	r.Say("Warning: the snapshot is from %s, and lacks later revocations and deletions. Repeat them now.",
		taken.UTC().Format(time.RFC3339))
	if len(clients) > 0 {
		r.Say("These client agents are trusted again: %s", strings.Join(clients, ", "))
	}
	if len(sites) > 0 {
		r.Say("These sites are trusted again, unless another datacenter remembers their revocation: %s", strings.Join(sites, ", "))
	}
	if !b.Site.Branch && len(l.Branches()) > 0 {
		r.Say(`If this address is new, run "consul join -wan" with it on the servers of this site's branches. They trust the former servers until then.`)
	}
	r.Say(`Client agents that were enrolled later are trusted too, and appear in "consul machines" when they return.`)
}

// dialServer connects as the agent does within the federation's own networks, without a proxy.
func dialServer(ctx context.Context, addr string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "tcp", addr)
}
