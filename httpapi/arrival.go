package httpapi

import (
	"cmp"
	"context"
	"net/http"

	"consul.internal/httpapi/edge"
	"consul.internal/model/arrival"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
)

// drainArrival serves GET /v1/arrival/drain/.
func (s operatorAPI) drainArrival(_ http.ResponseWriter, r *http.Request) (any, error) {
	id, err := edge.Item(r, "Missing drain ID")
	if err != nil {
		return nil, err
	}
	terms, err := arrival.ParseTerms(r.URL.Query())
	if err != nil {
		return nil, edge.BadRequest(err.Error())
	}
	in := &rpc.DrainArrivalRequest{Target: drainTarget(r), ID: id, Wait: edge.Parameter(r, arrival.WaitParameter), Terms: terms}
	return askArrival(r.Context(), s.deps.Caller, cmp.Or(in.Datacenter, s.config().Datacenter), rpc.DrainArrival, in)
}

// maintenanceArrival serves GET /v1/arrival/maintenance, for this agent's node.
func (s agentAPI) maintenanceArrival(_ http.ResponseWriter, r *http.Request) (any, error) {
	return s.arrivalOf(r, "", catalog.NodeMaintenance)
}

// serviceMaintenanceArrival serves GET /v1/arrival/maintenance/, for a service of this agent.
func (s agentAPI) serviceMaintenanceArrival(_ http.ResponseWriter, r *http.Request) (any, error) {
	id, err := edge.Item(r, "Missing service ID")
	if err != nil {
		return nil, err
	}
	if err := s.guard().needServiceControl(r, id); err != nil {
		return nil, err
	}
	return s.arrivalOf(r, id, catalog.ServiceMaintenancePrefix+id)
}

// arrivalOf asks about a maintenance. The agent's own check says whether it holds, because the catalog follows the agent.
func (s agentAPI) arrivalOf(r *http.Request, serviceID, checkID string) (*arrival.Report, error) {
	terms, err := arrival.ParseTerms(r.URL.Query())
	if err != nil {
		return nil, edge.BadRequest(err.Error())
	}
	own := s.Settings()
	report, err := askArrival(r.Context(), s.deps.Caller, own.Datacenter, rpc.MaintenanceArrival, &rpc.MaintenanceArrivalRequest{
		Target: rpc.Target{Token: edge.Token(r)}, Node: own.NodeName, ServiceID: serviceID, AgentToken: s.deps.Tokens.Agent(),
		Wait: edge.Parameter(r, arrival.WaitParameter), Terms: terms,
	})
	switch _, holds := s.deps.Local.Check(checkID); {
	case err != nil:
		return nil, err
	case !holds:
		report = (&arrival.Report{Ended: true}).Judged()
	case report.Ended:
		report = (&arrival.Report{Gaps: []arrival.Gap{{Datacenter: own.Datacenter, Node: own.NodeName, Cause: arrival.Unsynced}}}).Judged()
	}
	return report, nil
}

// askArrival calls the leader of a datacenter. An outage is a report and no error, because a wait outlasts an election.
func askArrival[Req any](ctx context.Context, c rpc.Caller, dc string, m rpc.Method[Req, arrival.Report], in *Req) (*arrival.Report, error) {
	if !leaderless(ctx, c, dc) { // this fails much sooner than the call
		report, err := rpc.Call(ctx, c, m, in)
		if !isOutage(err) {
			return report, err
		}
	}
	return (&arrival.Report{Gaps: []arrival.Gap{{Datacenter: dc, Cause: arrival.NoLeader}}}).Judged(), nil
}
