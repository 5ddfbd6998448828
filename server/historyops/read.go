package historyops

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-memdb"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/internal/warning"
	"consul.internal/model/history"
	"consul.internal/model/query"
	"consul.internal/rpc"
	"consul.internal/server/authz"
	"consul.internal/server/backend"
)

// automaticShown limits the DNS updates in a list of all kinds, so that they do not bury the other changes.
const automaticShown = 10

// list serves rpc.RevisionList. A secondary datacenter takes the changes of replicated objects from the primary, which knows
// their authors and can undo them. If that fails, it lists the changes to its own replicas.
func (s *Ops) list(ctx context.Context, in *rpc.RevisionListRequest) (*rpc.RevisionListReply, error) {
	if in.Kind != "" && !slices.Contains(history.LastingKinds(), in.Kind) {
		return nil, fault.Newf(fault.Invalid, "the history has no kind %.40q: choose one of %v", in.Kind, history.LastingKinds())
	}
	out := new(rpc.RevisionListReply)
	journal, v, err := s.read(ctx, in.ReadOptions, &out.ReadMeta)
	if err != nil {
		return nil, err
	}
	all, datacenter := journal.All(), ""
	if in.ForSecondary {
		all, datacenter = slices.DeleteFunc(all, func(r *history.Revision) bool { return r.Local }), s.Config.Datacenter
	} else if !s.IsPrimary() && s.addPrimary(ctx, *in, out) {
		all = slices.DeleteFunc(all, func(r *history.Revision) bool { return !r.Local })
	}
	limit := min(cmp.Or(max(in.Limit, 0), rpc.MaxListed), rpc.MaxListed)
	all = selected(all, v, in, &out.Warnings)
	merges := len(out.Entries) > 0
	for _, r := range all[:min(len(all), limit+1)] {
		out.Entries = append(out.Entries, entryFor(v, r, datacenter))
	}
	if merges {
		slices.SortStableFunc(out.Entries, func(a, b history.Entry) int { return b.Time.Compare(a.Time) })
	}
	if len(out.Entries) > limit && !in.ForSecondary { // a secondary needs the extra entry to see that there are more
		out.Entries = out.Entries[:limit]
		out.Warnings.Addf("only the newest %d changes are listed: raise the limit, or choose a kind or a name", limit)
	}
	return out, nil
}

// selected returns the revisions that a request selects and that its token may read, newest first.
func selected(all []*history.Revision, v *authz.Filter, in *rpc.RevisionListRequest, warnings *warning.List) (list []*history.Revision) {
	search, automatic := strings.ToLower(in.Search), 0
	for _, r := range slices.Backward(all) {
		tooOld := in.Since > 0 && age(r) > in.Since
		otherKind := in.Kind != "" && r.Kind != in.Kind
		tooNew := !in.Until.IsZero() && r.Stamp.Time > in.Until.UnixMilli()
		if tooOld || tooNew || otherKind || !visible(v, r) || !r.Mentions(search) {
			continue
		}
		if in.Kind == "" && r.Automatic() {
			if automatic++; automatic > automaticShown {
				continue
			}
		}
		list = append(list, r)
	}
	if automatic > automaticShown {
		warnings.Addf(`only the newest %d of %d DNS updates are listed: choose the kind "record" for more`, automaticShown, automatic)
	}
	return list
}

// addPrimary adds the primary's changes to out, or a warning. It reports whether the primary has answered.
func (s *Ops) addPrimary(ctx context.Context, in rpc.RevisionListRequest, out *rpc.RevisionListReply) bool {
	ctx, cancel := rpc.WithTimeout(ctx, backend.PrimaryTimeout)
	defer cancel()
	in.Datacenter, in.ForSecondary = s.Primary(), true
	there, err := rpc.Call(ctx, s.Remote, rpc.RevisionList, &in)
	if err != nil {
		out.Warnings.Addf("the history of the primary datacenter %s could not be read, so its changes are listed as %s has copied them: %v",
			s.Primary(), s.Config.Datacenter, err)
		return false
	}
	out.Entries, out.Warnings = there.Entries, append(out.Warnings, there.Warnings...)
	return true
}

