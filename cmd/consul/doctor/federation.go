package doctor

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
	"consul.internal/rpc"
)

// federation reports the remote datacenters whose names are not current, and the problems that the servers have found.
func (p *checker) federation(ctx context.Context) {
	if !p.answers || p.noServer {
		return
	}
	o, err := p.overviewOf(ctx, "")
	if err != nil {
		federated := slices.ContainsFunc(p.wan, func(m *api.AgentMember) bool { return m.Tags["dc"] != p.Node.Datacenter })
		if federated && command.HTTPStatus(err) != http.StatusNotFound { // 404 is release 0.2.0
			p.advise("wan", "set a token that has operator:read", "could not ask a server about the other datacenters: %v", err)
		}
		return
	}
	p.overview = o
	before := len(p.found)
	for _, dc := range o.Datacenters {
		switch {
		case dc.State == rpc.StateRecovering:
			p.advise("wan", "wait ten seconds; if it is lost again, check the path to it",
				"%s is back, and failover still passes over it", dc.Datacenter)
		case dc.State == rpc.StateStale, dc.State == rpc.StateLost:
			age := "have never been current"
			if dc.NamesAge != nil {
				age = "are " + dc.NamesAge.Round(time.Second).String() + " old"
			}
			p.fault("wan", "check its servers, its leader and the path to it; consul federation status shows all datacenters",
				"%s is %s: its names %s at server %s", dc.Datacenter, dc.State, age, o.Server)
		}
	}
	for _, problem := range o.Problems {
		p.fault("wan", "do as the line says, and check again with: consul federation status", "%s",
			strings.ReplaceAll(problem.String(), "\n", `\n`))
	}
	if remote := len(o.Datacenters) - 1; remote > 0 && len(p.found) == before {
		p.ok("wan", "the names of all remote datacenters (%d) are current at server %s", remote, o.Server)
	}
}

// overviewOf returns the federation as a server of dc sees it. An empty dc is the agent's own.
func (p *checker) overviewOf(ctx context.Context, dc string) (*rpc.FederationOverviewReply, error) {
	o := new(rpc.FederationOverviewReply)
	if _, err := p.client.Raw().Query("/v1/operator/federation/status", o, (&api.QueryOptions{Datacenter: dc}).WithContext(ctx)); err != nil {
		return nil, err
	}
	return o, nil
}

// statusOf returns the line of an overview for dc. It is empty if the overview is nil or lacks dc.
func statusOf(o *rpc.FederationOverviewReply, dc string) rpc.DatacenterStatus {
	if o != nil {
		for _, d := range o.Datacenters {
			if d.Datacenter == dc {
				return d
			}
		}
	}
	return rpc.DatacenterStatus{}
}

// isCurrent reports whether the names of a datacenter are current.
func isCurrent(d rpc.DatacenterStatus) bool {
	return d.State == rpc.StateOK || d.State == rpc.StateRecovering
}

// isRelayed reports whether current names of a datacenter arrive through another server.
func isRelayed(d rpc.DatacenterStatus) bool {
	return isCurrent(d) && (d.Path == rpc.PathRelayed || d.Path == rpc.PathForwarded)
}
