// Package servertest builds servers for tests.
package servertest

import (
	"context"
	"net"
	"reflect"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/fault"
	"consul.internal/model/arrival"
	"consul.internal/model/backup"
	"consul.internal/model/catalog"
	"consul.internal/model/condition"
	"consul.internal/model/kv"
	"consul.internal/model/roster"
	"consul.internal/rpc"
	"consul.internal/rpc/push"
	"consul.internal/server"
	"consul.internal/server/backend"
	"consul.internal/store"
	"consul.internal/view"
)

// Deps returns the dependencies of a server that knows no other agent. A test that uses the gossip pools sets Pools.
func Deps(st *store.Store, log *zap.Logger) server.Deps {
	return server.Deps{
		Store: st, Log: log, Datacenters: alone{}, Clusters: alone{}, Remote: alone{}, Names: alone{}, Leases: alone{},
		Feed: view.NewFeed(view.DefaultFeedConfig(), view.FeedDeps{}, view.NewDirectory()),

		FullSteeredPorts: none[[]string],
		RefusedAgents:    none[[]string], Twins: none[[]rpc.Twins], DeadRecursors: func(context.Context) []string { return nil },
		Peers: none[[]rpc.Caller], Connected: none[[]string], Disconnected: none[[]rpc.DisconnectedAgent],
		OtherCluster:  none[*rpc.OtherCluster],
		BackupBefore:  func(context.Context, uint64) *backup.Archive { return nil },
		RemoteServers: none[[]backend.RemoteServer], TransfersDomain: none[bool], DNSToken: none[string],
		Followed: none[[]rpc.FollowedDatacenter], RoundTrips: none[map[string]time.Duration],
		Links: none[[]condition.Link], Problems: none[[]condition.FederationProblem], Setup: rightSetup{},

		Ping:    func(_, _ string) (push.Heard, bool) { return push.Heard{}, false },
		Dial:    func(context.Context, string) (net.Conn, error) { return nil, net.ErrClosed },
		Members: func(bool) []catalog.Member { return nil },
		Answer: func(_ context.Context, q rpc.Question) rpc.Answer {
			return rpc.Answer{Arrival: make([]arrival.Answer, len(q.Arrival))}
		},
		AskClients:   func(context.Context, rpc.Question, rpc.Audience, func(string, rpc.Answer)) error { return nil },
		Heartbeat:    func(string, bool) {},
		LacksHealth:  func(string) {},
		NodeRenamed:  func() {},
		ClusterAge:   func() time.Duration { return time.Hour },
		Deregistered: func(string) {},
		Mirror:       func(string) view.MirrorStatus { return view.MirrorStatus{} },
		FollowedFeed: func(string) *view.Feed { return nil },
		Relay: func(context.Context, string, *view.Detour, func()) (view.Subscriber, error) {
			return nil, fault.NotFound
		},
	}
}

func none[T any]() (zero T) { return zero }

// alone reaches no other datacenter, and renews every session.
type alone struct{}

func (alone) Roster() roster.List                  { return roster.List{} }
func (alone) DepartedDatacenters() []string        { return nil }
func (alone) ForgetDatacenter(string) error        { return fault.NotFound }
func (alone) AcceptCluster(string) (string, error) { return "", nil }
func (alone) Successor(string) rpc.Caller          { return nil }
func (alone) Unused(_, _ string) bool              { return false }
func (alone) Renew(*kv.Session) bool               { return true }
func (alone) Token() string                        { return "" }

func (alone) Call(context.Context, string, any, any) error {
	return fault.Newf(fault.NoRoute, "No path to datacenter")
}

func (alone) State(context.Context, string) (view.State, error) { return view.State{}, fault.NotFound }

func (alone) Service(context.Context, string, string) (*view.Service, view.State, error) {
	return nil, view.State{}, fault.Unavailable
}

func (alone) Copied(string, string) (*view.Service, view.State, error) {
	return nil, view.State{}, view.ErrNoCopy
}

func (a alone) Endpoints(ctx context.Context, datacenter, name string) (*view.Service, view.State, error) {
	return a.Service(ctx, datacenter, name)
}

// with returns deps with the fields that are set in other.
func with(deps, other server.Deps) server.Deps {
	for field, value := range reflect.ValueOf(other).Fields() {
		if !value.IsZero() {
			reflect.ValueOf(&deps).Elem().FieldByIndex(field.Index).Set(value)
		}
	}
	return deps
}

// rightSetup finds no fault, and lists no member.
type rightSetup struct{}

func (rightSetup) Check(context.Context) condition.Setup { return condition.Setup{} }

func (rightSetup) Known() condition.Setup { return condition.Setup{} }

func (rightSetup) Answer(context.Context, *rpc.ContactRequest) *rpc.ContactReply {
	return new(rpc.ContactReply)
}