func (s *Ops) get(ctx context.Context, in *rpc.RevisionGetRequest) (*rpc.RevisionGetReply, error) {
	out := new(rpc.RevisionGetReply)
	journal, v, err := s.read(ctx, in.ReadOptions, &out.ReadMeta)
	if err != nil {
		return nil, err
	}
	if s.inPrimary(in.ID) {
		there := *in
		there.Datacenter = in.ID.Datacenter
		return rpc.Call(ctx, s.Remote, rpc.RevisionGet, &there)
	}
	r, err := s.find(journal, v, in.ID)
	if err != nil {
		return nil, err
	}
	out.Comparison = history.Compare(entryFor(v, r, in.ID.Datacenter), r.Before, r.After)
	return out, nil
}

// read returns the history and the token's filter. meta never says that ACLs have filtered the result, because searches could then
// be used to guess hidden names.
func (s *Ops) read(ctx context.Context, opts rpc.ReadOptions, meta *rpc.ReadMeta) (j *history.Journal, v *authz.Filter, err error) {
	opts.MinIndex = 0
	err = s.Read(ctx, &opts, meta, func(_ memdb.WatchSet, filter *authz.Filter) (uint64, error) {
		j, v = s.Store.State().Journal(), filter
		return 0, nil
	})
	return j, v, err
}

// inPrimary reports whether this is a secondary datacenter, and id names a change in its primary.
func (s *Ops) inPrimary(id history.ID) bool { return !s.IsPrimary() && id.Datacenter == s.Primary() }

func (s *Ops) find(journal *history.Journal, v *authz.Filter, id history.ID) (*history.Revision, error) {
	if id.Datacenter != "" && id.Datacenter != s.Config.Datacenter {
		return nil, fault.Newf(fault.Invalid, "change %.80s is neither in datacenter %s nor in its primary: name its datacenter with -datacenter",
			id, s.Config.Datacenter)
	}
	r := journal.Get(id.Number)
	if r == nil || !visible(v, r) {
		return nil, fault.Newf(fault.NotFound, `datacenter %s has no change %d that the token may read: "consul history" lists the IDs`,
			s.Config.Datacenter, id.Number)
	}
	return r, nil
}

func age(r *history.Revision) time.Duration { return time.Since(time.UnixMilli(r.Stamp.Time)) }

// visible reports whether the token may read the object of r. It also hides an expired revision, which is not deleted until the
// next change.
func visible(v *authz.Filter, r *history.Revision) bool {
	if age(r) > history.MaxAge {
		return false
	}
	switch r.Kind {
	case history.Config:
		return v.Has(authz.ConfigRead(r.ID, r.Name))
	case history.Zone, history.Record:
		return v.MayRead(acl.DNSZone, r.Name)
	case history.Drain:
		return v.MayRead(acl.Operator, "")
	case history.Query:
		return r.Versioned() && listsQuery(v, *cmp.Or(r.FormerName, &r.Name), r.Before) && listsQuery(v, r.Name, r.After)
	}
	return v.MayRead(acl.ACL, "")
}

// listsQuery reports whether the token may list one version of a query. Only an unnamed query is decoded, to check whether it is
// a template.
func listsQuery(v *authz.Filter, name string, version history.Version) bool {
	q := &query.Query{Name: name}
	if version.IsZero() {
		return true
	}
	return (name != "" || json.Unmarshal(version.JSON, q) == nil) && v.Listed(q)
}

// entryFor returns r.Entry, which identifies the token or TSIG key only if the reader has acl:read.
func entryFor(v *authz.Filter, r *history.Revision, datacenter string) history.Entry {
	e := r.Entry(datacenter)
	if !v.Authorizer.Allowed(acl.ACL, "", acl.Read) { // asked directly, so that an ACL dry run reports no denial
		e.Author = history.Author{Via: e.Author.Via}
	}
	return e
}
