package server

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-memdb"

	"consul.internal/acl"
	"consul.internal/internal/metrics"
	"consul.internal/model/catalog"
	"consul.internal/model/dnszone"
	"consul.internal/model/history"
	"consul.internal/rpc"
	"consul.internal/server/authz"
)

// backupWait bounds the search for a backup, which must not hold up the report.
const backupWait = 500 * time.Millisecond

func (s *Server) removals() *history.Removals { return s.Store.State().History().Removals() }

// removalFind looks up a removal. It does not report that ACLs hid a removal, because that would reveal that the name once existed.
func (s *Server) removalFind(ctx context.Context, in *rpc.RemovalFindRequest) (*rpc.RemovalFindReply, error) {
	out, opts := new(rpc.RemovalFindReply), in.ReadOptions
	opts.MinIndex = 0
	return out, s.Read(ctx, &opts, &out.ReadMeta, func(_ memdb.WatchSet, v *authz.Filter) (uint64, error) {
		if r := s.removals().Find("", catalog.Fold(in.Service)); r != nil && v.MayRead(acl.Service, r.Name) {
			out.Removal = r
		} else if name := strings.ToLower(strings.TrimSuffix(in.Record, ".")) + "."; in.Record != "" && len(name) <= maxRecordName {
			for zone := range dnszone.Upwards(name) {
				if r := s.removals().Find(zone, name); r != nil && v.MayRead(acl.DNSZone, dnszone.Display(zone)) {
					out.Removal, out.Zone = r, zone
					break
				}
			}
		}
		if out.Removal != nil {
			out.Removal.Author = authorFor(v, out.Removal.Author)
		}
		return 0, nil
	})
}

// maxRecordName is the length of the longest DNS name in which every byte is escaped.
const maxRecordName = 4 * 255

// authorFor returns the author to show. It identifies the token or TSIG key only if the reader has acl:read.
func authorFor(v *authz.Filter, a history.Author) history.Author {
	if !v.Authorizer.Allowed(acl.ACL, "", acl.Read) { // asked directly, so that an ACL dry run reports no denial
		return history.Author{Via: a.Via}
	}
	return a
}

func (s *Server) removalMass(ctx context.Context, in *rpc.RemovalMassRequest) (*rpc.RemovalMassReply, error) {
	out, opts := &rpc.RemovalMassReply{Server: s.Config.Node}, in.ReadOptions
	opts.MinIndex = 0
	if !s.IsPrimary() {
		out.Primary = s.Primary()
	}
	err := s.Read(ctx, &opts, &out.ReadMeta, func(_ memdb.WatchSet, v *authz.Filter) (uint64, error) {
		if err := v.Need(acl.Operator, "", acl.Read); err != nil {
			return 0, err
		}
		readable := func(name string) bool { return v.Authorizer.Allowed(acl.Service, name, acl.Read) }
		out.Removals, out.Vanished = nil, s.removals().Vanished(readable)
		for _, m := range s.removals().Mass(readable) {
			out.Removals = append(out.Removals, s.massRemovalFor(v, m))
		}
		return 0, nil
	})
	ctx, cancel := context.WithTimeout(ctx, backupWait)
	defer cancel()
	for i, m := range out.Removals {
		if m.Zone == "" && !m.Hidden {
			out.Removals[i].Backup = s.deps.BackupBefore(ctx, m.Entry)
		}
	}
	return out, err
}

func (s *Server) massRemovalFor(v *authz.Filter, m history.MassRemoval) rpc.MassRemoval {
	out := rpc.MassRemoval{MassRemoval: m}
	if m.Zone != "" && !v.Authorizer.Allowed(acl.DNSZone, dnszone.Display(m.Zone), acl.Read) {
		out.Hidden, out.Zone, out.Names, out.Authors = true, "", nil, nil
		return out
	}
	var revisions []*history.Revision
	if _, z := s.Store.State().Zone(nil, m.Zone); z != nil {
		out.Secondary, revisions = z.Settings.Type() == dnszone.Secondary, s.Store.State().Journal().All()
	}
	for i, r := range m.Authors {
		out.Authors[i].Author, out.Authors[i].Since = authorFor(v, r.Author), deletingSince(revisions, m.Zone, r)
	}
	return out
}

// deletingSince returns when an author began to delete records of a zone. That time is earlier than r.Since if the first name
// lost its record sets one by one.
func deletingSince(revisions []*history.Revision, zone string, r history.Remover) time.Time {
	since, name := r.Since, dnszone.Display(zone)
	for _, c := range slices.Backward(revisions) {
		at := time.UnixMilli(c.Stamp.Time)
		if c.Kind != history.Record || c.Name != name || c.Stamp.Author != r.Author || !at.Before(r.Since) {
			continue
		}
		if c.Verb != history.Deleted || r.Since.Sub(at) > history.RemovalWindow {
			break
		}
		since = at
	}
	return since
}

// publishRemovals publishes the removal metrics. It reports 0 on a follower, so that the alert agrees with "consul status".
func (s *Server) publishRemovals(r *metrics.Registry, dc metrics.Label) {
	var services, records int
	if s.Store.IsLeader() {
		services, records = s.removals().Missing()
	}
	r.Gauge(metrics.MassRemoved, dc, metrics.Label{Name: "kind", Value: "services"}).Set(float64(services))
	r.Gauge(metrics.MassRemoved, dc, metrics.Label{Name: "kind", Value: "records"}).Set(float64(records))
}
