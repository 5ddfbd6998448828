package httpapi

import (
	"net/http"
	"slices"

	rights "consul.internal/acl"
	"consul.internal/httpapi/acl"
	"consul.internal/httpapi/connect"
	"consul.internal/httpapi/dns"
	"consul.internal/httpapi/edge"
	"consul.internal/httpapi/enrolment"
	"consul.internal/httpapi/intentions"
	"consul.internal/httpapi/keys"
	"consul.internal/httpapi/machine"
	"consul.internal/httpapi/metricsproxy"
	"consul.internal/httpapi/objects"
	"consul.internal/httpapi/records"
	"consul.internal/httpapi/revisions"
	"consul.internal/httpapi/situation"
	"consul.internal/internal/fields"
	"consul.internal/mesh/proxy"
	"consul.internal/model/arrival"
	"consul.internal/model/catalog"
	"consul.internal/model/definition"
	"consul.internal/model/lookups"
)

// routes returns the API routes, excluding the debug endpoints and the web UI.
func (s *Server) routes() []edge.Route {
	agt, cat, hlt, sts := agentAPI{s}, catalogAPI{s}, healthAPI{s}, statusAPI{s}
	opr, snp, coo := operatorAPI{s}, snapshotAPI{s}, coordinateAPI{s}
	queries, grd := queryAPI{s}, agentGuard{s}
	return slices.Concat([]edge.Route{
		edge.Put("/v1/agent/check/deregister/", agt.checkDeregister).Takes(edge.Bare()),
		edge.Put("/v1/agent/check/fail/", agt.checkTTL(catalog.Critical)).Takes(edge.WithText("note")),
		edge.Put("/v1/agent/check/pass/", agt.checkTTL(catalog.Passing)).Takes(edge.WithText("note")),
		edge.Put("/v1/agent/check/register", agt.checkRegister).Takes(edge.Consuls[agentCheckFields](fields.Decoded)),
		edge.Put("/v1/agent/check/update/", agt.checkUpdate).Takes(edge.Consuls[definition.CheckUpdate](fields.Decoded)),
		edge.Put("/v1/agent/check/warn/", agt.checkTTL(catalog.Warning)).Takes(edge.WithText("note")),
		edge.Get("/v1/agent/checks", agt.checks),
		edge.Get("/v1/agent/check/deregistering", agt.deregisteringChecks),
		edge.Put("/v1/agent/force-leave/", grd.operatorWrite(agt.forceLeave)).Takes(edge.Bare()),
		edge.Get("/v1/agent/configuration", grd.agentRead(agt.configuration)),
		edge.Get("/v1/agent/full-copies", grd.agentRead(agt.fullCopies)),
		edge.Get("/v1/agent/health/service/id/", agt.healthByID).Urgently(),
		edge.Get("/v1/agent/health/service/name/", agt.healthByName).Urgently(),
		edge.Put("/v1/agent/dns/flush", grd.agentWrite(agt.flushDNS)).Takes(edge.OwnBare("name")),
		edge.Get(situation.FailingPath, grd.agentRead(s.situation().ServeFailing)).Urgently(),
		edge.Get("/v1/agent/dns/state", agt.dnsState).Urgently(),
		edge.Get("/v1/agent/dns/up", agt.dnsUp).Urgently(),
		edge.Get("/v1/agent/host", grd.operatorRead(agt.host)),
		edge.Put("/v1/agent/join/", agt.joinAsRoot(grd.agentWrite(agt.join))).Takes(edge.Bare()),
		edge.Put("/v1/agent/leave", grd.agentWrite(agt.leave)).Takes(edge.Bare()),
		edge.Put("/v1/agent/maintenance", grd.nodeWrite(agt.maintenance)).Takes(edge.WithText("reason")),
		edge.Get("/v1/agent/members", agt.members),
		edge.Get("/v1/agent/metrics", grd.agentRead(agt.metrics)).Urgently(),
		edge.Get("/v1/agent/metrics/stream", grd.agentRead(agt.metricsStream)),
		edge.Get("/v1/agent/monitor", grd.agentRead(agt.monitor)),
		edge.Put("/v1/agent/reload", grd.agentWrite(agt.reload)).Takes(edge.Bare()),
		edge.Get("/v1/agent/self", grd.agentRead(agt.self)),
		edge.Get("/v1/agent/service/", agt.serviceRead),
		edge.Put("/v1/agent/service/deregister/", agt.serviceDeregister).Takes(edge.Bare()),
		edge.Put("/v1/agent/service/maintenance/", agt.serviceMaintenance).Takes(edge.WithText("reason")),
		edge.Put("/v1/agent/service/register", agt.serviceRegister).Takes(edge.Consuls[agentServiceFields](fields.Decoded)),
		edge.Get("/v1/agent/services", agt.services),
		edge.Get("/v1/agent/sources", grd.agentRead(agt.sources)),
		edge.Get("/v1/agent/steered-port", grd.agentRead(agt.steeredPort)),
		edge.Put("/v1/agent/token/", agt.token).Takes(edge.Consuls[agentToken](fields.Refuse)),
		edge.Get("/v1/agent/version", agt.version),
		edge.Get("/v1/catalog/connect/", cat.connect),
		edge.Get("/v1/catalog/datacenters", cat.datacenters),
		edge.Put("/v1/catalog/deregister", cat.deregister).Takes(edge.Consuls[deregistration](fields.Refuse)),
		edge.Get("/v1/catalog/gateway-services/", cat.gatewayServices),
		edge.Put("/v1/catalog/heartbeat", cat.heartbeat).Takes(edge.Own[heartbeatBody](fields.Warn)),
		edge.Get("/v1/catalog/node-services/", cat.nodeServices),
		edge.Get("/v1/catalog/node/", cat.node),
		edge.Get("/v1/catalog/nodes", cat.nodes),
		edge.Put("/v1/catalog/register", cat.register).Takes(edge.Consuls[registrationFields](fields.Refuse)),
		edge.Get("/v1/catalog/service/", cat.service),
		edge.Get("/v1/catalog/services", cat.services),
		edge.Get("/v1/coordinate/datacenters", coo.datacenters),
		edge.Get("/v1/coordinate/node/", coo.node),
		edge.Get("/v1/coordinate/nodes", coo.nodes),
		edge.Put("/v1/coordinate/update", coo.update).Takes(edge.Consuls[coordinateBody](fields.Warn)),
		edge.Put("/v1/drain", opr.drain).Takes(edge.Own[drainBody](fields.RefuseAll, "dry-run")),
		edge.On("/v1/drain/", opr.cancelDrain, http.MethodDelete).Takes(edge.OwnBare()),
		edge.Get("/v1/drains", opr.drains),
		edge.Get(arrival.DrainPath, opr.drainArrival),
		edge.Get(arrival.MaintenancePath, grd.nodeWrite(agt.maintenanceArrival)),
		edge.Get(arrival.MaintenancePath+"/", agt.serviceMaintenanceArrival),
		edge.Get(lookups.Path, func(_ http.ResponseWriter, r *http.Request) (any, error) { return edge.AskLookups(r, s.deps.Caller) }),
		edge.Get("/v1/health/checks/", hlt.checks),
		edge.Get("/v1/health/connect/", hlt.connect),
		edge.Get("/v1/health/ingress/", hlt.ingress),
		edge.Get("/v1/health/node/", hlt.node),
		edge.Get("/v1/health/service/", hlt.service),
		edge.Get("/v1/health/state/", hlt.state),
		edge.GetPut("/v1/operator/autopilot/configuration", opr.autopilotConfiguration).Takes(edge.Consuls[autopilotConfig](fields.Refuse)),
		edge.Get("/v1/operator/autopilot/health", opr.autopilotHealth),
		edge.Get("/v1/operator/autopilot/state", opr.autopilotState),
		edge.Get("/v1/operator/disconnected-agents", opr.disconnectedAgents),
		edge.Get("/v1/operator/federation", opr.federationStatus),
		edge.Put("/v1/operator/federation/accept/", opr.acceptDatacenter).Takes(edge.OwnBare()),
		edge.Get("/v1/operator/external-checks", opr.externalChecks),
		edge.Get("/v1/operator/federation/status", opr.federationOverview),
		edge.Get("/v1/operator/federation/primary", opr.primaryStatus),
		edge.Put("/v1/operator/federation/promote", opr.promote).Takes(edge.Own[promotionBody](fields.RefuseAll)),
		edge.Put("/v1/operator/federation/forget/", opr.forgetDatacenter).Takes(edge.OwnBare()),
		edge.Put("/v1/operator/dns/flush", opr.flushDNS).Takes(edge.OwnBare("name")),
		edge.On("/v1/operator/keyring", opr.keyring, http.MethodGet, http.MethodPost, http.MethodPut, http.MethodDelete).
			Takes(edge.Consuls[keyringBody](fields.Warn)),
		edge.Put("/v1/operator/raft/compare", opr.raftCompare).Takes(edge.OwnBare()),
		edge.Get("/v1/operator/raft/configuration", opr.raftConfiguration),
		edge.Get("/v1/operator/raft/forks", opr.raftForks),
		edge.Put("/v1/operator/raft/give-way", opr.raftGiveWay).Takes(edge.Own[giveWayBody](fields.RefuseAll, "dry-run")),
		edge.On("/v1/operator/raft/peer", opr.raftPeer, http.MethodDelete).Takes(edge.Bare()),
		edge.On("/v1/operator/raft/transfer-leader", opr.raftTransferLeader, http.MethodPost).Takes(edge.Bare()),
		edge.Get("/v1/operator/usage", opr.usage),
		edge.Get("/v1/internal/acl/agent", grd.agentRead(agt.reviewTokens)),
		edge.Get("/v1/internal/connect/proxy", grd.agentRead(agt.proxyStatus)),
		edge.Get("/v1/internal/connect/route/", grd.agentRead(agt.explainRoute)),
		edge.Put("/v1/internal/service-virtual-ip", cat.assignVirtual).Takes(edge.Consuls[virtualIPs](fields.Refuse)),
		edge.Put("/v1/internal/acl/lacks", agt.lacks).Takes(edge.Question[rights.Question]()),
		edge.GetPut(dns.ExplainPath, grd.agentRead(dns.Explain(s.Base, s.deps.DNS))).Takes(edge.Question[dns.WhatIf]()),
		edge.Get("/v1/internal/dns/explain/", grd.agentRead(dns.Explain(s.Base, s.deps.DNS))),
		edge.Get("/v1/internal/dns/unanswered", dns.Unanswered(s.Base)),
		edge.Get("/v1/internal/dns/top", grd.agentRead(dns.Top(s.deps.DNS))),
		edge.Get("/v1/internal/dns/top/", grd.agentRead(dns.Top(s.deps.DNS))),
		edge.Get("/v1/internal/dns/upstreams", grd.agentRead(dns.Upstreams(s.Base, s.deps.DNS, false))),
		edge.Get("/v1/internal/dns/upstreams/probe", grd.agentRead(dns.Upstreams(s.Base, s.deps.DNS, true))),
		edge.On("/v1/query", queries.general, http.MethodGet, http.MethodPost).Takes(edge.Consuls[queryFields](fields.RefuseNear)),
		edge.On("/v1/query/", queries.specific, http.MethodGet, http.MethodPut, http.MethodDelete).
			TakesObject(edge.Consuls[queryFields](fields.RefuseNear)),
		edge.Get("/v1/query/{item}/execute", queries.execute).Urgently(),
		edge.Get("/v1/query/{item}/explain", queries.explain),
		edge.GetPut(snapshotPath, snp.serve).Takes(edge.Write{Strict: true}),
		edge.Get("/v1/agent/snapshots", snp.list),
		edge.Get("/v1/status/leader", sts.leader).Urgently(),
		edge.Get("/v1/status/peers", sts.peers),
	}, acl.Routes(s.Base), metricsproxy.Routes(s.Base, s.config().Metrics), configRoutes(s.Base),
		connect.Routes(s.Base, s.deps.Connect, grd.operatorRead),
		previewRoutes(s.Base, s.config().NodeName),
		s.situation().Routes(),
		intentions.Routes(s.Base, proxy.TrialRecorder(s.deps.Log, s.deps.Metrics)),
		inventoryRoutes(s.Base, grd.operatorRead), keys.Routes(s.Base, s.deps.Events), dns.Routes(s.deps.DNS),
		records.Routes(s.Base, s.deps.OwnDNS), objects.Routes(s.Base),
		enrolment.Routes(s.Base, s.deps.Enrolment, s.deps.Confirm), revisions.Routes(s.Base, s.deps.OwnDNS))
}

// Routes returns all routes, including the debug endpoints and the web UI.
func (s *Server) Routes() []edge.Route { return slices.Concat(s.routes(), s.debugRoutes(), s.pages()) }

// debugRoutes returns the /debug/pprof routes, or nil if neither enable_debug nor ACLs are
// enabled. With ACLs, the routes require operator:read.
func (s *Server) debugRoutes() []edge.Route {
	if cfg := s.config(); !cfg.EnableDebug && !cfg.ACLs {
		return nil
	}
	return machine.Profiles(agentGuard{s}.operatorRead)
}
