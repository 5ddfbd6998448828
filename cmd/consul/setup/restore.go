package setup

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"consul.internal/agent/identity"
	"consul.internal/generic"
	"consul.internal/gossip"
	"consul.internal/internal/durable"
	"consul.internal/internal/snapfile"
	"consul.internal/model/trust"
)

// restore sets up the first server of a site that has lost all its servers. The agent restores the archive when it starts.
func (r *initRun) restore(ctx context.Context) error {
	if err := r.checkNew(leavesClusterOpen); err != nil {
		return err
	}
	archive, err := os.Open(r.archive)
	if err != nil {
		return err
	}
	defer archive.Close()
	stored, machines, err := readLedger(archive)
	if err != nil {
		return fmt.Errorf("could not read the snapshot %s: %w", r.archive, err)
	}
	id, err := trust.Recover(stored, machines, r.node, time.Now())
	if err != nil {
		return err
	}
	e, err := r.placeInFederation(id)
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
	if err := writeAs(copied, archive, durable.FileMode, r.uid, r.gid); err != nil {
		return err
	}
	return r.install(e, fmt.Sprintf("\n# Delete this key and its file once the server runs.\nrestore = %q\n", copied))
}

// placeInFederation adds what a snapshot does not have: the primary datacenter, and the way to the other sites.
func (r *initRun) placeInFederation(id *trust.Identity) (*identity.Enrolled, error) {
	own, sites := id.Self.Site, id.Ledger.Sites()
	e := &identity.Enrolled{Identity: id, Primary: cmp.Or(r.primary, own.Datacenter), FoundsSite: true, Join: r.join}
	others := slices.ContainsFunc(sites, func(s trust.Site) bool { return s != own && !s.Branch })
	switch {
	case others && (r.primary == "" || len(r.join) == 0):
		return nil, fmt.Errorf("%s is one of several datacenters: name the primary with -primary, and a server of another with -join", own.Datacenter)
	case !slices.ContainsFunc(sites, func(s trust.Site) bool { return s.Datacenter == e.Primary && !s.Branch }):
		return nil, fmt.Errorf("the snapshot knows no datacenter %q that can be the primary: check -primary", e.Primary)
	case own.Branch:
		e.Hubs = r.join
	}
	for _, hub := range e.Hubs {
		if gossip.CheckHostPort(hub) != nil {
			return nil, fmt.Errorf("-join=%s is not the address of a hub: give it as HOST:PORT", hub)
		}
	}
	return e, nil
}

// readLedger verifies an archive, and returns its records of enrolment.
func readLedger(archive io.Reader) (stored *trust.Stored, machines []*trust.Machine, err error) {
	stored = new(trust.Stored)
	add := func(record snapfile.Record) error {
		if record.Table != "objects" {
			return nil
		}
		var o generic.Object
		if err := record.Decode(&o); err != nil {
			return err
		}
		switch o.Kind {
		case trust.KindLedger:
			return json.Unmarshal(o.Value, stored)
		case trust.KindMachines, trust.KindRevoked:
			m := new(trust.Machine)
			machines = append(machines, m)
			return json.Unmarshal(o.Value, m)
		}
		return nil
	}
	_, err = snapfile.Stream(archive, func(state io.Reader) error {
		_, err := snapfile.Records(state, add)
		return err
	})
	return stored, machines, err
}
