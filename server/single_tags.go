package server

import (
	"context"
	"errors"
	"slices"

	"github.com/hashicorp/go-memdb"

	"consul.internal/acl"
	"consul.internal/internal/metrics"
	"consul.internal/model/catalog"
	"consul.internal/model/condition"
	"consul.internal/model/configentry"
	"consul.internal/rpc"
	"consul.internal/server/authz"
	"consul.internal/steer"
	"consul.internal/view"
)

const (
	// maxSingleServices is the number of services whose single tags are counted.
	maxSingleServices = 256
	// maxSingleInstances is the number of instances that are named for one tag.
	maxSingleInstances = 8
)

// singleTags counts the healthy instances that have a single tag, in this datacenter and in the current full copies of the others. Drained
// instances count too, because they still take writes. It omits what mayRead denies.
func (s *Server) singleTags(mayRead func(acl.Resource, string) bool) (out condition.SingleTags) {
	st, services := s.Store.State(), 0
	for e := range st.ConfigEntries().Set().List(configentry.KindTrafficPolicy) {
		tags := e.SingleTags()
		if len(tags) == 0 {
			continue
		}
		if services++; !mayRead(acl.Service, e.Name) {
			continue
		}
		if services > maxSingleServices {
			out.Omitted++
			continue
		}
		counts := make([]condition.SingleTag, len(tags))
		for _, dc := range s.Datacenters() {
			instances, counted := s.currentInstances(dc, e.Name)
			if !counted && !slices.Contains(out.Uncounted, dc) {
				out.Uncounted = append(out.Uncounted, dc)
			}
			for n, tag := range tags {
				c := &counts[n]
				c.Service, c.Tag = e.Name, tag
				for _, i := range instances {
					if !i.HasTag(tag) || steer.HealthOf(i, false) != steer.Healthy {
						continue
					}
					place := condition.SingleInstance{Datacenter: dc}
					if mayRead(acl.Node, i.Node.Name) {
						place.Node = i.Node.Name
					}
					if c.Count++; c.Count <= maxSingleInstances {
						c.Instances = append(c.Instances, place)
					}
				}
			}
		}
		out.Tags = append(out.Tags, counts...)
	}
	return out
}

// currentInstances returns no instances for a datacenter that is cut off. counted is false if one that answers has no full copy here.
func (s *Server) currentInstances(dc, service string) (_ []*catalog.Instance, counted bool) {
	if dc == s.Config.Datacenter {
		_, instances := s.Store.State().ServiceInstances(nil, service, false)
		return instances, true
	}
	svc, st, err := s.Names.Copied(dc, service)
	if st.Stale || st.Lost || svc == nil {
		return nil, st.Stale || st.Lost || !errors.Is(err, view.ErrNoCopy)
	}
	return svc.Instances, true
}

func (s *Server) healthSingleTags(ctx context.Context, in *rpc.SingleTagsRequest) (*rpc.SingleTagsReply, error) {
	out, opts := new(rpc.SingleTagsReply), in.ReadOptions
	opts.MinIndex = 0
	return out, s.Read(ctx, &opts, &out.ReadMeta, func(_ memdb.WatchSet, v *authz.Filter) (uint64, error) {
		// The Authorizer is asked directly, so that an ACL dry run reports no denial for "consul status".
		out.Report = s.singleTags(func(r acl.Resource, name string) bool { return v.Authorizer.Allowed(r, name, acl.Read) })
		return 0, nil
	})
}

// publishSingleTags registers the gauge of the counts. Only the leader reports it.
func (s *Server) publishSingleTags(r *metrics.Registry) {
	r.GaugeSet(metrics.HealthSingle, func() (out []metrics.GaugeSeries) {
		if !s.Store.IsLeader() {
			return nil
		}
		for _, t := range s.singleTags(func(acl.Resource, string) bool { return true }).Tags {
			labels := []metrics.Label{{Name: "service", Value: t.Service}, {Name: "tag", Value: t.Tag}}
			out = append(out, metrics.GaugeSeries{Labels: labels, Value: float64(t.Count)})
		}
		return out
	})
}
