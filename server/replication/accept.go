package replication

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/internal/sleep"
	"consul.internal/rpc"
	"consul.internal/server/backend"
	"go.uber.org/zap"
)

// Clusters chooses between clusters that have the same datacenter name.
type Clusters interface {
	// AcceptCluster switches a remote datacenter to a second cluster that uses the same datacenter name, if such a cluster exists.
	// It returns the ID of the cluster now in use, or "" if unknown.
	AcceptCluster(datacenter string) (string, error)
	// Successor returns a Caller for a second cluster that uses the datacenter's name. It returns nil if there is no such cluster,
	// or if the cluster in use is still running.
	Successor(datacenter string) rpc.Caller
	// Unused reports whether cluster is a running duplicate cluster: it has the datacenter's name, but is not the one in use.
	Unused(datacenter, cluster string) bool
}

// acceptDatacenter serves "consul federation accept". It accepts the current data of a datacenter that was rebuilt on purpose. If
// that datacenter is the primary, its data replace the local replicas. If it was promoted, the local datacenter adopts it as the
// primary.
func (s *Replicator) acceptDatacenter(ctx context.Context, in *rpc.AcceptDatacenterRequest) (*rpc.AcceptDatacenterReply, error) {
	if err := s.CheckDatacenter(in.Target); err != nil {
		return nil, err
	}
	if in.Name == "" {
		return nil, backend.Required("datacenter")
	}
	if err := s.VerifyLeader(ctx); err != nil {
		return nil, err
	}
	name := strings.ToLower(in.Name)
	isSource := name == s.Primary() && name != s.Config.Datacenter
	if err := s.authorizeAccept(ctx, in.Target, isSource); err != nil {
		return nil, err
	}
	if !isSource && !slices.Contains(s.Datacenters(), name) {
		return nil, fault.Newf(fault.NotFound, "no datacenter %.80q is known: \"consul catalog datacenters\" lists them", in.Name)
	}
	if follows, err := s.acceptPromotion(ctx, name, in.Token); follows || err != nil {
		return &rpc.AcceptDatacenterReply{Follows: follows}, err
	}
	if name == s.Primary() && !s.source.isStopped() {
		// Stop reporting the files of unreplicated changes. This is skipped while replication is stopped, because the command then
		// accepts only the primary's new data.
		if err := s.dismissSaved(ctx); err != nil {
			return nil, err
		}
	}
	out := new(rpc.AcceptDatacenterReply)
	var err error
	if name != s.Config.Datacenter {
		if out.Cluster, err = s.deps.Clusters.AcceptCluster(name); err != nil {
			return nil, err
		}
		if err := s.awaitCluster(ctx, name, out.Cluster); err != nil {
			return nil, err
		}
	}
	if isSource {
		if out.Replicates, err = s.source.accept(ctx); err != nil {
			return nil, err
		}
	}
	if s.InBranch() && name != s.Config.Datacenter {
		out.OnlyHere = true // a branch is not allowed to write to other datacenters
	} else if err := s.ruleOutRestore(ctx, name, in.Token, isSource); err != nil {
		out.NamesKept = err.Error()
	}
	if out.Replicates {
		s.Log.Warn("an operator accepted the data of the primary datacenter; they replace this datacenter's copies",
			zap.String("primary", name))
	}
	return out, nil
}

// awaitCluster waits until calls to a datacenter reach the given cluster. This can take a moment, because relays learn of the
// accepted cluster by gossip. It returns an error if calls still reach another cluster at the timeout. If no call succeeds at all,
// it returns nil, and the caller's next call reports the failure. A branch is not allowed to make this call, so it does not wait.
func (s *Replicator) awaitCluster(ctx context.Context, datacenter, cluster string) (err error) {
	if cluster == "" || s.InBranch() {
		return nil
	}
	ctx, cancel := rpc.WithTimeout(ctx, 2*backend.PrimaryTimeout)
	defer cancel()
	const pause = 200 * time.Millisecond
	for {
		out, failed := rpc.Call(ctx, s.Remote, rpc.RaftStats, &rpc.RaftStatsRequest{Target: rpc.Target{Datacenter: datacenter}})
		if failed == nil && out.ClusterID == cluster {
			return nil
		}
		if failed == nil {
			err = fault.Newf(fault.Conflict, "cluster %s is accepted, but calls to %s still reach cluster %q; repeat the command",
				cluster, datacenter, out.ClusterID)
		}
		if !sleep.For(ctx, pause) {
			return err
		}
	}
}

// ruleOutRestore tells a rebuilt datacenter to record that its old data will not be restored. That datacenter then informs all
// agents that subscribe to its names. A rebuilt primary may not know the caller's token, so a denied call is retried with the
// replication token.
func (s *Replicator) ruleOutRestore(ctx context.Context, datacenter, token string, isSource bool) error {
	if datacenter == s.Config.Datacenter {
		return s.Write(ctx, func(ctx context.Context) (uint64, error) { return 0, s.Store.RuleOutRestore(ctx) })
	}
	ctx, cancel := rpc.WithTimeout(ctx, backend.PrimaryTimeout)
	defer cancel()
	in := &rpc.AcceptDatacenterRequest{Target: rpc.Target{Datacenter: datacenter, Token: token}, Name: datacenter}
	out, err := rpc.Call(ctx, s.Remote, rpc.AcceptDatacenter, in)
	if isSource && errors.Is(err, fault.Denied) && s.ReplicationToken() != "" {
		in.Token = s.ReplicationToken()
		out, err = rpc.Call(ctx, s.Remote, rpc.AcceptDatacenter, in)
	}
	if err == nil && out.NamesKept != "" {
		return errors.New(out.NamesKept)
	}
	return err
}

// authorizeAccept checks for operator:write. A secondary without token replication may be unable to resolve any token while
// replication is stopped. Such a secondary lets the rebuilt primary check the token instead.
func (s *Replicator) authorizeAccept(ctx context.Context, t rpc.Target, isSource bool) error {
	err := s.Authorize(ctx, t, acl.Operator, "", acl.Write)
	if err == nil || !isSource || s.ReplicatesTokens() || t.Token == "" {
		return err
	}
	t.Datacenter = s.Primary()
	rebuilt := s.deps.Clusters.Successor(t.Datacenter)
	if rebuilt == nil && s.source.isStopped() {
		rebuilt = s.Remote
	}
	if rebuilt == nil {
		return err
	}
	there := &rpc.ACLPermittedRequest{Target: t, Resource: acl.Operator, Access: acl.Write}
	_, err = rpc.Call(ctx, rebuilt, rpc.ACLPermitted, there)
	return err
}
